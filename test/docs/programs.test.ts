import { expect, test } from 'vitest';
import { findPython } from '../python.ts';
import { pages } from './manual.ts';
import { Reader } from './reader.ts';

const python = findPython();

test.skipIf(!python)('the Python of the manual compiles', async () => {
  await using reader = await Reader.open();
  const files = (await reader.saveSources(pages)).filter((file) => file.endsWith('.py'));
  expect(await reader.type(`${python?.program} -m py_compile ${files.join(' ')}`)).toBe('');
});

test('the account keeps its guarantees in the simulated runs of the page on testing', async () => {
  await using reader = await Reader.open();
  await reader.saveSources(['docs/start/first-agent.md']);
  // The other runs draw new seeds.
  const without = /conclave sim (?!.*--seed)/;
  const outputs = await reader.follow('docs/build/testing.md', { headings: ['The simulator', 'Scenarios'], without });
  const [, random, scripted] = outputs;
  expect(random).toContain('account-1');
  expect(scripted).toContain('The leader is cut off');
});

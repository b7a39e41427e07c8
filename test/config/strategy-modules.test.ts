import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { loadStrategies } from '../../node/config/strategy-modules.ts';
import { strategies } from '../../strategies/registry.ts';

let directory = '';
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'conclave-strategies-'));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

test('the example strategy can be used as it is', async () => {
  await loadStrategies(join(import.meta.dirname, '..', '..', 'examples', 'strategies'));
  expect(strategies.get('quiet_nodes')?.name).toBe('quiet_nodes');
});

test.each([
  ['export default 7;', /CONCLAVE_STRATEGIES has s.mjs, which is no strategy: its default export is no object/],
  ['export default {', /CONCLAVE_STRATEGIES has s.mjs, which cannot be loaded/],
  ["export default { name: 'round_robin', score: () => 1 };", /whose name "round_robin" is taken/],
])('an invalid strategy module is refused with its name: %s', async (text, message) => {
  writeFileSync(join(directory, 's.mjs'), text);
  await expect(loadStrategies(directory)).rejects.toThrow(message);
});

test('a missing directory of strategies is refused', async () => {
  await expect(loadStrategies(join(directory, 'gone'))).rejects.toThrow(
    /CONCLAVE_STRATEGIES names a directory that cannot be read/,
  );
});

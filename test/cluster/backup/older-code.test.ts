import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Testbed } from '../harness/testbed.ts';

const inEuros = 'export default { init: () => ({ euros: 5 }), handle: (state) => state };';
const inCents = `export default {
  init: () => ({ cents: 0 }),
  migrate: ({ euros }) => ({ cents: euros * 100 }),
  handle: (state) => state,
};`;

async function succeed(testbed: Testbed, ...args: string[]): Promise<string> {
  const { code, out, err } = await testbed.conclave(...args);
  expect(code, err).toBe(0);
  return out;
}

test('an upgrade migrates a restored agent whose older code has got the higher number, and no other agent', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'conclave-older-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const [folder, backup] = [join(directory, 'purse'), join(directory, 'old.backup')];
  await mkdir(folder);
  const deploy = async (testbed: Testbed, code: string, name: string): Promise<void> => {
    await writeFile(join(folder, 'agent.ts'), code);
    await testbed.up(1);
    await succeed(testbed, 'deploy', folder, '--as', name);
  };
  await Testbed.with('processes', async (testbed) => {
    await deploy(testbed, inEuros, 'old');
    await succeed(testbed, 'backup', '--out', backup);
  });
  await Testbed.with('processes', async (testbed) => {
    await deploy(testbed, inCents, 'new');
    await succeed(testbed, 'restore', backup, '--agent', 'old', '--resume');
    await succeed(testbed, 'upgrade', folder, '--settle-ms', '100', '--wait');
    const stateOf = async (agent: string) => JSON.parse(await succeed(testbed, 'state', agent, '--json')).state;
    expect([await stateOf('old'), await stateOf('new')]).toEqual([{ cents: 500 }, { cents: 0 }]);
  });
});

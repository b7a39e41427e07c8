import { cp, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { readJournal } from '../../../node/cli/local-cluster/upgrade-journal.ts';
import { upgradeNodes } from '../../../node/cli/rolling/program-change.ts';
import { Testbed } from '../harness/testbed.ts';
import { StrictLoad } from './strict-load.ts';

const dist = fileURLToPath(new URL('../../../dist', import.meta.url));
const timeoutMs = 240_000;

let testbed: Testbed;
let directory: string;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-builds-'));
  testbed = await Testbed.open('processes');
  await testbed.up(3);
  await testbed.ask('POST', '/agents/deploy', { agent_type: 'trading', count: 1 });
});

afterAll(async () => {
  await testbed.close();
  await rm(directory, { recursive: true, force: true });
});

/** A copy of this program that passes for another build. */
async function otherBuild(digit: string): Promise<string> {
  const copy = join(directory, digit);
  await cp(dist, copy, { recursive: true, filter: (path) => !/\/(types|cli\.mjs|sim\.mjs)$/.test(path) });
  const note = JSON.parse(await readFile(join(copy, 'build.json'), 'utf8'));
  await writeFile(join(copy, 'build.json'), JSON.stringify({ ...note, hash: digit.repeat(64) }));
  return copy;
}

test('an upgrade under load that is stopped halfway leaves a mixed cluster, and the way back loses no task', async () => {
  const { fleet, home, nodes, token } = testbed;
  const programs = async () =>
    (await testbed.status()).nodes.map(({ id, status, program }) => [id, status, program?.build]);
  const before = await programs();
  const admins = nodes.map(({ admin }) => admin);
  const load = new StrictLoad(admins, token, ['trading-1'], 10);
  const stop = new AbortController();
  const onProgress = ({ text }: { text: string }): void => void (text.startsWith('2 of 3') && stop.abort());
  const to = await otherBuild('a');
  try {
    await expect(upgradeNodes({ fleet, home, to, timeoutMs, onProgress, signal: stop.signal })).rejects.toThrow(
      /^Interrupted\.\nWith \S+\+a{12}: node-\d\. Not yet: node-\d, node-\d\. Both programs work side by side/,
    );
    expect((await programs()).filter(([, , build]) => build === 'a'.repeat(12))).toHaveLength(1);
    expect((await upgradeNodes({ fleet, home, to, timeoutMs, back: true })).nodes).toHaveLength(1);
  } finally {
    await load.end();
  }
  expect(await load.end()).toMatchObject({ refused: [], miscounted: [] });
  expect(await programs()).toEqual(before);
  expect((await readJournal(home)).step).toBeUndefined();
});

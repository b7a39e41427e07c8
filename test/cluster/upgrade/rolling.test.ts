import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { readJournal } from '../../../node/cli/local-cluster/upgrade-journal.ts';
import { upgradeNodes } from '../../../node/cli/rolling/program-change.ts';
import { Testbed } from '../harness/testbed.ts';
import { otherBuild } from './programs.ts';
import { StrictLoad } from './strict-load.ts';

const timeoutMs = 240_000;

let testbed: Testbed;
let directory: string;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'conclave-builds-'));
  testbed = await Testbed.open('processes');
});

afterEach(async () => {
  await testbed.close();
  await rm(directory, { recursive: true, force: true });
});

async function upWithAgent(count: number): Promise<void> {
  await testbed.up(count);
  await testbed.ask('POST', '/agents/deploy', { agent_type: 'trading', count: 1 });
}

test('a single node is upgraded only with a pause, and keeps its id and the state of its agent', async () => {
  await upWithAgent(1);
  const task = (id: string) =>
    testbed.ask('POST', '/agents/trading-1/tasks', { id, payload: { symbol: 'A', price: 1 } });
  await task('first');
  const { self } = await testbed.status();
  const options = { fleet: testbed.fleet, home: testbed.home, to: await otherBuild(directory, 'b'), timeoutMs };
  await expect(upgradeNodes(options)).rejects.toThrow('cannot be restarted without a pause');
  await upgradeNodes({ ...options, allowPause: true });
  expect((await testbed.status()).nodes).toMatchObject([
    { id: self, status: 'active', program: { build: 'b'.repeat(12) } },
  ]);
  expect(await task('second')).toMatchObject({ result: { count: 2 } });
});

test('an upgrade under load that is stopped halfway leaves a mixed cluster, and the way back loses no task', async () => {
  await upWithAgent(3);
  await testbed.tolerateStalls();
  const { fleet, home, nodes, token } = testbed;
  const programs = async () =>
    (await testbed.status()).nodes.map(({ id, status, program }) => [id, status, program?.build]);
  const before = await programs();
  const admins = nodes.map(({ admin }) => admin);
  const load = new StrictLoad(admins, token, ['trading-1'], 10);
  const stop = new AbortController();
  const onProgress = ({ text }: { text: string }): void => void (text.startsWith('2 of 3') && stop.abort());
  const to = await otherBuild(directory, 'a');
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
  await expect.poll(programs).toEqual(before);
  expect((await readJournal(home)).step).toBeUndefined();
});

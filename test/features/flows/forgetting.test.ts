import { expect, test } from 'vitest';
import { Journal } from '../../../node/features/flows/journal/journal.ts';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import { fromBytes, toBytes } from '../../../node/lib/text.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const unknown = { code: 'runUnknown' };
const agentOf = (cluster: SmallCluster) => cluster.agents.get('work-1') as { bytes: Uint8Array };

/** A run that has failed, and that a user was then told is unknown. */
async function withForgottenRun() {
  const cluster = new SmallCluster();
  const work = flow('work', (_run, input: string) => {
    if (input === 'bad') throw new Error('bad input');
    return input;
  });
  cluster.deploy('work', [work]);
  const run = await cluster.start('work', 'bad');
  await cluster.end(run);
  await cluster.pass(flowLimits.finishedKeptMs + 1);
  await expect(cluster.detail(run)).rejects.toMatchObject(unknown);
  return { cluster, run };
}

function restored(text: string): Journal {
  const journal = new Journal({ agent: 'work-1', type: 'work', nowMs: () => 0 });
  journal.restore(toBytes(text));
  journal.endRestore();
  return journal;
}

test('a forgotten run stays forgotten on a host whose clock is behind, and its failure is not printed again', async () => {
  const { cluster, run } = await withForgottenRun();
  cluster.nowMs -= 60_000;
  cluster.crash('work-1');
  await expect(cluster.detail(run)).rejects.toMatchObject(unknown);
  expect(cluster.printed).toHaveLength(1);
});

test('the id of a forgotten run starts a new one after a restart, and the next restart keeps the new one', async () => {
  const { cluster, run } = await withForgottenRun();
  cluster.nowMs -= 60_000;
  cluster.crash('work-1');
  expect(await cluster.end(await cluster.start('work', 'good'))).toBe('good');
  cluster.crash('work-1');
  expect(await cluster.end(run)).toBe('good');
  expect(cluster.printed).toHaveLength(1);
});

test('a forgotten run that an earlier release has brought back and retried is kept', async () => {
  const { cluster } = await withForgottenRun();
  const stored = fromBytes(agentOf(cluster).bytes);
  // An earlier release skips the lines of a number that no run has, and fails at an unknown record of a run.
  expect(stored).toMatch(/^1 \{"t":"started".*\n2 \{"t":"forgot","serial":1\}\n$/s);
  expect(restored(stored).runs.size).toBe(0);
  expect(restored(`${stored}1 {"t":"retried","atMs":0}\n`).runs.get('r')?.isRunnable).toBe(true);
});

test('cleaning removes the records of forgetting too, and never before their runs', async () => {
  const cluster = new SmallCluster({ limits: { segmentBytes: 100, garbageBytesMin: 1, finishedBytesMax: 0 } });
  cluster.deploy('work', [flow('work', (run) => run.step('one', () => 1))]);
  const agent = agentOf(cluster);
  let { bytes } = agent;
  const states: string[] = [];
  Object.defineProperty(agent, 'bytes', {
    get: () => bytes,
    set(next) {
      bytes = next;
      states.push(fromBytes(next));
    },
  });
  for (const id of ['a', 'b', 'c']) await cluster.start('work', null, id);
  await cluster.pass(1_000);
  await expect(cluster.detail({ agent: 'work-1', run: 'a' })).rejects.toMatchObject(unknown);
  await cluster.pass(1_000);
  expect(states.at(-1)).toBe('');
  const journals = states.map(restored);
  for (const id of ['a', 'b', 'c'])
    expect(journals.map(({ runs }) => Number(runs.has(id))).join('')).toMatch(/^0*1+0+$/);
});

test('a called run is not forgotten while its caller may send the start again', async () => {
  const cluster = new SmallCluster({ limits: { finishedBytesMax: 0 } });
  let answers = 0;
  cluster.loses = (what) => what === 'answer' && ++answers === 1;
  let begun = 0;
  cluster.deploy('child', [flow('child', (run) => run.step('begin', () => ++begun))]);
  cluster.deploy('work', [flow('work', async (run) => [await run.call('child'), await run.event('never')])]);
  const run = await cluster.start('work');
  await cluster.pass(10_000);
  expect(begun).toBe(1);
  const [call] = (await cluster.detail(run)).steps;
  await expect(cluster.detail(call?.child ?? run)).rejects.toMatchObject(unknown);
});

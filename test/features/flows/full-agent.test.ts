import { expect, test } from 'vitest';
import { Callees, loadOfFullAgent } from '../../../node/features/flows/hosting/callees.ts';
import { Journal } from '../../../node/features/flows/journal/journal.ts';
import type { Callee } from '../../../node/features/flows/journal/lifecycle.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const page = 'x'.repeat(5_000);
const limits = { unfinishedBytesMax: 20_000, unfinishedBytesHardMax: 40_000 };

test('the runs that fill an agent can still call runs at that agent', async () => {
  const cluster = new SmallCluster({ limits });
  const child = flow('child', () => 'answer');
  cluster.deploy('work', [flow('work', (run) => run.sleep('1 s').then(() => run.call(child, null))), child]);
  const runs = [];
  for (const id of ['a', 'b', 'c', 'd']) runs.push(await cluster.start('work', page, id));
  await expect(cluster.start('work', page, 'e')).rejects.toMatchObject({ code: 'journalFull' });
  await cluster.pass(5_000);
  for (const run of runs) expect((await cluster.detail(run)).status).toBe('succeeded');
});

/** Seven callers fill the agent `child-1` with runs that wait for a minute. */
async function filledByCalls(finishedBytesMax = 1_000_000): Promise<SmallCluster> {
  const cluster = new SmallCluster({ limits: { ...limits, finishedBytesMax } });
  cluster.deploy('child', [flow('child', (run) => run.sleep('1 min').then(() => 'answer'))]);
  for (const type of ['a', 'b', 'c', 'd', 'e', 'f', 'g']) {
    cluster.deploy(type, [flow(type, (run) => run.call('child', page))]);
    if (type !== 'g') await cluster.start(type);
  }
  await cluster.pass(100);
  return cluster;
}

test('a call fails at an agent that has no capacity for called runs either, and a retry makes it later', async () => {
  const cluster = await filledByCalls();
  const run = await cluster.start('g');
  await cluster.pass(100);
  const failed = await cluster.detail(run);
  expect(failed.error).toEqual({
    name: 'LimitExceeded',
    message:
      'The unfinished runs of child-1 take more than 30000 bytes. Retry the run when that agent has room, and deploy more agents for later calls.',
  });
  await cluster.pass(60_000);
  await cluster.settle(cluster.service.retry({ ...failed, ...run }));
  expect(await cluster.end(run)).toBe('answer');
});

test('a caller turns to another agent once a full one has answered', async () => {
  const cluster = await filledByCalls();
  cluster.deploy('child', [flow('child', (run) => run.sleep('1 min').then(() => 'answer'))], 2);
  const statuses = [];
  for (const id of ['a', 'b', 'c', 'd']) {
    const run = await cluster.start('g', null, id);
    await cluster.pass(100);
    statuses.push((await cluster.detail(run)).status);
  }
  expect(statuses.filter((status) => status === 'failed')).toHaveLength(1);
});

test('a burst of calls is spread over agents that are all full', () => {
  const agents = ['a', 'b'].map((id) => ({ id, created: 1, host: id }));
  const journal = new Journal({ agent: 'a', type: 't', nowMs: () => 0 });
  const callees = new Callees(journal, { types: () => [{ type: 't', agents }] as never, nowMs: () => 0 });
  callees.onReport('a', loadOfFullAgent + 3);
  callees.onReport('b', loadOfFullAgent + 4);
  for (let call = 0; call < 20; call++) {
    const { agent } = callees.choose({ start: {} } as never, { name: 'f', settings: {} as never }) as Callee;
    journal.callsAt.set(agent, (journal.callsAt.get(agent) ?? 0) + 1);
  }
  expect([...journal.callsAt.values()]).toEqual([10, 10]);
});

test('a full agent takes no further call while it cannot forget the calls that it has failed', async () => {
  const cluster = await filledByCalls(1_000);
  const twice = flow('twice', (run) =>
    Promise.allSettled([run.call('child', page), run.call('child', page), run.event('end')]),
  );
  cluster.deploy('twice', [twice]);
  const run = await cluster.start('twice');
  const failedCount = async () => (await cluster.detail(run)).steps.filter(({ closedMs }) => closedMs).length;
  await cluster.pass(500);
  expect(await failedCount()).toBe(1);
  await cluster.pass(5_000);
  expect(await failedCount()).toBe(2);
});

test('what a called run streams while the agent of its caller is full reaches the readers', async () => {
  const cluster = new SmallCluster({ limits });
  const pieces = [...'abcdef'].map((character) => character.repeat(1_500));
  const part = flow('part', (run) =>
    run.stream('text', async function* () {
      for (const piece of pieces) yield await cluster.pause(500).then(() => piece);
    }),
  );
  cluster.deploy('part', [part]);
  const hoard = flow('hoard', (run) =>
    run
      .step('pages', () => page.repeat(7))
      .then(() => run.event('end'))
      .then(() => 'done'),
  );
  cluster.deploy('team', [flow('team', (run) => run.call('part').then(() => 'done')), hoard]);
  const run = await cluster.start('team');
  const other = await cluster.start('hoard', null, 'other');
  // The called run ends before it learns of its caller's failure, so the retry does not repeat its stream.
  await cluster.pass(100);
  cluster.loses = (what) => what === 'message';
  await cluster.pass(4_000);
  cluster.loses = () => false;
  await cluster.pass(10_000);
  const failed = await cluster.detail(run);
  expect(failed.error?.message).toContain('The unfinished runs of team-1');
  await cluster.settle(cluster.service.cancel(other, 'test'));
  await cluster.settle(cluster.service.retry({ ...failed, ...run }));
  expect(await cluster.end(run)).toBe('done');
  const initials = (await cluster.events(run)).flatMap((event) => ('text' in event ? event.text.charAt(0) : []));
  expect(initials.join('')).toBe('abcdef');
});

import { expect, test } from 'vitest';
import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import type { RunDetail } from '../../../node/features/flows/model/views.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { flow, type Run } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const asking = flow('ask', (run) => run.approval('Publish?', { text: 'draft', timeout: '3 days' }));

async function withApproval() {
  const cluster = new SmallCluster();
  cluster.deploy('ask', [asking]);
  const run = await cluster.start('ask');
  await cluster.pass(86_400_000);
  const [approval] = (await cluster.settle(cluster.service.approvals(10))).items;
  const answer = (approved: boolean, by: string) =>
    cluster.settle(cluster.service.answer(approval?.id ?? '', { approved, by }));
  return { cluster, run, approval, answer };
}

test('a run that waits for a person has no executor, also after a recovery, and gets the answer with its giver', async () => {
  const { cluster, run, approval, answer } = await withApproval();
  expect(approval).toMatchObject({ run: 'r', question: 'Publish?', details: '{"text":"draft"}' });
  cluster.crash('ask-1');
  await cluster.pass(100);
  expect(cluster.executors.size).toBe(0);
  await answer(true, 'editor');
  expect(await cluster.end(run)).toEqual({ approved: true, by: 'editor' });
});

test('an approval has one answer: the same may be repeated, another is refused', async () => {
  const { answer } = await withApproval();
  expect((await answer(false, 'editor')).isNew).toBe(true);
  expect((await answer(false, 'editor')).isNew).toBe(false);
  await expect(answer(true, 'author')).rejects.toThrow('was refused by editor');
});

test('an approval that times out is not given', async () => {
  const { cluster, run, answer } = await withApproval();
  expect(await cluster.end(run)).toEqual({ approved: false, by: null });
  await expect(answer(true, 'editor')).rejects.toThrow('has timed out');
});

test('events are taken in their order, whether they come before or after the wait, and each id once', async () => {
  const cluster = new SmallCluster();
  const work = flow('work', async (run) => {
    await run.sleep('1 min');
    const both = [await run.event('tick'), await run.event('tick')];
    return [...both, await run.event('tick', { timeout: '1 h' }).catch((error) => error.name)];
  });
  cluster.deploy('work', [work]);
  const run = await cluster.start('work');
  for (const _ of [1, 2]) await cluster.settle(cluster.service.signal(run, 'tick', '"early"', 'a'));
  await cluster.pass(600_000);
  await cluster.settle(cluster.service.signal(run, 'tick', '"late"', 'b'));
  expect(await cluster.end(run)).toEqual(['early', 'late', 'TimeoutError']);
});

test('a run with a full backlog of events takes the one that it waits for, and no other', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', async (run) => [await run.event('go'), await run.event('item')])]);
  const run = await cluster.start('work');
  const send = (name: string, value: number) => cluster.service.signal(run, name, String(value));
  await cluster.settle(Promise.all(Array.from({ length: flowLimits.signalsMax }, (_, at) => send('item', at))));
  await expect(cluster.settle(send('item', -1))).rejects.toMatchObject({ code: 'backlogFull' });
  await cluster.settle(send('go', 7));
  expect(await cluster.end(run)).toEqual([7, 0]);
});

test('a sleep keeps its end through crashes', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', (run) => run.sleep('2 days'))]);
  const run = await cluster.start('work');
  await cluster.pass(86_400_000);
  cluster.crash('work-1');
  await cluster.end(run);
  const { startedMs, endedMs = 0 } = await cluster.detail(run);
  expect(endedMs - startedMs).toBe(2 * 86_400_000);
});

const hourMs = 3_600_000;

/** A run that fails an hour after it began to wait, and has been failed for a day. */
async function failedWhile(wait: (run: Run) => Promise<unknown>) {
  const cluster = new SmallCluster();
  const failOnce = (run: Run) =>
    run.step('work', (step) => (step.try === 1 ? Promise.reject(new Error('down')) : 1), { retries: 0 });
  const work = flow(
    'work',
    async (run) => (await Promise.all([wait(run), run.sleep(hourMs).then(() => failOnce(run))]))[0],
  );
  cluster.deploy('work', [work]);
  const run = await cluster.start('work');
  await cluster.pass(25 * hourMs);
  const failed = await cluster.detail(run);
  return { cluster, run, failed, retry: () => cluster.settle(cluster.service.retry({ ...failed, ...run })) };
}

test.for([
  ['an approval has the time that it had left', (run: Run) => run.approval('Publish?', { timeout: 3 * hourMs }), 2],
  ['an event has the time that it had left', (run: Run) => run.event('go', { timeout: 3 * hourMs }), 2],
  ['a sleep has kept its end', (run: Run) => run.sleep(30 * hourMs), 5],
] as const)('after a retry and a crash, %s', async ([, wait, hours]) => {
  const { cluster, run, retry } = await failedWhile(wait);
  await retry();
  const dueMs = cluster.nowMs + hours * hourMs;
  await cluster.pass(1_000);
  cluster.crash('work-1');
  await cluster.end(run);
  expect((await cluster.detail(run)).steps[0]?.closedMs).toBe(dueMs);
});

test('an approval of a failed run is answered after the retry', async () => {
  const { cluster, run, failed, retry } = await failedWhile((run) => run.approval('Publish?', { timeout: 3 * hourMs }));
  const answer = () =>
    cluster.settle(cluster.service.answer(failed.steps[0]?.approval ?? '', { approved: true, by: 'ada' }));
  await expect(answer()).rejects.toThrow('is not needed until a retry');
  await retry();
  await answer();
  expect(await cluster.end(run)).toEqual({ approved: true, by: 'ada' });
});

test('an id starts one run, also after agents were added, and another input is refused', async () => {
  const cluster = new SmallCluster();
  let runs = 0;
  const work = flow('work', (run) => run.step('count', () => ++runs));
  const ids = Array.from({ length: 8 }, (_, number) => `id-${number}`);
  for (const replicas of [1, 5]) {
    cluster.deploy('work', [work], replicas);
    for (const id of ids) await cluster.end(await cluster.start('work', 1, id));
  }
  expect(runs).toBe(ids.length);
  await expect(cluster.start('work', 2, 'id-0')).rejects.toMatchObject({ code: 'runExists' });
  await expect(cluster.settle(cluster.service.locate('work', 'id-9'))).rejects.toMatchObject({ code: 'runUnknown' });
});

test('readers who wait for runs leave capacity for other requests at their node, and all get their answer', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', (run) => run.event('never'))]);
  const run = await cluster.start('work');
  let pending = 0;
  const ask = async (operation: Operation): Promise<Outcome> => {
    if (pending >= limits.forwardsPendingMax) return refusal(errors.backlogFull({ what: 'requests', max: pending }));
    pending += 1;
    return cluster.ask(operation).finally(() => (pending -= 1));
  };
  const service = () => cluster.service.forRequest(ask, undefined);
  const readers: Promise<RunDetail>[] = [];
  while (readers.length < limits.forwardsPendingMax) {
    for (let more = 0; more < 512; more++) readers.push(service().detail(run, 10_000));
    await cluster.pass(10);
  }
  await cluster.settle(service().cancel(run, 'test'));
  const statuses = (await cluster.settle(Promise.all(readers))).map(({ status }) => status);
  expect(new Set(statuses)).toEqual(new Set(['cancelled']));
});

test('runs continue although functions that have left the process hold a lock of the module', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('locked', () => {
    let last: Promise<unknown> = Promise.resolve();
    return [flow('locked', (run) => (last = last.then(() => run.sleep('2 s')).then(() => run.id)))];
  });
  const runs = [];
  for (const id of 'abc') runs.push(await cluster.start('locked', null, id));
  for (let round = 0; round < 20; round++) {
    await cluster.pass(2_000);
    cluster.ping();
  }
  const ends = [];
  for (const run of runs) ends.push((await cluster.detail(run)).result);
  expect(ends).toEqual(['"a"', '"b"', '"c"']);
  expect(cluster.printed).toContainEqual(expect.stringContaining('limiter'));
});

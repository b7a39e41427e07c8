import { expect, onTestFinished, test, vi } from 'vitest';
import { RunTable } from '../../../node/features/flows/journal/run-table.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const many = <T>(length: number, make: (at: number) => T): T[] => Array.from({ length }, (_, at) => make(at));
const countsOf = (cluster: SmallCluster) => cluster.agents.get('work-1')?.code.counts();

/** Returns the number of runs that the newest instance has in memory. */
function watchCache(): () => number | undefined {
  const spy = vi.spyOn(RunTable.prototype, 'index');
  onTestFinished(() => spy.mockRestore());
  return () => (spy.mock.contexts.at(-1) as RunTable | undefined)?.cachedCount;
}

test('waiting and finished runs leave memory, and a start of the agent reads none of them', async () => {
  const cached = watchCache();
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', (run, at: number) => (at % 2 ? run.sleep('3 days') : undefined))]);
  await Promise.all(many(100, (at) => cluster.start('work', at, `r${at}`)));
  await cluster.pass(20_000);
  expect(cached()).toBe(0);
  cluster.crash('work-1');
  await cluster.pass(100);
  expect([cached(), countsOf(cluster)]).toMatchObject([0, { waiting: 50, succeeded: 50 }]);
  await cluster.pass(4 * 86_400_000);
  expect(countsOf(cluster)).toMatchObject({ waiting: 0, succeeded: 100 });
});

test('a long queue stays on disk, and is served in its order across a crash', async () => {
  const cached = watchCache();
  const cluster = new SmallCluster({ limits: { cacheBytesMax: 0 } });
  const done = new Set<number>();
  const step = (at: number) => cluster.pause(at === 0 ? 5_000 : 0).then(() => void done.add(at));
  cluster.deploy('work', [flow('work', (run, at: number) => run.step('work', () => step(at)), { parallel: 1 })]);
  await cluster.settle(
    Promise.all(many(300, (at) => cluster.service.start('work', `${at}`, { id: `r${at}`, by: 'test' }))),
  );
  await cluster.until(() => done.size >= 20);
  cluster.crash('work-1');
  expect(cached()).toBeLessThanOrEqual(2);
  await cluster.until(() => done.size === 300);
  expect([...done]).toEqual(many(300, (at) => at));
});

test('the answer of a model counts for a run that has left memory meanwhile', async () => {
  const cluster = new SmallCluster({ limits: { cacheBytesMax: 0 } });
  const slow = () => cluster.model('question', () => cluster.pause(60_000).then(() => 'answer'));
  cluster.deploy('work', [flow('work', (run) => run.step('model', slow))]);
  const run = await cluster.start('work');
  await cluster.pass(1_000);
  await cluster.settle(cluster.service.cancel(run, 'test', true));
  await cluster.pass(120_000);
  expect((await cluster.detail(run)).usage.tokens).toBe(100);
});

test.each<[string, (cluster: SmallCluster) => void]>([
  ['a query', (cluster) => cluster.agents.get('work-1')?.code.query('{"kind":"summary","run":"b"}', () => {})],
  ['the pause after a crash of its executor', (cluster) => [...cluster.executors][0]?.broken('crashed')],
])('an agent that finds its rows lost in %s stops, and throws at nobody', async (_, disturb) => {
  const cluster = new SmallCluster({ limits: { cacheBytesMax: 0 } });
  cluster.deploy('work', [flow('work', (run) => run.step('work', () => cluster.pause(9_000)), { parallel: 1 })]);
  const runs = [await cluster.start('work', null, 'a'), await cluster.start('work', null, 'b')];
  await cluster.pass(100);
  const { code, history } = cluster.agents.get('work-1')!;
  const stop = vi.spyOn(code, 'stop');
  history.isLost = true;
  disturb(cluster);
  await cluster.until(() => stop.mock.calls.length > 0, 2_000);
  cluster.crash('work-1');
  for (const run of runs) expect(await cluster.end(run)).toBeNull();
});

import { randomUUID } from 'node:crypto';
import { expect, test } from 'vitest';
import { spaces } from '../../../node/features/flows/journal/layout.ts';
import { FlowService } from '../../../node/features/flows/service.ts';
import { allKeys } from '../../../node/lib/rows/rows.ts';
import { isTimedId, timedId } from '../../../node/lib/timed-id.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const dayMs = 86_400_000;
const unknown = { code: 'runUnknown' };
const remove = async (cluster: SmallCluster, address: { agent: string; run: string }) =>
  cluster.settle(cluster.service.delete(await cluster.detail(address), 'test'));
/** The spaces in which an agent has rows. */
const spacesOf = (cluster: SmallCluster, agent: string): string[] =>
  Array.from(cluster.journalOf(agent).rows.scan(allKeys), ({ key }) => key.charAt(0));

test('after 300 runs of 50 KB a finished and a failed run are still there, and their ids do not pay again', async () => {
  const cluster = new SmallCluster();
  const paid: string[] = [];
  const work = flow('work', async (run, input: string) => {
    await run.step('pay', () => paid.push(run.id));
    if (input === 'bad') throw new Error('bad input');
    return 'paid';
  });
  cluster.deploy('work', [work]);
  const both = async () => [
    await cluster.end(await cluster.start('work', 'good', 'finished')),
    await cluster.end(await cluster.start('work', 'bad', 'failed')),
  ];
  expect(await both()).toEqual(['paid', 'bad input']);
  await Promise.all(Array.from({ length: 300 }, (_, at) => cluster.start('work', 'x'.repeat(50_000), `other-${at}`)));
  await cluster.pass(29 * dayMs);
  cluster.crash('work-1');
  expect(await both()).toEqual(['paid', 'bad input']);
  expect(paid).toHaveLength(302);
  expect(cluster.printed).toHaveLength(1);
});

test('a run expires after its keep, stays gone on a host whose clock is behind, and leaves no row', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', (run, input) => (run.label('a', 'b'), input), { keep: '90 days' })]);
  const run = await cluster.start('work', 'first');
  await cluster.pass(89 * dayMs);
  expect(await cluster.end(run)).toBe('first');
  await cluster.pass(2 * dayMs);
  cluster.nowMs -= 5 * dayMs;
  cluster.crash('work-1');
  await expect(cluster.detail(run)).rejects.toMatchObject(unknown);
  expect(spacesOf(cluster, 'work-1')).toEqual([spaces.counter]);
  expect(await cluster.end(await cluster.start('work', 'second'))).toBe('second');
});

async function withTree() {
  const cluster = new SmallCluster({ limits: { cacheBytesMax: 0 } });
  cluster.deploy('leaf', [flow('leaf', () => 1, { keep: '1 min' })]);
  cluster.deploy('middle', [flow('middle', (run) => run.call('leaf'))]);
  cluster.deploy('root', [flow('root', (run) => run.call('middle').then(() => run.event('end')), { keep: '2 days' })]);
  const root = await cluster.start('root');
  await cluster.pass(1_000);
  const kept = async () => (await cluster.settle(cluster.service.runs({}, 10))).items.map(({ flow }) => flow).sort();
  const end = () => cluster.settle(cluster.service.signal(root, 'end', '1')).then(() => cluster.end(root));
  return { cluster, root, kept, end };
}

test('called runs stay as long as their root, and go with it', async () => {
  const { cluster, kept, end } = await withTree();
  await cluster.pass(100 * dayMs);
  await end();
  await cluster.pass(2 * dayMs - 60_000);
  expect(await kept()).toEqual(['leaf', 'middle', 'root']);
  await cluster.pass(120_000);
  for (const agent of cluster.agents.keys()) expect(spacesOf(cluster, agent)).toEqual([spaces.counter]);
});

test('called runs expire by themselves once the agent of their root is deleted', async () => {
  const { cluster, kept } = await withTree();
  cluster.delete('root-1');
  await cluster.pass(dayMs);
  expect(await kept()).toEqual(['leaf', 'middle']);
  await cluster.pass(3 * dayMs);
  expect(await kept()).toEqual([]);
});

test('only a finished root is deleted, and its tree follows, also through lost messages and a crash', async () => {
  const { cluster, root, kept, end } = await withTree();
  await expect(remove(cluster, root)).rejects.toThrow('it has not ended');
  await end();
  const [call] = (await cluster.detail(root)).steps;
  await expect(remove(cluster, call?.child ?? root)).rejects.toThrow('Delete that run');
  cluster.loses = () => true;
  await remove(cluster, root);
  cluster.crash('root-1');
  await expect(cluster.detail(root)).rejects.toMatchObject(unknown);
  await expect(cluster.start('root')).rejects.toThrow('it is being deleted');
  expect(await kept()).toEqual(['leaf', 'middle']);
  cluster.loses = () => false;
  await cluster.pass(60_000);
  for (const agent of cluster.agents.keys()) expect(spacesOf(cluster, agent)).toEqual([spaces.counter]);
});

test('a timed id starts no second run, however long ago its run was deleted', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', () => 'done')]);
  const newId = () => timedId(cluster.nowMs, randomUUID());
  const startAndDelete = async (id: string): Promise<void> => {
    const run = await cluster.start('work', null, id);
    await cluster.end(run);
    await remove(cluster, run);
  };
  const [first, slow] = [newId(), newId()];
  await startAndDelete(first);
  await expect(cluster.start('work', null, first)).rejects.toThrow('Use a new id');
  await startAndDelete(slow);
  await cluster.pass(dayMs);
  await startAndDelete(newId());
  await expect(cluster.start('work', null, first)).rejects.toThrow('Use a new id');
  expect(spacesOf(cluster, 'work-1').filter((space) => space === spaces.spent)).toHaveLength(1);
});

test('a run starts under a new id after the clocks ran ahead, and no id of that time starts a second one', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', [flow('work', () => 'done')]);
  const unique = () => timedId(cluster.nowMs, randomUUID());
  const service = new FlowService({
    ask: (one) => cluster.ask(one),
    blobs: undefined as never,
    unique,
    pause: cluster.pause,
  });
  const startAndDelete = async (): Promise<string> => {
    const { run } = await cluster.settle(service.start('work', 'null', { by: 'test' }));
    await cluster.end({ agent: run.agent, run: run.id });
    await remove(cluster, { agent: run.agent, run: run.id });
    return run.id;
  };
  const trueMs = cluster.nowMs;
  cluster.nowMs += 365 * dayMs;
  const ahead = await startAndDelete();
  await cluster.pass(dayMs);
  await startAndDelete();
  cluster.nowMs = trueMs + dayMs;
  cluster.crash('work-1');
  expect([isTimedId(ahead), isTimedId(await startAndDelete())]).toEqual([true, false]);
  await expect(cluster.start('work', null, ahead)).rejects.toThrow('Use a new id');
});

test("the answers to commands show a run's content, and the results that its agent stores have none", async () => {
  const cluster = new SmallCluster();
  const work = flow('work', async (run) => {
    await run.event('secret-name');
    await run.approval('secret question');
    throw new Error('secret failure');
  });
  cluster.deploy('work', [work]);
  const results: unknown[] = [];
  const keep = cluster.keep.bind(cluster);
  cluster.keep = (agent, step) => {
    results.push(step.result);
    keep(agent, step);
  };
  const { service } = cluster;
  const address = { agent: 'work-1', run: 'r' };
  const content = { preview: '"secret input"', labels: { customer: 'secret label' } };
  const start = async () =>
    (await cluster.settle(service.start('work', content.preview, { id: 'r', by: 'test', labels: content.labels }))).run;
  expect(await start()).toMatchObject(content);
  await cluster.pass(1_000);
  expect(await start()).toMatchObject({ ...content, current: { name: 'secret-name' } });
  expect((await cluster.settle(service.signal(address, 'secret-name', '1'))).run).toMatchObject(content);
  await cluster.pass(1_000);
  const { asked } = await start();
  await cluster.settle(service.answer(asked?.approval ?? '', { approved: true, by: 'test' }));
  await cluster.end(address);
  expect(await start()).toMatchObject({ error: { message: 'secret failure' } });
  expect((await remove(cluster, address)).run).toMatchObject(content);
  expect(JSON.stringify(results)).toContain('"status":"failed"');
  expect(JSON.stringify(results)).not.toContain('secret');
});

test('a called run is not removed while its caller may send the start again', async () => {
  const cluster = new SmallCluster({ limits: { keepMsDefault: 1 } });
  let answers = 0;
  cluster.loses = (what) => what === 'answer' && ++answers <= 3;
  let begun = 0;
  cluster.deploy('child', [flow('child', (run) => run.step('begin', () => ++begun))]);
  cluster.deploy('work', [flow('work', (run) => run.call('child'))]);
  await cluster.start('work');
  await cluster.pass(60_000);
  expect(begun).toBe(1);
  expect(spacesOf(cluster, 'child-1')).toEqual([spaces.counter]);
});

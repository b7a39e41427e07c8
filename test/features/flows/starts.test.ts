import { expect, test } from 'vitest';
import { FlowService } from '../../../node/features/flows/service.ts';
import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import { errors, refusal } from '../../../node/kernel/model/errors.ts';
import { flow } from '../../../sdk/flow/flow.ts';
import { SmallCluster } from './small-cluster.ts';

const flows = [flow('work', (run) => run.event('never'))];
const listing = { type: 'nodeCodeTypes', code: 'flows' } as const;

/** An entry node that keeps the list of agents as it is now. */
async function entryNodeOf(cluster: SmallCluster, hasLeader = true) {
  const known = await cluster.ask(listing);
  const node = {
    leaderReads: 0,
    start: (id: string) => cluster.settle(service.start('work', '1', { id, by: 'test' })),
    locate: (id: string) => cluster.settle(service.locate('work', id)),
  };
  const ask = async (operation: Operation): Promise<Outcome> => {
    if (operation.type !== 'nodeCodeTypes') return cluster.ask(operation);
    if (operation.consistency === undefined) return known;
    node.leaderReads += 1;
    return hasLeader ? cluster.ask(operation) : refusal(errors.agentNotReady({ agent: 'work-1' }));
  };
  let count = 0;
  const service: FlowService = new FlowService({
    ask,
    blobs: undefined as never,
    unique: () => `entry${++count}`,
    pause: cluster.pause,
  });
  return node;
}

test.each([
  ['knows', false],
  ['does not know', true],
])(
  'a start that a lagging node repeats finds its run, if the host of the old agent %s the new ones',
  async (_, lags) => {
    const cluster = new SmallCluster();
    cluster.deploy('work', flows, 1);
    const lagging = await entryNodeOf(cluster);
    if (lags) cluster.freezeTypesOf('work-1');
    cluster.deploy('work', flows, 3);
    const first = await cluster.start('work', 1, 'a');
    expect(first.agent).not.toBe('work-1');
    expect(await lagging.start('a')).toMatchObject({ isNew: false, run: { agent: first.agent } });
  },
);

test('a lagging node without a leader starts no second run', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', flows, 1);
  const lagging = await entryNodeOf(cluster, false);
  cluster.deploy('work', flows, 3);
  await cluster.start('work', 1, 'a');
  await expect(lagging.start('a')).rejects.toMatchObject({ status: 503 });
});

test('a node that knows all agents starts runs without the leader', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', flows, 1);
  cluster.deploy('work', flows, 3);
  const node = await entryNodeOf(cluster, false);
  for (const id of ['a', 'b', 'order-1']) expect((await node.start(id)).isNew).toBe(true);
});

test('runs start after the count was lowered again, and soon without the leader', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', flows, 1);
  cluster.freezeTypesOf('work-1');
  cluster.deploy('work', flows, 3);
  await cluster.start('work', 1, 'a');
  for (const agent of ['work-2', 'work-3']) cluster.delete(agent);
  const node = await entryNodeOf(cluster);
  expect([(await node.start('b')).isNew, node.leaderReads]).toEqual([true, 1]);
  await cluster.pass(600_000);
  expect([(await node.start('c')).isNew, node.leaderReads]).toEqual([true, 1]);
});

test('a lagging node finds a run on a new agent, and asks the leader only for runs that it misses', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', flows, 1);
  await cluster.start('work', 1, 'old');
  const [lagging, cutOff] = [await entryNodeOf(cluster), await entryNodeOf(cluster, false)];
  cluster.deploy('work', flows, 3);
  const address = await cluster.start('work', 1, 'a');
  expect(await lagging.locate('a')).toMatchObject(address);
  await expect(lagging.locate('absent')).rejects.toMatchObject({ code: 'runUnknown' });
  await expect(cutOff.locate('a')).rejects.toMatchObject({ status: 503 });
  expect(await cutOff.locate('old')).toMatchObject({ agent: 'work-1' });
  await expect(cutOff.locate('no id')).rejects.toMatchObject({ code: 'runUnknown' });
});

const ids = Array.from({ length: 12 }, (_, number) => `id-${number}`);

test('a retired agent keeps its ids, finishes its runs, and gets no new runs or calls', async () => {
  const cluster = new SmallCluster();
  const child = flow('child', () => 'called');
  cluster.deploy('work', [flow('work', async (run) => [await run.event('go'), await run.call('child')]), child], 3);
  const node = await entryNodeOf(cluster);
  const before = await Promise.all(
    ids.map((id) => cluster.service.start('work', '1', { id, by: 'test' })).map((start) => cluster.settle(start)),
  );
  expect(new Set(before.map(({ run }) => run.agent)).size).toBe(3);
  cluster.retire('work-2');
  cluster.retire('work-3');
  for (const {
    run: { id, agent },
  } of before) {
    expect(await node.start(id)).toMatchObject({ isNew: false, run: { agent } });
    await cluster.settle(cluster.service.signal({ agent, run: id }, 'go', '1'));
    expect(await cluster.end({ agent, run: id })).toEqual([1, 'called']);
    expect((await cluster.detail({ agent, run: id })).steps[1]?.child?.agent).toBe('work-1');
    expect(await cluster.start('work', 1, id)).toEqual({ agent, run: id });
    expect((await cluster.start('work', 1, `new-${id}`)).agent).toBe('work-1');
  }
});

test('a node and a host that both have not heard of a retirement start no second run', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', flows, 2);
  const lagging = await entryNodeOf(cluster);
  cluster.freezeTypesOf('work-2');
  cluster.retire('work-2');
  for (const id of ids) {
    await cluster.start('work', 1, id);
    expect(await lagging.start(id)).toMatchObject({ isNew: false, run: { agent: 'work-1' } });
  }
});

test('a type whose agents have all retired knows its ids, and refuses new ones', async () => {
  const cluster = new SmallCluster();
  cluster.deploy('work', flows, 1);
  await cluster.start('work', 1, 'a');
  cluster.retire('work-1');
  expect((await cluster.start('work', 1, 'a')).agent).toBe('work-1');
  await expect(cluster.start('work', 1, 'b')).rejects.toMatchObject({ code: 'runRefuses' });
});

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

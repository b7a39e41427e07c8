import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { CountsView } from '../../../../node/kernel/interface/views.ts';
import { Cluster, deployment } from '../../cluster.ts';

const oneAgent = { agents: 1, thinkMsMin: 500, thinkMsMax: 1_000 };

function countsAt(cluster: Cluster, node: string): CountsView {
  const outcome = cluster.ask(node, { type: 'counts' });
  if (!outcome.ok) throw cluster.world.failure(outcome.error.message);
  return outcome.result as CountsView;
}

/** Waits until that many agents have no node, and expects the same number of them to wait for capacity at every node. */
function expectWaiting(cluster: Cluster, pending: number, forRoom: number): void {
  const { world } = cluster;
  const running = world.nodes.filter((node) => world.host(node).state === 'running');
  const isThere = (): boolean => countsAt(cluster, running[0] ?? '').agents.pending === pending;
  for (let attempts = 0; attempts < 20 && !isThere(); attempts++) world.runFor(500);
  world.runFor(1_000);
  for (const node of running) {
    const { agents, waitingForRoom } = countsAt(cluster, node);
    expect([node, agents.pending, waitingForRoom]).toEqual([node, pending, forRoom]);
  }
}

function declare(cluster: Cluster, group: string, changes: object): void {
  const shared = { type: 'setGroup', agentType: 'counter', strategy: 'least_loaded', capabilities: [], holders: 3 };
  expect(cluster.ask(cluster.leader, { ...shared, group, replicas: 1, ...changes } as Operation)).toMatchObject({
    ok: true,
  });
}

test('agents wait for capacity only if a further node would take them', () => {
  const cluster = new Cluster('room', { nodes: 3, agentsMax: 2 }, oneAgent).begin();
  const { world } = cluster;
  declare(cluster, 'exotic', { capabilities: ['quantum'] });
  declare(cluster, 'huge', { constraints: { resources: { memory: 5_000 } } });
  expectWaiting(cluster, 2, 0);

  declare(cluster, 'web', { replicas: 8 });
  expectWaiting(cluster, 5, 3);
  const affinities = [{ kind: 'node', to: cluster.leader, weight: 100, required: true }];
  declare(cluster, 'bound', { constraints: { affinities } });
  expectWaiting(cluster, 6, 3);

  const added = world.addNode();
  expectWaiting(cluster, 4, 1);
  world.crash(added);
  expectWaiting(cluster, 6, 3);
});

test('all agents of a set that does not fit wait for capacity', () => {
  const cluster = new Cluster('room together', { nodes: 3, agentsMax: 2 }, oneAgent).begin();
  declare(cluster, 'web', { replicas: 6, together: true });
  expectWaiting(cluster, 6, 6);
  cluster.world.addNode();
  expectWaiting(cluster, 0, 0);
});

test('an agent whose only suitable node is dead does not wait for capacity', () => {
  const cluster = new Cluster('room lost', { nodes: 3 }, oneAgent).begin();
  expect(cluster.ask(cluster.leader, deployment('rare', { capabilities: ['npu'] })).ok).toBe(true);
  cluster.world.runFor(1_000);
  cluster.world.crash(cluster.hostOf('rare'));
  expectWaiting(cluster, 1, 0);
});

import { expect, onTestFinished, test, vi } from 'vitest';
import { BranchCapacity } from '../../../../node/agents/branches/branch-runs.ts';
import { Cluster, deployment } from '../../cluster.ts';

/** Cuts off a node that holds the states of two autonomous agents with one port; returns what it runs and refuses. */
function branchesOnLoneNode(): { running: string[]; refused: unknown[] } {
  const cluster = new Cluster('one port', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
  const { world } = cluster;
  const spec = { agentType: 'plain-tally', source: 'simulated', count: 2, partition: 'autonomous' } as const;
  cluster.ask(cluster.leader, deployment('web', { ...spec, constraints: { ports: [9_000] } }));
  world.runFor(500);
  const hosts = ['web-1', 'web-2'].map((agent) => cluster.hostOf(agent));
  const lone = world.nodes.filter((node) => !hosts.includes(node));
  world.partition([lone]);
  world.runFor(6_000);
  const there = world.instances().filter(({ node, agent }) => lone.includes(node) && agent.startsWith('web'));
  const refusals = world.reports.get(lone[0] as string)?.filter(({ kind }) => kind === 'branchStopped');
  return {
    running: there.map(({ agent }) => agent.replace(/~.*/, '~')),
    refused: [...new Set(refusals?.map(({ details }) => details.agent))],
  };
}

test('a node that is cut off runs only one of two branches that need the same port', () => {
  expect(branchesOnLoneNode()).toEqual({ running: ['web-1~'], refused: [] });
});

test('a host refuses a branch without capacity and reports that, though the acting manager orders it', () => {
  const unaware = vi
    .spyOn(BranchCapacity.prototype, 'offer')
    .mockImplementation((_agent, nodes, choose) => choose([...nodes]));
  onTestFinished(() => unaware.mockRestore());
  expect(branchesOnLoneNode()).toEqual({ running: ['web-1~'], refused: ['web-2'] });
});

test('a node that catches up after a partition stops a branch before it starts an agent with the same port', () => {
  const cluster = new Cluster('placed beside a branch', { nodes: 3 }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const spec = { agentType: 'plain-tally', source: 'simulated', constraints: { ports: [9_000] } };
  cluster.ask(leader, deployment('web', { ...spec, partition: 'autonomous' }));
  world.runFor(500);
  const lone = world.nodes.find((node) => node !== leader && node !== cluster.hostOf('web')) ?? '';
  world.partition([[lone]]);
  // The leader has not noticed the partition yet, and only two nodes have the port free.
  cluster.ask(leader, deployment('api', { ...spec, count: 2 }));
  world.runFor(6_000);
  const orders: string[] = [];
  world.watch({
    did(node, effect) {
      if (node === lone && (effect.type === 'startAgent' || effect.type === 'stopAgent'))
        orders.push(`${effect.type} ${effect.agent.replace(/[~-].*/, '')}`);
    },
  });
  world.heal();
  world.runFor(5_000);
  expect(orders.slice(0, 2)).toEqual(['stopAgent web', 'startAgent api']);
  cluster.finish();
});

import { expect, test } from 'vitest';
import { Cluster } from '../../cluster.ts';

test('a leader takes the reports of hosts that reach it together with a commit', () => {
  const plan = { nodes: 5, gatherMsMax: 2, disk: { stallChance: 0 } };
  const cluster = new Cluster('batches', plan, { agents: 80, clients: 0, holders: 3 }).begin();
  const { world, leader, simulation } = cluster;
  const victim = world.nodes.find((node) => node !== leader) ?? '';
  const runsElsewhere = (agent: string): boolean => simulation.ledger.agents.get(agent)?.active?.host !== victim;
  world.crash(victim);
  expect(world.runUntil(() => cluster.agents.every(runsElsewhere), 10_000)).toBeLessThan(250);
});

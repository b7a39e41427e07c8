import { expect, test } from 'vitest';
import type { Results } from '../../../../node/kernel/interface/operation.ts';
import { Cluster, deployment } from '../../cluster.ts';

/** The counts and the status of a node, from the same moment. */
function viewsOf({ world }: Cluster, node: string): { counts: Results['counts']; status: Results['status'] } {
  const asked = [world.request(node, { type: 'counts' }), world.request(node, { type: 'status' })];
  world.runUntil(() => asked.every(({ state }) => state !== 'waiting'), 30_000, 'the counts and the status');
  const [counts, status] = asked.map(({ outcome }) => (outcome?.ok ? outcome.result : undefined));
  return { counts: counts as Results['counts'], status: status as Results['status'] };
}

/** Counts the slow way, agent by agent. */
function countedFrom({ nodes, agents }: Results['status']) {
  const alive = new Set(nodes.filter(({ membership }) => membership === 'alive').map(({ id }) => id));
  const counted = { agents: { pending: 0, recovering: 0, active: 0, crash_looping: 0, paused: 0 }, replicasMissing: 0 };
  for (const { status, holders, holdersWanted } of agents) {
    counted.agents[status] += 1;
    counted.replicasMissing += Math.max(0, holdersWanted - holders.filter((node) => alive.has(node)).length);
  }
  return counted;
}

test('the counts for metrics agree with the status while a host dies and returns', () => {
  const settings = { compactEntries: 16, keptEntries: 2 };
  const cluster = new Cluster('counts', { nodes: 3, settings }, { agents: 6 }).begin();
  const { world, leader } = cluster;
  cluster.ask(leader, deployment('nowhere', { capabilities: ['quantum'] }));
  const victim = cluster.agents.map((agent) => cluster.hostOf(agent)).find((node) => node !== leader) ?? '';
  const lost = cluster.agents.filter((agent) => cluster.hostOf(agent) === victim).length;
  const seen = new Set<string>();
  const compareFor = (rounds: number): void => {
    for (let round = 0; round < rounds; round++) {
      const { counts, status } = viewsOf(cluster, leader);
      if (counts.index !== status.index) continue;
      expect(counts).toMatchObject(countedFrom(status));
      seen.add(JSON.stringify(countedFrom(status)));
      world.runFor(10);
    }
  };
  compareFor(1);
  world.crash(victim, 'noticed');
  compareFor(100);
  expect(viewsOf(cluster, leader).counts.log.moves).toEqual({ planned: 0, unplanned: lost });
  world.restart(victim);
  compareFor(100);
  expect(seen.size).toBeGreaterThan(2);

  const agent = cluster.agents.find((one) => cluster.hostOf(one) !== victim) ?? '';
  expect(cluster.ask(leader, { type: 'migrate', agent, target: victim }).ok).toBe(true);
  world.runUntil(() => world.instances().some((one) => one.agent === agent && one.node === victim), 30_000);
  const { log, index } = viewsOf(cluster, leader).counts;
  expect(log.moves.planned).toBeGreaterThan(0);
  expect(log.snapshotBytes).toBeGreaterThan(0);
  expect(log.entries).toBeLessThan(index);
  expect(log.commitTimes.count).toBeGreaterThan(lost);
  expect(log.commitTimes.sum).toBeGreaterThan(0);
});

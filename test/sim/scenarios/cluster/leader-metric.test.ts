import { expect, test } from 'vitest';
import { clusterMetrics } from '../../../../node/features/observability/http/metrics.ts';
import type { CountsView } from '../../../../node/kernel/interface/views.ts';
import { Cluster } from '../../cluster.ts';

test('a learner reports no leader after the voters have died', () => {
  const cluster = new Cluster('learner without voters', { nodes: 3 }).begin();
  const { world } = cluster;
  const voters = [...world.nodes];
  const learner = world.addNode();
  // Long enough to join, and too short to be promoted.
  world.runFor(500);
  const counts = () => (cluster.ask(learner, { type: 'counts' }) as { result: CountsView }).result;
  const known = () => clusterMetrics(counts(), false).find(({ name }) => name === 'conclave_leader_known');
  expect(known()).toMatchObject({ values: [{ value: 1 }] });
  for (const voter of voters) world.crash(voter, 'silent');
  world.runFor(10_000);
  expect(counts().nodes.find(({ id }) => id === learner)?.voter).toBe(false);
  expect(counts().mode).toBe('autonomous');
  expect(known()).toMatchObject({ values: [{ value: 0 }] });
});

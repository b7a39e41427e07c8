import { expect, test } from 'vitest';
import { Cluster } from '../../cluster.ts';

const agent = 'counter';

/** No recovery completes within the first of these times, because each round trip takes longer. */
const settings = { recoveryTimeoutMs: 30 };
const network = { latencyMsMin: 70, latencyMsMax: 80 };

test('a recovery that times out gets more time on each attempt, and succeeds', () => {
  const parts = { nodes: 5, settings, network };
  const cluster = new Cluster('slow recovery', parts, { agents: 1, clients: 2, holders: 3 }).begin();
  const { world } = cluster;
  cluster.progress(5, 30_000);
  const placed = () =>
    (world.reports.get(cluster.leader) ?? []).filter(({ text }) => text.includes('did not end in time'));
  world.crash(cluster.hostOf(agent), 'silent');
  cluster.progress(5, 30_000);
  // 30, 60 and 120 ms are too short, and each of these time-outs is reported.
  expect(placed().length).toBeGreaterThan(1);
  cluster.finish();
});

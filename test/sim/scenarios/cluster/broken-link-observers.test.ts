import { expect, test } from 'vitest';
import { breakLink } from '../../../../sim/workloads/outages/broken-link.ts';
import { Cluster } from '../../cluster.ts';

test('the ends of a broken link still count as observers, so one lost connection does not make a third node dead', () => {
  const { world, leader } = new Cluster('observers', { nodes: 4 }, { agents: 1, clients: 0 }).begin();
  const [one = '', other = '', third = ''] = world.running.filter((node) => node !== leader);
  breakLink(world, one, other);
  world.runFor(10_000);
  world.network.reset(leader, third);
  world.runFor(3_000);
  const reported = (world.reports.get(leader) ?? []).map(({ kind }) => kind);
  expect(reported).toContain('nodeSuspected');
  expect(reported).not.toContain('memberDead');
});

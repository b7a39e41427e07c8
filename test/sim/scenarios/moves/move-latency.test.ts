import { expect, test, vi } from 'vitest';
import { Cluster } from '../../cluster.ts';

const agent = 'counter';

test('a move to the leader goes on when the target is prepared before the host has heard of the move', () => {
  const cluster = new Cluster('early', { nodes: 3, disk: { stallChance: 0 } }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  // Production prepares at once for a shared thread and for a process.
  for (const host of world.nodes.map((node) => world.host(node))) {
    if (host.runner === undefined) continue;
    vi.spyOn(host.runner, 'prepare').mockImplementation(({ migration }) => {
      world.timeline.after(0.1, () => host.feed({ type: 'agentPrepared', agent, migration, reason: '' }));
    });
  }
  const move = (target: string): number => {
    const startMs = world.nowMs;
    expect(cluster.ask(leader, { type: 'migrate', agent, target }).ok).toBe(true);
    return Math.round(world.nowMs - startMs);
  };
  const follower = world.nodes.find((node) => node !== leader && node !== cluster.hostOf(agent)) ?? '';
  const times = Array.from({ length: 10 }, () => [move(follower), move(leader)]).flat();
  expect(times.filter((ms) => ms > 200)).toEqual([]);
});

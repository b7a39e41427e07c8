import { describe, expect, test } from 'vitest';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { Cluster } from '../../cluster.ts';

const agent = 'counter';
const lookMs = 20;
/** A change of epoch takes a few round trips and syncs; waiting for the certain death takes seconds. */
const pauseMsMax = 700;

describe('an agent that loses a replica', () => {
  test('a lost replica is replaced in the background, and clients notice at most a change of epoch', () => {
    const cluster = new Cluster('holder lost', { nodes: 5 }, { agents: 1, clients: 4, holders: 3 }).begin();
    const { world } = cluster;
    cluster.progress(20, 20_000);
    const read = (): AgentView => {
      const outcome = cluster.ask(cluster.leader, { type: 'agent', agent, consistency: 'leader' });
      if (!outcome.ok) throw world.failure(outcome.error.message);
      return outcome.result as AgentView;
    };
    const before = read();
    const lost = before.holders.find((node) => node !== before.host && node !== cluster.leader) ?? '';
    world.crash(lost, 'silent');
    const [usual, changed] = [longestPause(cluster, 0), longestPause(cluster, 15_000)];
    expect(usual).toBe(0);
    expect(changed).toBeLessThan(pauseMsMax);
    const after = read();
    expect(after.host).toBe(before.host);
    expect(after.epoch).toBeGreaterThan(before.epoch);
    expect(after.holders).toHaveLength(3);
    expect(after.holders).not.toContain(lost);
    expect(after.failures).toMatchObject({ holders: 3, reachable: 3, disks: 1 });
    world.restart(lost);
    cluster.finish();
  });

  test.each([
    ['two, the other one', 2, (_host: string, others: string[]) => others],
    ['two, its host', 2, (host: string) => [host]],
    ['four, two others', 4, (_host: string, others: string[]) => others.slice(0, 2)],
    ['four, its host and another one', 4, (host: string, others: string[]) => [host, ...others.slice(0, 1)]],
  ])(
    'an agent that lost replicas for good, of %s, continues automatically with everything acknowledged',
    (name, holders, choose) => {
      const cluster = new Cluster(`half lost, ${name}`, { nodes: 5 }, { agents: 1, clients: 4, holders }).begin();
      const { world, simulation } = cluster;
      cluster.progress(20, 20_000);
      const { active } = simulation.ledger.agents.get(agent) ?? {};
      const host = active?.host ?? '';
      for (const node of choose(host, active?.holders.filter((one) => one !== host) ?? [])) world.replace(node ?? '');
      cluster.progress(50, 20_000);
      cluster.finish();
    },
  );

  test('a replica that restarts within the grace period stays, so tasks do not wait for a copy to another node', () => {
    const cluster = new Cluster('restarted', { nodes: 5 }, { agents: 1, clients: 4, holders: 2 }).begin();
    const { world, simulation } = cluster;
    cluster.progress(20, 20_000);
    const active = () => simulation.ledger.agents.get(agent)?.active;
    const { host, holders = [] } = active() ?? {};
    const replica = holders.find((node) => node !== host) ?? '';
    world.crash(replica);
    world.runFor(1_000);
    world.restart(replica);
    cluster.progress(20, 20_000);
    expect(active()?.holders).toEqual(holders);
    cluster.finish();
  });

  test('an agent is recovered again from the remaining replica if a recovery fails half-way', () => {
    const cluster = new Cluster('half-way', { nodes: 5 }, { agents: 1, clients: 4, holders: 2 }).begin();
    const { world, simulation } = cluster;
    cluster.progress(20, 20_000);
    const record = () => simulation.ledger.agents.get(agent);
    let before = record()?.placement?.epoch ?? 0;
    world.replace(cluster.hostOf(agent));
    for (let attempts = 0; attempts < 3; attempts++) {
      world.runUntil(() => (record()?.placement?.epoch ?? 0) > before, 20_000, 'another placement');
      const { host = '', epoch = 0 } = record()?.placement ?? {};
      before = epoch;
      world.runFor(lookMs * attempts);
      world.crash(host);
      world.runFor(1_000);
      world.restart(host);
    }
    cluster.progress(50, 30_000);
    cluster.finish();
  });
});

/** The longest time without an acknowledged task, ms of virtual time. */
function longestPause(cluster: Cluster, forMs: number): number {
  const { world } = cluster;
  const endMs = world.nowMs + forMs;
  let [longest, sinceMs, count] = [0, world.nowMs, cluster.acknowledged()];
  while (world.nowMs < endMs) {
    world.runFor(lookMs);
    if (cluster.acknowledged() > count) {
      count = cluster.acknowledged();
      sinceMs = world.nowMs;
    } else longest = Math.max(longest, world.nowMs - sinceMs);
  }
  return longest;
}

import { describe, expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { Cluster } from '../../cluster.ts';

const read = (consistency: 'linearizable' | 'leader' | 'stale'): Operation => ({ type: 'agents', consistency });

describe('reads of the cluster', () => {
  test('a read through any node shows earlier decisions', () => {
    const cluster = new Cluster('reads').begin();
    for (const node of cluster.world.nodes) {
      const deleted = cluster.ask(node, { type: 'kvPut', key: 'seen', value: new Uint8Array(1) });
      expect(deleted?.ok).toBe(true);
      const index = deleted?.ok ? (deleted.result as { index: number }).index : 0;
      for (const other of cluster.world.nodes) {
        const outcome = cluster.ask(other, read('linearizable'));
        expect(outcome).toMatchObject({ ok: true, asOf: { ageMs: 0 } });
        expect(outcome?.ok && (outcome.asOf?.index ?? 0)).toBeGreaterThanOrEqual(index);
      }
    }
    cluster.simulation.judge();
  });

  test('a disconnected leader never answers linearizable reads, and stale ones carry their age', () => {
    const cluster = new Cluster('reads cut off').begin();
    const { leader, world } = cluster;
    const others = world.nodes.filter((node) => node !== leader);
    world.partition([[leader], others]);
    // The leader does not know yet that it is disconnected. Its answers may be outdated, and must say so.
    expect(cluster.ask(leader, read('leader'))).toMatchObject({ ok: true });
    const asked = world.request(leader, read('linearizable'));
    world.runUntil(() => cluster.leader !== leader, 10_000, 'another leader');
    world.runUntil(() => asked.state !== 'waiting', 30_000, 'an answer');
    expect(asked.outcome).toMatchObject({ ok: false, error: { code: 'leaderUnknown' } });
    const stale = cluster.ask(leader, read('stale'));
    expect(stale?.ok && (stale.asOf?.ageMs ?? 0)).toBeGreaterThan(1_000);
    const fresh = cluster.ask(cluster.leader, read('linearizable'));
    expect(fresh).toMatchObject({ ok: true, asOf: { ageMs: 0 } });
    world.heal();
    world.runFor(5_000);
    cluster.simulation.judge();
  });
});

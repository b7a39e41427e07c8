import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/core/interface/operation.ts';
import { logVersion, logVersionFor } from '../../../../node/core/model/settings.ts';
import { Cluster } from '../../cluster.ts';

const row = { day: '2026-01-01', agentType: 'caller', requests: 1, inputTokens: 1, outputTokens: 1, usd: 0 };
const batchOf = (node: string, id: string): Operation => ({
  type: 'reportUsage',
  node,
  id,
  rows: [{ ...row, agent: id }],
});

test.each([
  { logVersionMax: logVersion, version: logVersionFor.usageOfFormerMembers, counted: 1 },
  { logVersionMax: logVersionFor.usageOfFormerMembers - 1, version: logVersionFor.flows, counted: 2 },
])(
  'with programs of log version $logVersionMax, a batch that a forgotten node repeats counts $counted times',
  ({ logVersionMax, version, counted }) => {
    const settings = { memberForgetMs: 1_000, logVersionMax };
    const cluster = new Cluster('usage', { nodes: 4, settings }, { agents: 1, clients: 0 }).begin();
    const { world, leader } = cluster;
    const { ledger } = cluster.simulation;
    const away = world.nodes.find((node) => node !== leader) ?? '';
    const versionNow = () => cluster.ask(leader, { type: 'status' });
    expect(cluster.ask(away, batchOf(away, 'repeated')).ok).toBe(true);
    world.partition([[away]]);
    world.runUntil(() => ledger.members.get(away)?.membership === 'dead', 60_000, 'its death');
    expect(cluster.ask(leader, batchOf(leader, 'before')).ok).toBe(true);
    expect(versionNow(), 'a downgrade is still possible').toMatchObject({
      result: { logVersion: logVersionFor.flows },
    });
    world.runUntil(() => !ledger.members.has(away), 60_000, 'that it is forgotten');
    expect(cluster.ask(leader, batchOf(leader, 'after')).ok).toBe(true);
    world.heal();
    world.runUntil(() => ledger.members.has(away), 60_000, 'its return');
    // The node repeats its batch until it has an answer. Its first tries may fail while it catches up.
    expect([1, 2, 3].some(() => cluster.ask(away, batchOf(away, 'repeated')).ok)).toBe(true);
    expect(versionNow()).toMatchObject({ result: { logVersion: version } });
    const usage = cluster.ask(leader, { type: 'usage', from: row.day, consistency: 'linearizable' });
    expect(usage).toMatchObject({ result: [{ agent: 'repeated', requests: counted }, {}, {}] });
  },
);

import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { Cluster } from '../../../sim/cluster.ts';

const row = { day: '2026-01-01', agentType: 'caller', requests: 1, inputTokens: 1, outputTokens: 1, usd: 0 };
const batchOf = (node: string, id: string): Operation => ({
  type: 'reportUsage',
  node,
  id,
  rows: [{ ...row, agent: id }],
});

test('a batch that a forgotten node repeats counts once', () => {
  const settings = { memberForgetMs: 1_000 };
  const cluster = new Cluster('usage', { nodes: 4, settings }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const { ledger } = cluster.simulation;
  const away = world.nodes.find((node) => node !== leader) ?? '';
  expect(cluster.ask(away, batchOf(away, 'repeated')).ok).toBe(true);
  world.partition([[away]]);
  world.runUntil(() => ledger.members.get(away)?.membership === 'dead', 60_000, 'its death');
  expect(cluster.ask(leader, batchOf(leader, 'before')).ok).toBe(true);
  world.runUntil(() => !ledger.members.has(away), 60_000, 'that it is forgotten');
  expect(cluster.ask(leader, batchOf(leader, 'after')).ok).toBe(true);
  world.heal();
  world.runUntil(() => ledger.members.has(away), 60_000, 'its return');
  // The node repeats its batch until it has an answer. Its first tries may fail while it catches up.
  expect([1, 2, 3].some(() => cluster.ask(away, batchOf(away, 'repeated')).ok)).toBe(true);
  const usage = cluster.ask(leader, { type: 'usage', from: row.day, consistency: 'linearizable' });
  expect(usage).toMatchObject({ result: [{ agent: 'repeated', requests: 1 }, {}, {}] });
});

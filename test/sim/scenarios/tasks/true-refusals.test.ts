import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import { defaultSettings } from '../../../../node/kernel/model/settings.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { Cluster, deployment } from '../../cluster.ts';

const agent = 'guest';
const task: Operation = { type: 'task', agent, task: 't', payload: toBytes('{"serial":1}'), ttlMs: 20_000 };
const onlyAt = (to: string) => ({ affinities: [{ kind: 'node' as const, to, weight: 100, required: true }] });

function begun() {
  const cluster = new Cluster('true refusals', { nodes: 5 }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const [entry = '', next = ''] = world.nodes.filter((node) => node !== leader);
  const seen = { hasRun: false };
  world.watch({ decided: (_node, step) => void (seen.hasRun ||= step.agent === agent && step.task === 't') });
  return { cluster, world, leader, entry, next, seen };
}

test('a task that ran through the leader is not refused after its answer was lost and its agent deleted', () => {
  const { cluster, world, leader, entry, seen } = begun();
  world.drop([[leader, entry]], 'the entry node hears neither of the agent nor the answer');
  cluster.ask(leader, deployment(agent, { holders: 1, constraints: onlyAt(leader) }));
  const asked = world.request(entry, task);
  world.runUntil(() => seen.hasRun, 1_000, 'the run');
  world.runFor(100);
  cluster.ask(leader, { type: 'delete', agent });
  world.heal();
  world.runUntil(() => asked.state !== 'waiting', 30_000, 'the answer');
  expect(asked.outcome).toMatchObject({ error: { code: 'outcomeUnknown' } });
});

test('a task for an unknown agent is refused after a former leader has sent it back', () => {
  const { cluster, world, leader, entry, next } = begun();
  world.drop(
    [leader, next].map((node) => [node, entry] as const),
    'the entry node misses the election',
  );
  cluster.ask(leader, { type: 'lead', node: next });
  world.runUntil(() => cluster.leader === next, defaultSettings.retryIntervalMs, 'the election');
  world.heal();
  expect(cluster.ask(entry, task)).toMatchObject({ error: { code: 'agentUnknown' } });
});

test('a task is not refused by a new leader while its first attempt may still reach the former one', () => {
  const { cluster, world, leader, entry, next, seen } = begun();
  world.network.cut([[entry, leader]], true);
  const asked = world.request(entry, task);
  cluster.ask(leader, { type: 'lead', node: next });
  world.runUntil(() => asked.state !== 'waiting', 10_000, 'the answer');
  cluster.ask(next, deployment(agent));
  world.heal();
  world.runUntil(() => seen.hasRun, 10_000, 'the run of the first try');
  expect(asked.outcome).toMatchObject({ error: { code: 'outcomeUnknown' } });
});

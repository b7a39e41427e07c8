import { expect, test } from 'vitest';
import { toBytes } from '../../../../node/core/primitives/text.ts';
import { Cluster, deployment } from '../../cluster.ts';

test('a node that learns late of a deletion gives a task to the agent that has the name now', () => {
  const cluster = new Cluster('reused name', {}, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const entry = world.nodes.find((node) => node !== leader) ?? '';
  const agent = 'team-1';
  // No node has the capability, so the first agent of that name never gets a host.
  const { type: _, name: __, count: ___, ...spec } = deployment(agent, { capabilities: ['missing'] });
  expect(cluster.ask(leader, { type: 'setGroup', ...spec, group: 'team', replicas: 1 }).ok).toBe(true);
  world.runFor(500);
  world.drop([[leader, entry]], 'the entry node falls behind the log');
  expect(cluster.ask(leader, { type: 'deleteGroup', group: 'team' }).ok).toBe(true);
  world.runFor(100);
  expect(cluster.ask(leader, deployment(agent)).ok).toBe(true);
  const payload = toBytes('{"serial":1}');
  const asked = world.request(entry, { type: 'task', agent, task: 'first', payload, ttlMs: 10_000 });
  world.runFor(100);
  world.heal();
  world.runUntil(() => asked.state !== 'waiting', 15_000, 'the answer');
  expect(asked.outcome).toEqual({ ok: true, result: expect.anything() });
});

import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView, StatusView } from '../../../../node/kernel/interface/views.ts';
import { Cluster, deployment } from '../../cluster.ts';

const quiet = { agents: 1, clients: 1, thinkMsMin: 500, thinkMsMax: 1_000 };

test('agents with reservations on a dead node do not delay others', () => {
  const settings = { startsPerNodeMax: 1 };
  const cluster = new Cluster('seats', { nodes: 3, agentsMax: 6, settings }, quiet).begin();
  const { world, leader } = cluster;
  const ask = (operation: Operation): unknown => {
    const outcome = cluster.ask(cluster.leader, operation);
    if (!outcome.ok) throw world.failure(outcome.error.message);
    return outcome.result;
  };
  const agents = (): AgentView[] => (ask({ type: 'status', consistency: 'leader' }) as StatusView).agents;
  const doomed = world.nodes.find((node) => node !== leader && !agents().some(({ host }) => host === node)) ?? '';
  const deploy = (name: string, count: number, weight: number) =>
    deployment(name, { count, constraints: { affinities: [{ kind: 'node', to: doomed, weight, required: true }] } });
  // One more than fit elsewhere.
  ask(deploy('fill', 13 - agents().length, -100));
  const asked = world.request(cluster.leader, deploy('tied', 5, 100));
  world.runUntil(() => world.instances().some(({ agent }) => agent.startsWith('tied')), 5_000, 'the first of them');
  world.crash(doomed);
  world.runUntil(() => asked.state !== 'waiting', 30_000, 'the answer');
  ask({ type: 'delete', agent: 'fill-1' });
  ask({ type: 'delete', agent: 'fill-2' });
  const isPlaced = (): boolean => agents().every(({ id, status }) => !id.startsWith('fill') || status === 'active');
  for (const endMs = world.nowMs + 20_000; !isPlaced(); world.runFor(200)) expect(world.nowMs).toBeLessThan(endMs);
  world.restart(doomed);
  cluster.finish();
});

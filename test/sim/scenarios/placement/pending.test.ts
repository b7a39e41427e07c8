import { expect, test } from 'vitest';
import type { AgentView, Operation } from '../../../../node/core/interface/operation.ts';
import { Cluster, deployment } from '../../cluster.ts';

const count = 8;

test('each agent that waits for a node costs one log entry, however often nodes and leaders change', () => {
  const cluster = new Cluster('pending').begin();
  const { world } = cluster;
  const ask = <T>(operation: Operation): T => {
    const outcome = cluster.ask(cluster.leader, operation);
    if (!outcome.ok) throw world.failure(outcome.error.message);
    return outcome.result as T;
  };
  const written = new Set<number>();
  world.watch({
    reported(_node, { index, kind }) {
      if (kind === 'agentPending') written.add(index);
    },
  });
  const waiting = (): AgentView[] =>
    ask<AgentView[]>({ type: 'agents', consistency: 'leader' }).filter(({ status }) => status === 'pending');

  // The agents may run on one node only, which is lost.
  const host = world.nodes.find((node) => node !== cluster.leader) ?? '';
  const affinities = [{ kind: 'node' as const, to: host, weight: 100, required: true }];
  ask(deployment('choosy', { count, constraints: { affinities } }));
  world.crash(host);
  world.runUntil(() => waiting().length === count, 30_000, 'all of them wait');
  world.runFor(2_000);
  expect(written.size).toBe(count);

  // The leader changes, and the responding nodes as well.
  const isNamed = (node: string): boolean =>
    waiting().every(({ decision }) => decision?.rejected.some((rejected) => rejected.node === node) === true);
  for (let time = 0; time < 4; time += 1) {
    const lost =
      time % 2 === 0 ? cluster.leader : (world.nodes.find((node) => ![host, cluster.leader].includes(node)) ?? '');
    expect(isNamed(lost)).toBe(true);
    world.crash(lost);
    world.runUntil(() => cluster.leader !== lost, 20_000, 'another leads');
    world.runUntil(() => !isNamed(lost), 20_000, 'the lost node is not named any more');
    world.restart(lost);
    world.runUntil(() => isNamed(lost), 20_000, 'it is named again');
  }
  expect(written.size).toBe(count);
  world.restart(host);
  cluster.finish();
});

test('the log says again that an agent waits if its host returns, gets other holders and is then lost', () => {
  const cluster = new Cluster('waits again', { nodes: 4 }, { agents: 1, clients: 0 }).begin();
  const { world, leader, simulation } = cluster;
  const written = new Set<number>();
  world.watch({ reported: (_node, { index, kind }) => void (kind === 'agentPending' && written.add(index)) });
  const active = () => simulation.ledger.agents.get('choosy')?.active;
  const host = world.nodes.find((node) => node !== leader) ?? '';
  const affinities = [{ kind: 'node' as const, to: host, weight: 100, required: true }];
  expect(cluster.ask(leader, deployment('choosy', { constraints: { affinities } })).ok).toBe(true);

  // The other nodes still hear the host, so it is not declared dead and keeps its placement.
  world.cut(host, leader);
  world.runUntil(() => written.size === 1, 30_000, 'that the agent waits');
  world.heal();
  const holder = active()?.holders.find((node) => node !== host && node !== leader) ?? '';
  expect(cluster.ask(leader, { type: 'drain', node: holder }).ok).toBe(true);
  world.runUntil(() => active()?.holders.includes(holder) === false, 30_000, 'other holders');
  expect(written.size).toBe(1);

  world.crash(host);
  world.runUntil(() => written.size === 2, 30_000, 'that the agent waits again');
});

test('an agent whose host answers again is not said to wait, until that host is lost', () => {
  const cluster = new Cluster('answers again', { nodes: 4 }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const written = new Set<number>();
  world.watch({ reported: (_node, { index, kind }) => void (kind === 'agentPending' && written.add(index)) });
  const host = world.nodes.find((node) => node !== leader) ?? '';
  const affinities = [{ kind: 'node' as const, to: host, weight: 100, required: true }];
  expect(cluster.ask(leader, deployment('choosy', { constraints: { affinities } })).ok).toBe(true);
  const viewOn = (node: string): AgentView | undefined =>
    (cluster.ask(node, { type: 'agents' }) as { result: AgentView[] }).result.find(({ id }) => id === 'choosy');
  world.cut(host, leader);
  world.runUntil(() => written.size === 1, 30_000, 'that the agent waits');
  expect(viewOn(leader)?.reason).toContain('does not answer');
  for (const node of world.nodes) if (node !== host) expect(viewOn(node)?.reason, node).toContain('not answer');
  world.heal();
  world.runFor(3_000);
  for (const node of world.nodes) {
    expect.soft(viewOn(node), node).toMatchObject({
      status: 'active',
      reason: `it stayed on ${host} when that node did not answer the leader, since no other node could take it`,
      decision: { node: host, rejected: [] },
    });
  }
  expect(written.size).toBe(1);

  world.crash(host);
  world.runUntil(() => written.size === 2, 30_000, 'that the agent waits again');
  world.runFor(2_000);
  expect(written.size).toBe(2);
});

import { expect, test } from 'vitest';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../../node/kernel/interface/views.ts';
import { toBytes } from '../../../../node/lib/text.ts';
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

test('the log says again that an agent waits if its host returns, gets other replicas and is then lost', () => {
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
  const replica = active()?.holders.find((node) => node !== host && node !== leader) ?? '';
  expect(cluster.ask(leader, { type: 'drain', node: replica }).ok).toBe(true);
  world.runUntil(() => active()?.holders.includes(replica) === false, 30_000, 'other holders');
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
  const says = (node: string): boolean => node === host || viewOn(node)?.reason?.includes('not answer') === true;
  world.runUntil(() => world.nodes.every(says), 1_000, 'that the followers say so too');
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

const taskFor = (agent: string, ttlMs: number): Operation => ({
  type: 'task',
  agent,
  task: 't',
  payload: toBytes('1'),
  ttlMs,
});

test.for([
  { what: 'more agents than fit', changes: { count: 8 }, why: /^no node can take it: n1 has reached/ },
  { what: 'more agents than the leader decides about in time', changes: { count: 1_000 }, why: /^no node can take it/ },
  { what: 'agents that are placed together', changes: { count: 8, together: true }, why: /all agents that are placed/ },
])('a deployment of $what says why they wait, and their tasks are refused with that reason', ({ changes, why }) => {
  const cluster = new Cluster('full', { nodes: 3, agentsMax: 2 }, { agents: 1, clients: 0 }).begin();
  const follower = cluster.world.nodes.find((node) => node !== cluster.leader) ?? '';
  const { result } = cluster.ask(follower, deployment('many', changes)) as { result: { agents: AgentView[] } };
  const waiting = result.agents.filter(({ status }) => status === 'pending');
  expect.soft([...new Set(waiting.map(({ reason }) => reason))]).toEqual([expect.stringMatching(why)]);
  // `Cluster.ask` fails after 30 s, long before this task's deadline.
  const outcome = cluster.ask(follower, taskFor(waiting.at(-1)?.id ?? '', 120_000));
  expect(outcome).toMatchObject({ error: { code: 'agentPending' } });
  expect(!outcome.ok && outcome.error.message.replace(/^.*? has no node: /, '')).toMatch(why);
});

test('a task that waits in vain for the only suitable node of its agent is known to have had no effect', () => {
  const cluster = new Cluster('stranded', { nodes: 4 }, { agents: 1, clients: 0 }).begin();
  const { world, leader } = cluster;
  const [host = '', entry = ''] = world.nodes.filter((node) => node !== leader);
  const affinities = [{ kind: 'node' as const, to: host, weight: 100, required: true }];
  cluster.ask(leader, deployment('choosy', { constraints: { affinities } }));
  world.crash(host);
  const view = () => (cluster.ask(entry, { type: 'agent', agent: 'choosy' }) as { result: AgentView }).result;
  world.runUntil(() => view().status === 'pending', 30_000, 'that the agent waits');
  expect(cluster.ask(entry, taskFor('choosy', 5_000))).toMatchObject({
    error: { code: 'agentNotReady', message: expect.stringMatching(/it has no node: .*Nothing was changed/) },
  });
});

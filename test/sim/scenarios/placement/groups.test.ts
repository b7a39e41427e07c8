import { describe, expect, test } from 'vitest';
import type { GroupView } from '../../../../node/agents/model/agent-spec.ts';
import type { Plan } from '../../../../node/agents/model/plan.ts';
import type { Operation } from '../../../../node/kernel/interface/operation.ts';
import type { StatusView } from '../../../../node/kernel/interface/views.ts';
import { awaitSettled } from '../../../../sim/invariants/settled.ts';
import type { Asked } from '../../../../sim/world/world.ts';
import { Cluster, deployment, settleWithinMs } from '../../cluster.ts';

const declared: Operation = {
  type: 'setGroup',
  group: 'web',
  agentType: 'counter',
  replicas: 3,
  strategy: 'least_loaded',
  capabilities: [],
  holders: 3,
};

/** Repeats a request to any running node, like a patient operator. */
function insist(cluster: Cluster, operation: Operation): GroupView {
  const { world } = cluster;
  for (let attempts = 0; attempts < 50; attempts++) {
    const [entryNode = ''] = world.running;
    const outcome = cluster.ask(entryNode, operation);
    if (outcome.ok && operation.type === 'group') return outcome.result as GroupView;
    if (outcome.ok) return (outcome.result as { group: GroupView }).group;
    world.runFor(200);
  }
  throw world.failure(`${operation.type} is never done`);
}

/** The cluster settles with this number of agents in the group, beside those of the clients. */
function expectAgents(cluster: Cluster, count: number): void {
  const { world } = cluster;
  const agents = (): string[] => insist(cluster, { type: 'group', group: 'web', consistency: 'leader' }).agents;
  const endMs = world.nowMs + settleWithinMs;
  while (agents().length !== count) {
    if (world.nowMs > endMs) throw world.failure(`the group has ${agents().join(', ')}, and not ${count} agents`);
    world.runFor(200);
  }
  awaitSettled(world, [...cluster.agents, ...agents()], settleWithinMs);
}

/** Three nodes without clients, for tests that only look at the decisions of the log. */
const smallCluster = (seed: string): Cluster => new Cluster(seed, { nodes: 3 }, { agents: 1, clients: 0 });

function agentsOf(cluster: Cluster): StatusView['agents'] {
  const outcome = cluster.ask(cluster.leader, { type: 'status', consistency: 'leader' });
  return outcome.ok ? (outcome.result as StatusView).agents.filter(({ id }) => id.startsWith('web-')) : [];
}

describe('a group', () => {
  test('new agents get the partition policy of the second of two declarations in a row', () => {
    const cluster = smallCluster('policy').begin();
    const { world, leader, simulation } = cluster;
    world.request(leader, { ...declared, partition: 'autonomous' } as Operation);
    world.runFor(0.5);
    expect(cluster.ask(leader, declared).ok).toBe(true);
    world.runUntil(() => simulation.ledger.agents.has('web-3'), 5_000, 'the creation of the agents');
    expect(agentsOf(cluster).map(({ partition }) => partition)).toEqual(['fenced', 'fenced', 'fenced']);
  });

  test('a group that is scaled down and at once up again keeps its oldest agents', () => {
    const cluster = smallCluster('down and up').begin();
    const { world, leader, simulation } = cluster;
    const { agents, deletions } = simulation.ledger;
    insist(cluster, declared);
    world.runUntil(() => agents.has('web-3'), 5_000, 'the creation of the agents');
    world.request(leader, { type: 'scaleGroup', group: 'web', replicas: 1 });
    world.runFor(0.5);
    world.request(leader, { type: 'scaleGroup', group: 'web', replicas: 2 });
    world.runUntil(() => deletions.size > 0, 5_000, 'a deletion');
    expect([...deletions.keys()]).toEqual(['web-3']);
  });

  test.each([
    { required: 'new', target: 'n3' },
    { required: 'nowhere', target: 'n2' },
  ])('a drain moves outdated agents by the new requirements if a node meets them: %o', ({ required, target }) => {
    const cluster = smallCluster('drain');
    const { world, simulation } = cluster;
    for (const [node, capability] of Object.entries({ n1: 'old', n2: 'old', n3: 'new' }))
      world.host(node).profile.capabilities.push(capability);
    const { leader } = cluster.begin();
    insist(cluster, { ...declared, replicas: 6, capabilities: ['old'] } as Operation);
    const hosts = () => [1, 2, 3, 4, 5, 6].map((n) => simulation.ledger.agents.get(`web-${n}`)?.active?.host);
    world.runUntil(() => !hosts().includes(undefined), 5_000, 'that the agents run');
    world.request(leader, { ...declared, replicas: 6, capabilities: [required] } as Operation);
    cluster.ask(leader, { type: 'drain', node: 'n1' });
    world.runUntil(() => !hosts().includes('n1'), 10_000, 'that the agents have left');
    const moves = (world.reports.get(leader) ?? []).filter(
      ({ kind, text, details }) => kind === 'migrationBegun' && text.startsWith('web-') && details['host'] === 'n1',
    );
    expect(moves.map(({ details }) => details['target'])).toEqual([target, target]);
  });

  test.each([
    { required: 'new', planned: ['n3', 'n3'] },
    { required: 'nowhere', planned: ['n2', 'n2'] },
  ])('the plan of a drain and its moves go by the new requirements if a node meets them: %o', (example) => {
    const cluster = smallCluster('drain');
    const { world, simulation } = cluster;
    for (const [node, capability] of Object.entries({ n1: 'old', n2: 'old', n3: 'new' }))
      world.host(node).profile.capabilities.push(capability);
    const { leader } = cluster.begin();
    insist(cluster, { ...declared, replicas: 6, capabilities: ['old'] } as Operation);
    const hosts = () => [1, 2, 3, 4, 5, 6].map((n) => simulation.ledger.agents.get(`web-${n}`)?.active?.host);
    world.runUntil(() => !hosts().includes(undefined), 5_000, 'that the agents run');
    // While the rival is on n3 the group finds no node, and then it pauses before it looks again.
    cluster.ask(leader, deployment('rival', { capabilities: ['new'] }));
    const constraints = { affinities: [{ kind: 'agent', to: 'rival', weight: -100, required: true }] };
    insist(cluster, { ...declared, replicas: 6, capabilities: [example.required], constraints } as Operation);
    world.runFor(300);
    cluster.ask(leader, { type: 'delete', agent: 'rival' });
    const made = cluster.ask(leader, { type: 'plan', consistency: 'leader', asked: { kind: 'drain', node: 'n1' } });
    const { version, moves } = (made as { result: Plan }).result;
    expect(moves.filter(({ agent }) => agent.startsWith('web-')).map(({ to }) => to)).toEqual(example.planned);
    const applied = { version, drain: 'n1', moves: moves.map(({ agent, to }) => ({ agent, to })) };
    expect(cluster.ask(leader, { type: 'applyPlan', ...applied }).ok).toBe(true);
    world.runUntil(() => !hosts().includes('n1'), 10_000, 'that the agents have left');
    const begun = (world.reports.get(leader) ?? []).filter(
      ({ kind, text, details }) => kind === 'migrationBegun' && text.startsWith('web-') && details['host'] === 'n1',
    );
    expect(begun.map(({ details }) => [details['target'], details['reason']])).toEqual(
      example.planned.map((to) => [to, 'its host is drained, as planned']),
    );
  });

  test('a group reaches its size although it is scaled while nodes die and are disconnected', () => {
    const cluster = new Cluster('groups').begin();
    const { world } = cluster;
    const random = world.random.fork('scaling');
    const asked: Asked[] = [];
    insist(cluster, declared);
    for (let round = 0; round < 6; round++) {
      const struck = round % 2 === 0 ? cluster.leader : random.pick(world.nodes);
      if (random.chance(0.5)) world.crash(struck);
      else world.partition([[struck]]);
      const scale: Operation = { type: 'scaleGroup', group: 'web', replicas: random.below(7) };
      asked.push(world.request(random.pick(world.running), scale));
      // Also while the leader is correcting the number.
      world.runFor(random.pick([30, 300, 2_500]));
      world.heal();
      for (const node of world.nodes) if (world.host(node).state === 'off') world.restart(node);
      world.runFor(random.pick([30, 1_000]));
    }
    world.runUntil(() => asked.every(({ state }) => state !== 'waiting'), 30_000, 'what became of every command');
    insist(cluster, { type: 'scaleGroup', group: 'web', replicas: 2 });
    expectAgents(cluster, 2);
    const [agent = ''] = insist(cluster, { type: 'group', group: 'web', consistency: 'leader' }).agents;
    expect(cluster.ask(cluster.leader, { type: 'delete', agent }).ok).toBe(true);
    expectAgents(cluster, 2);
    insist(cluster, { type: 'deleteGroup', group: 'web' });
    cluster.finish();
  });

  test.each<{ change: Operation; event: string }>([
    { change: { type: 'deleteGroup', group: 'web' }, event: 'agentGone' },
    { change: declared, event: 'agentAdopted' },
  ])('$change.type takes effect at once after requirements that no node meets', ({ change, event }) => {
    const cluster = smallCluster('typo').begin();
    const { world, leader } = cluster;
    insist(cluster, declared);
    expectAgents(cluster, 3);
    insist(cluster, { ...declared, capabilities: ['nowhere'] } as Operation);
    world.runFor(35_000);
    cluster.ask(leader, change);
    world.runFor(1_000);
    expect(world.reports.get(leader)?.filter(({ kind }) => kind === event)).toHaveLength(3);
  });

  test('the agents move at once to the first node that meets their new requirements', () => {
    const cluster = smallCluster('late node').begin();
    const { world, leader } = cluster;
    const node = world.nodes.find((one) => one !== leader) ?? '';
    insist(cluster, declared);
    expectAgents(cluster, 3);
    cluster.ask(leader, { type: 'drain', node });
    world.runFor(3_000);
    const affinities = [{ kind: 'node', to: node, weight: 100, required: true }];
    insist(cluster, { ...declared, constraints: { affinities } } as Operation);
    world.runFor(35_000);
    cluster.ask(leader, { type: 'undrain', node });
    const isThere = (): boolean => world.instances().some((one) => one.node === node && one.agent.startsWith('web'));
    world.runUntil(isThere, 3_000, 'the first move');
  });

  test('the agents move soon after a deletion has freed capacity for their new requirements', () => {
    const cluster = smallCluster('freed').begin();
    const { world, leader } = cluster;
    const node = world.nodes.find((one) => one !== leader) ?? '';
    const there = { kind: 'node', to: node, weight: 100, required: true } as const;
    cluster.ask(leader, deployment('rival', { constraints: { affinities: [there] } }));
    insist(cluster, declared);
    world.runFor(2_000);
    const affinities = [there, { kind: 'agent', to: 'rival', weight: -100, required: true }];
    insist(cluster, { ...declared, constraints: { affinities } } as Operation);
    world.runFor(35_000);
    const hasBegun = (): boolean => world.reports.get(leader)?.some(({ kind }) => kind === 'migrationBegun') === true;
    expect(hasBegun()).toBe(false);
    cluster.ask(leader, { type: 'delete', agent: 'rival' });
    expect(world.runUntil(hasBegun, 60_000, 'the first move')).toBeLessThan(2_000);
  });

  test('the agents of a group get the declared number of replicas', () => {
    const cluster = new Cluster('holders', { nodes: 5 }).begin();
    insist(cluster, declared);
    expectAgents(cluster, 3);
    const holders = (): number[] =>
      insist(cluster, { type: 'group', group: 'web', consistency: 'leader' }).agents.map(
        (agent) => cluster.simulation.ledger.agents.get(agent)?.placement?.holders.length ?? 0,
      );
    expect(holders()).toEqual([3, 3, 3]);
    insist(cluster, { ...declared, holders: 1 } as Operation);
    cluster.world.runFor(5_000);
    expect(holders()).toEqual([1, 1, 1]);
    insist(cluster, { type: 'deleteGroup', group: 'web' });
    cluster.finish();
  });

  test('an agent whose move times out delays the other agents of its group only once', () => {
    const cluster = new Cluster(
      'late',
      { nodes: 3, settings: { migrationTimeoutMs: 5_000 } },
      { agents: 1, clients: 0 },
    );
    cluster.loseEvents((event) => event.type === 'agentPrepared' && event.agent === 'web-1');
    const { world } = cluster.begin();
    const on = (to: string) => {
      const affinities = [{ kind: 'node', to, weight: 100, required: true }];
      return { ...declared, replicas: 30, constraints: { affinities } } as Operation;
    };
    insist(cluster, on('n2'));
    expectAgents(cluster, 30);
    world.network.slow('n2', 'n3', 30);
    insist(cluster, on('n3'));
    const isDone = (): boolean =>
      world.instances().filter(({ node, agent }) => node === 'n2' && agent.startsWith('web')).length === 1;
    expect(world.runUntil(isDone, 200_000, 'the moves of the others')).toBeLessThan(35_000);
  });

  test('the agents of a group move with their states to the site that it requires now', () => {
    const cluster = new Cluster('sites', { nodes: 6, sites: 2 }).begin();
    const { world } = cluster;
    const at = (site: string): Operation => {
      const affinities = [{ kind: 'site', to: site, weight: 100, required: true }];
      return { ...declared, constraints: { affinities } } as Operation;
    };
    const view = (): GroupView => insist(cluster, { type: 'group', group: 'web', consistency: 'leader' });
    const sites = (): string[] => view().agents.map((agent) => world.host(cluster.hostOf(agent)).profile.site);
    insist(cluster, at('site-1'));
    expectAgents(cluster, 3);
    expect(sites()).toEqual(['site-1', 'site-1', 'site-1']);
    insist(cluster, at('site-2'));
    const endMs = world.nowMs + settleWithinMs;
    while (view().outdated > 0) {
      if (world.nowMs > endMs) throw world.failure('not all agents have what their group needs');
      world.runFor(200);
    }
    expectAgents(cluster, 3);
    expect(sites()).toEqual(['site-2', 'site-2', 'site-2']);
    insist(cluster, { type: 'deleteGroup', group: 'web' });
    cluster.finish();
  });

  test('a group that is placed together does not wait for the pause of a deleted group of its name', () => {
    const cluster = new Cluster('together', { agentsMax: 2, nodes: 3 }, { agents: 1, clients: 0 }).begin();
    const { world, simulation } = cluster;
    const agents = () => [...simulation.ledger.agents].filter(([id]) => id.startsWith('web-'));
    const declare = (replicas: number) => insist(cluster, { ...declared, replicas, together: true } as Operation);
    declare(6);
    // The pause between two searches grows to its maximum.
    world.runFor(9_000);
    insist(cluster, { type: 'deleteGroup', group: 'web' });
    world.runUntil(() => agents().length === 0, 5_000, 'the deletion');
    declare(2);
    const tookMs = world.runUntil(() => agents().filter(([, { active }]) => active).length === 2, 10_000, 'the start');
    expect(tookMs).toBeLessThan(500);
  });

  test('a group that is placed together waits until there is capacity for all of it, also under another leader', () => {
    const cluster = new Cluster('together', { agentsMax: 2, nodes: 3 }, { agents: 1 }).begin();
    const { world } = cluster;
    insist(cluster, { ...declared, replicas: 6, holders: 1, together: true } as Operation);
    world.runFor(5_000);
    const hosts = (): number => world.instances().filter(({ agent }) => agent.startsWith('web-')).length;
    expect(hosts()).toBe(0);
    insist(cluster, { type: 'scaleGroup', group: 'web', replicas: 5 });
    expectAgents(cluster, 5);
    insist(cluster, { type: 'deleteGroup', group: 'web' });
    cluster.finish();
  });
});

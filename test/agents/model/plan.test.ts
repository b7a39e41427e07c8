import { isDeepStrictEqual } from 'node:util';
import { describe, expect, test } from 'vitest';
import { moveCostsOf } from '../../../node/agents/controllers/rebalancer.ts';
import { type Plan, type PlanAsked, plannedMax } from '../../../node/agents/model/plan.ts';
import { plannerInputOf, profileSeen } from '../../../node/agents/placement/placer.ts';
import { makePlan, type PlanInputs } from '../../../node/agents/placement/plan-maker.ts';
import type { LoadBoard } from '../../../node/kernel/membership/load-board.ts';
import type { ConclaveError } from '../../../node/kernel/model/errors.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';
import { createAgent } from '../../kernel/create-agent.ts';

const loads = { of: () => undefined, ageMs: () => Number.POSITIVE_INFINITY } as unknown as LoadBoard;
const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };
const idle = { agentType: 't', strategy: 'least_loaded', capabilities: [], holders: 3 };

/** A log of nodes that alternate between the sites `a` and `b`, each for `agentsMax` agents. */
class Log {
  readonly state = new ClusterState(modules);

  constructor(nodes: number, agentsMax = 10) {
    for (let n = 1; n <= nodes; n++) {
      const site = n % 2 === 1 ? 'a' : 'b';
      const profile = { name: `node-${n}`, addresses: [], site, capabilities: [], admin: '', agentsMax };
      this.apply({ kind: 'memberJoin', node: `n${n}`, boot: 1, start: `${n}`, profile });
    }
  }

  apply(draft: Draft) {
    this.state.index += 1;
    return apply(this.state, { ...draft, atMs: 0 }, this.state.index);
  }

  create(name: string, plan?: number, more: { priority?: number; preempts?: boolean } = {}) {
    return this.apply(createAgent(name, { holders: 3, plan, ...more }));
  }

  /** An agent that runs on the first of its replicas. */
  run(agent: string, ...holders: string[]): this {
    const [host = ''] = holders;
    this.create(agent);
    const after = this.state.agents.get(agent)?.placement?.epoch ?? 0;
    this.apply({ kind: 'agentPlace', agent, after, host, boot: 1, holders, reason: '', decision });
    this.apply({ kind: 'agentActive', agent, epoch: this.state.index });
    return this;
  }

  drain(node: string, plan?: { version: number; moves: { agent: string; to: string }[] }) {
    return this.apply({ kind: 'drainBegin', node, boot: undefined, deadlineMs: undefined, plan });
  }

  /** The plan; the log stays unchanged. */
  plan(asked: PlanAsked, more: Partial<PlanInputs> = {}) {
    const planner = plannerInputOf(this.state, loads);
    for (const member of this.state.alive())
      if (more.isAvoided?.(member.node)) planner.setNode(profileSeen(member, loads, false, true));
    const seen = (): unknown => [
      encodeState(this.state),
      planner.candidates().map(({ agentIds, byType, draining, silent, ...node }) => ({
        node: node.node,
        agents: node.agents,
        draining,
        silent,
        degraded: node.degraded,
        byType: [...(byType ?? [])],
        agentIds: [...(agentIds ?? [])].sort(),
      })),
    ];
    const before = seen();
    const never = (): boolean => false;
    const grounds = {
      state: this.state,
      loads,
      planner,
      remote: { decide: () => undefined },
      voters: ['n1', 'n2', 'n3'],
      isSilent: never,
      isAvoided: never,
      isLastResort: never,
    };
    let made: Plan | ConclaveError;
    try {
      const moveCosts = () => moveCostsOf(this.state, { ageMs: () => 0 }, { isHeldBack: () => false }, 0);
      made = makePlan({ ...grounds, moveCosts, bytesOf: () => 100, ...more }, asked);
    } catch (error) {
      made = error as ConclaveError;
    }
    if (!isDeepStrictEqual(seen(), before)) throw new Error('the plan changed something');
    if (made instanceof Error) throw made;
    return made;
  }
}

const matching = ({ reason, ...more }: { reason: RegExp }) => ({ ...more, reason: expect.stringMatching(reason) });

const where = ({ moves }: { moves: { agent: string; to: string }[] }) =>
  Object.fromEntries(moves.map(({ agent, to }) => [agent, to]));

describe('a plan changes nothing', () => {
  test('a planned deployment uses the emptiest nodes, and lists what does not fit with the reason', () => {
    const log = new Log(2, 2).run('t-1', 'n1', 'n2');
    const plan = log.plan({ kind: 'deploy', deploy: { ...idle, count: 4 } });
    expect(plan).toMatchObject({ version: log.state.index, cut: undefined, copies: { states: 0 }, voters: undefined });
    expect(where(plan)).toEqual({ 't-2': 'n2', 't-3': 'n1', 't-4': 'n2' });
    const reason =
      'no node can take it: node-1 has reached its limit of agents (2), but fits with room for 1 more agent; node-2 has reached its limit of agents (2)';
    expect(plan.unplaced).toEqual([{ agent: 't-5', from: undefined, reason }]);
    expect(plan.nodes[0]).toEqual({
      node: 'n1',
      name: 'node-1',
      before: { agents: 1, full: 50 },
      after: { agents: 2, full: 100 },
    });
  });

  test('a planned deployment is refused if the leader would refuse it', () => {
    const log = new Log(2).run('a', 'n1', 'n2');
    const deploy = (changes: object) => () => log.plan({ kind: 'deploy', deploy: { ...idle, count: 1, ...changes } });
    expect(deploy({ agentType: 'other' })).toThrow(/no agent type/);
    expect(deploy({ name: 'a' })).toThrow(/already an agent/);
    expect(deploy({ strategy: 'best' })).toThrow(/strategy/);
  });

  test("a planned drain moves the node's agents, and copies their states and those that the node holds for others", () => {
    const log = new Log(4).run('a', 'n1', 'n2', 'n3').run('b', 'n1', 'n2', 'n3').run('c', 'n2', 'n1', 'n3');
    const plan = log.plan({ kind: 'drain', node: 'n1' }, { bytesOf: ({ id }) => (id === 'c' ? undefined : 100) });
    expect(where(plan)).toEqual({ a: 'n3', b: 'n4' });
    expect(plan.moves[0]).toMatchObject({ from: 'n1', reason: 'its host node-1 is drained', bytes: 100 });
    expect(plan.copies).toEqual({ states: 3, bytes: 200, unknown: 1 });
    expect(plan.nodes[0]).toMatchObject({ before: { agents: 2 }, after: { agents: 0 } });
  });

  test('an agent that no other node can take stays on the node of a planned drain', () => {
    const log = new Log(2, 1).run('a', 'n1', 'n2').run('b', 'n2', 'n1');
    const { moves, unplaced, nodes } = log.plan({ kind: 'drain', node: 'n1' });
    expect(moves).toEqual([]);
    expect(unplaced).toMatchObject([{ agent: 'a', from: 'n1', reason: expect.stringMatching(/node-1 is draining/) }]);
    expect(nodes[0]?.after).toMatchObject({ agents: 1 });
  });

  test('a plan places an agent that is moving at its target', () => {
    const log = new Log(3).run('a', 'n1', 'n2');
    const after = log.state.agents.get('a')?.placement?.epoch ?? 0;
    log.apply({ kind: 'migrationBegin', agent: 'a', after, target: 'n3', boot: 1, reason: '' });
    expect(where(log.plan({ kind: 'drain', node: 'n1' }))).toEqual({ a: 'n3' });
  });

  test('an agent that is moving for its group keeps the new requirements on its target', () => {
    const log = new Log(2);
    const group = { kind: 'groupSet', group: 'web', source: 's', ...idle, replicas: 1 } as const;
    const since = (): number => log.state.groups.get('web')?.since ?? 0;
    const constraints = { ports: [9_000] };
    log.apply(group);
    log.apply(createAgent('web', { name: undefined, group: { name: 'web', since: since() } }));
    log.apply(createAgent('a', { constraints }));
    log
      .run('web-1', 'n1')
      .run('a', 'n1')
      .apply({ ...group, constraints });
    const after = log.state.agents.get('web-1')?.placement?.epoch ?? 0;
    log.apply({ kind: 'migrationBegin', agent: 'web-1', after, target: 'n2', boot: 1, reason: '', group: since() });
    const plan = log.plan({ kind: 'drain', node: 'n1' });
    expect(where(plan)).toEqual({ 'web-1': 'n2' });
    expect(plan.unplaced).toMatchObject([{ agent: 'a', reason: expect.stringContaining('9000') }]);
  });

  test('after the planned loss of a node its agents are placed anew if enough of their replicas are left', () => {
    const log = new Log(5).run('a', 'n1', 'n2', 'n4').run('b', 'n1', 'n3', 'n5').run('c', 'n2', 'n4');
    const one = log.plan({ kind: 'lose', nodes: ['n1'], sites: [] });
    expect(where(one)).toEqual({ a: 'n3', b: 'n4' });
    expect(one).toMatchObject({ unplaced: [], voters: { lost: ['n1'], left: 2, needed: 2 }, copies: { states: 2 } });
    expect(one.nodes[0]?.after).toBeUndefined();
    const two = log.plan({ kind: 'lose', nodes: ['n1', 'n4'], sites: [] });
    expect(where(two)).toEqual({ b: 'n3' });
    expect(two.unplaced.map(({ agent }) => agent)).toEqual(['a']);
    expect(two.unplaced[0]?.reason).toMatch(/1 of 3 are left/);
    const both = log.plan({ kind: 'lose', nodes: ['n2', 'n4'], sites: [] });
    expect(both.unplaced.find(({ agent }) => agent === 'c')?.reason).toMatch(/0 of 2 are left/);
  });

  test('a plan shows which agents are preempted, and what becomes of them', () => {
    const log = new Log(3, 2);
    log.create('vip', undefined, { priority: 9, preempts: true });
    log.create('low', undefined, { priority: 1 });
    log
      .run('vip', 'n1', 'n2', 'n3')
      .run('mid', 'n2', 'n3')
      .run('low', 'n2', 'n3')
      .run('x', 'n3', 'n2')
      .run('y', 'n3', 'n2');
    const lost = log.plan({ kind: 'lose', nodes: ['n1'], sites: [] });
    expect(lost.moves).toMatchObject(
      [{ agent: 'vip', to: 'n2', reason: /is lost; low would be preempted/ }].map(matching),
    );
    expect(lost.unplaced).toMatchObject(
      [{ agent: 'low', from: 'n2', reason: /^is preempted by vip, and no node/ }].map(matching),
    );
    expect(lost.nodes[1]?.after).toMatchObject({ agents: 2 });

    // A drain moves such agents as well, if another node has capacity.
    log.apply({ kind: 'agentDelete', agent: 'x' });
    const drained = log.plan({ kind: 'drain', node: 'n1' });
    expect([where(drained), drained.unplaced]).toEqual([{ vip: 'n3' }, []]);
    log.run('z', 'n3', 'n2');
    expect(log.plan({ kind: 'drain', node: 'n1' })).toMatchObject({
      moves: [{ agent: 'vip' }],
      unplaced: [{ agent: 'low' }],
    });

    const deploy = { ...idle, name: 'new', count: 3, priority: 7, preempts: true };
    const { moves, unplaced } = log.plan({ kind: 'deploy', deploy });
    expect(moves.map(({ agent }) => agent)).toEqual(['new-1', 'new-2', 'new-3']);
    expect(unplaced.map(({ agent }) => agent).sort()).toEqual(['low', 'mid']);
  });

  test('a plan places nothing anew without a majority of the voters', () => {
    const log = new Log(5).run('a', 'n1', 'n2', 'n4');
    const plan = log.plan({ kind: 'lose', nodes: [], sites: ['a'] });
    expect(plan).toMatchObject({ moves: [], voters: { lost: ['n1', 'n3'], left: 1, needed: 2 } });
    expect(plan.unplaced).toMatchObject([{ agent: 'a', reason: expect.stringMatching(/no majority of the voters/) }]);
    expect(() => log.plan({ kind: 'lose', nodes: [], sites: ['c'] })).toThrow(/site "c"/);
    expect(() => log.plan({ kind: 'lose', nodes: ['n9'], sites: [] })).toThrow(/no node "n9"/);
  });

  test('a planned rebalance evens out the nodes, and leaves unsettled agents alone', () => {
    const log = new Log(2);
    for (const name of ['a', 'b', 'c', 'd']) log.run(name, 'n1', 'n2');
    const { moves, copies, nodes } = log.plan({ kind: 'rebalance' });
    expect(moves.map(({ from, to }) => [from, to])).toEqual([
      ['n1', 'n2'],
      ['n1', 'n2'],
    ]);
    expect(copies.states).toBe(0);
    expect(nodes.map(({ after }) => after?.agents)).toEqual([2, 2]);
    for (const { id, placement } of log.state.agents.values()) {
      const after = placement?.epoch ?? 0;
      log.apply({ kind: 'agentPlace', agent: id, after, host: 'n1', boot: 1, holders: ['n1'], reason: '', decision });
    }
    expect(log.plan({ kind: 'rebalance' })).toMatchObject({
      moves: [],
      stays: expect.stringMatching(/4 cannot move/),
    });
  });

  test('a plan decides about a limited number of agents, and counts the others', () => {
    const log = new Log(2, 2 * plannedMax);
    for (let n = 0; n < plannedMax + 3; n++) log.run(`a${n}`, 'n1');
    const { moves, cut } = log.plan({ kind: 'drain', node: 'n1' });
    expect(moves).toHaveLength(plannedMax);
    expect(cut).toMatch(/^3 more agents/);
  });
});

describe('the log applies a plan', () => {
  const outdated = { ok: false, error: { code: 'planOutdated' } };
  const move = [{ agent: 'a', to: 'n3' }];

  test.each<[string, (log: Log) => unknown]>([
    ['another agent', (log) => log.create('b')],
    ['another node', (log) => log.apply({ kind: 'memberDead', node: 'n2', boot: 1, accusers: [] })],
    ['a drain', (log) => log.drain('n2')],
  ])('a plan is refused after %s', (_what, act) => {
    const log = new Log(3).run('a', 'n1', 'n2');
    const version = log.state.index;
    act(log);
    const index = log.state.index;
    expect(log.apply({ kind: 'planApply', version, moves: move })).toMatchObject(outdated);
    expect(log.drain('n1', { version, moves: move })).toMatchObject(outdated);
    expect(log.create('c', version)).toMatchObject(outdated);
    expect([log.state.plannedMoves.size, log.state.isDraining('n1'), log.state.agents.has('c')]).toEqual([
      0,
      false,
      false,
    ]);
    // A refused command does not make plans outdated.
    expect(log.apply({ kind: 'planApply', version: index, moves: move })).toMatchObject({ ok: true });
  });

  test('a plan is applied once, and not affected by changed keys or waiting agents', () => {
    const log = new Log(3).run('a', 'n1', 'n2');
    const version = log.state.index;
    log.apply({ kind: 'kvPut', key: 'k', value: new Uint8Array(1) });
    log.apply({ kind: 'agentPending', agent: 'a', reason: 'none', decision });
    expect(log.apply({ kind: 'planApply', version, moves: move })).toMatchObject({ ok: true, kind: 'planApplied' });
    expect(log.apply({ kind: 'planApply', version, moves: move })).toMatchObject(outdated);
  });

  test('the next leader knows the remaining moves of a plan, also from a snapshot', () => {
    const log = new Log(4).run('a', 'n1', 'n2').run('b', 'n1', 'n2').run('c', 'n1', 'n2');
    const moves = [...move, { agent: 'b', to: 'n3' }, { agent: 'c', to: 'n4' }];
    expect(log.drain('n1', { version: log.state.index, moves })).toMatchObject({ ok: true });
    const copy = new ClusterState(modules);
    loadState(copy, encodeState(log.state));
    expect([copy.plannedMoves, copy.placedIndex]).toEqual([log.state.plannedMoves, log.state.index]);
    const after = log.state.agents.get('a')?.placement?.epoch ?? 0;
    log.apply({ kind: 'migrationBegin', agent: 'a', after, target: 'n3', boot: 1, reason: '' });
    expect([...log.state.plannedMoves.keys()]).toEqual(['b', 'c']);
    log.apply({ kind: 'memberDead', node: 'n4', boot: 1, accusers: [] });
    expect([...log.state.plannedMoves.keys()]).toEqual(['b']);
    log.apply({ kind: 'drainUndo', node: 'n1' });
    expect(log.state.plannedMoves.size).toBe(0);
  });

  test('a plan that is sent twice under the same name is applied once', () => {
    const log = new Log(3).run('a', 'n1', 'n2');
    const plan = { request: 'r', version: log.state.index, moves: move };
    expect(log.apply({ kind: 'planApply', ...plan })).toMatchObject({ ok: true });
    const after = log.state.agents.get('a')?.placement?.epoch ?? 0;
    log.apply({ kind: 'migrationBegin', agent: 'a', after, target: 'n3', boot: 1, reason: '' });
    expect(log.apply({ kind: 'planApply', ...plan })).toMatchObject({ ok: true });
    expect(log.state.plannedMoves.size).toBe(0);
  });

  test('a plan for an unknown agent or node is refused', () => {
    const log = new Log(2).run('a', 'n1', 'n2');
    const version = log.state.index;
    const refused = (agent: string, to: string) => log.apply({ kind: 'planApply', version, moves: [{ agent, to }] });
    expect(refused('b', 'n2')).toMatchObject({ ok: false, error: { code: 'agentUnknown' } });
    expect(refused('a', 'n9')).toMatchObject({ ok: false, error: { code: 'nodeUnknown' } });
  });
});

test.each([
  { node: 'n3', to: 'n3' },
  { node: 'n9', to: 'n2' },
])('the plan of a loss places an outdated agent by the new requirements if a node meets them: %o', ({ node, to }) => {
  const log = new Log(3);
  const group = { kind: 'groupSet', ...idle, source: 'x', group: 'web', replicas: 1 } as const;
  log.apply(group);
  log.apply(createAgent('web-1', { holders: 3, group: { name: 'web', since: log.state.index } }));
  log.run('web-1', 'n1', 'n2', 'n3').run('other', 'n3');
  log.apply({ ...group, constraints: { affinities: [{ kind: 'node', to: node, weight: 100, required: true }] } });
  expect(where(log.plan({ kind: 'lose', nodes: ['n1'], sites: [] }))).toEqual({ 'web-1': to });
});

test.each([
  { isLastResort: true, moves: { a: 'n3', b: 'n2' } },
  { isLastResort: false, moves: { a: 'n3' } },
])('a plan gives a degraded node only the agents that no other node can take: %j', ({ isLastResort, moves }) => {
  const log = new Log(3, 2).run('a', 'n1').run('b', 'n1').run('c', 'n3');
  const isAvoided = (node: string): boolean => node === 'n2';
  const health = { isAvoided, isLastResort: (node: string) => isLastResort && isAvoided(node) };
  expect(where(log.plan({ kind: 'drain', node: 'n1' }, health))).toEqual(moves);
});

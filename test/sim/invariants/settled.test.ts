import { describe, expect, test } from 'vitest';
import type { Effect } from '../../../node/kernel/interface/effect.ts';
import type { AgentView, NodeView, StatusView } from '../../../node/kernel/interface/views.ts';
import { awaitSettled, Connected, type Settled } from '../../../sim/invariants/settled.ts';
import { counter } from '../../../sim/world/counter.ts';
import { World } from '../../../sim/world/world.ts';
import { scriptedWorld } from '../scripted-node.ts';
import { message, putReplica } from './planted.ts';

describe('eventually-settled', () => {
  const nodes = ['n1', 'n2', 'n3'];

  const nodeView = (id: string, parts: Partial<NodeView> = {}): NodeView => ({
    id,
    name: id,
    admin: '',
    addresses: [],
    site: 'site-1',
    machine: '',
    capabilities: [],
    labels: {},
    taints: [],
    dedicated: [],
    capacity: {},
    reserved: {},
    membership: 'alive',
    reachable: true,
    status: 'active',
    drain: undefined,
    voter: true,
    voterReason: 'founder',
    leader: id === 'n1',
    agents: 0,
    agentsMax: 100,
    load: undefined,
    ...parts,
  });

  const agentView = (id: string, parts: Partial<AgentView> = {}): AgentView => ({
    id,
    type: 'counter',
    strategy: 'round_robin',
    status: 'active',
    topics: [],
    host: 'n2',
    hostName: 'n2',
    epoch: 4,
    holders: nodes,
    holdersWanted: 3,
    capabilities: [],
    decision: undefined,
    reason: 'deployed',
    migration: undefined,
    migrationEnd: undefined,
    failures: undefined,
    stuck: undefined,
    loss: undefined,
    ...parts,
  });

  /** The status that every node reports in a settled cluster. */
  const rightView = (self: string): StatusView => ({
    cluster: 'c',
    mode: 'quorum',
    self,
    leader: { id: 'n1', name: 'n1', admin: '', term: 7 },
    nodes: nodes.map((id) => nodeView(id)),
    agents: [agentView('a')],
    index: 9,
  });

  interface Flaw {
    /** Deviations in a node's view. */
    view?: (self: string, seconds: number) => Partial<StatusView> | undefined;
    /** Instances: agents by node. */
    runs?: Record<string, string[]>;
    mute?: string;
    /** Has step 7 of epoch 3 of agent a on its disk. */
    keeps?: string;
    /** These have the state of the present epoch of agent a on their disks. */
    copies?: readonly string[];
    /** Has step 6 of that epoch, where the other copies have step 7. */
    lags?: string;
  }

  /** Three nodes; n1 leads and n2 runs agent a. `flaw` changes one thing. */
  function settle(
    { view, runs = { n2: ['a'] }, mute, keeps, copies, lags }: Flaw,
    settled: Settled | string[] = ['a'],
  ): number {
    const { world } = scriptedWorld(
      (event, _at, { id }): Effect[] => {
        if (event.type === 'wake') {
          const start = { type: 'startAgent', agentType: 'counter', epoch: 4, source: '', state: undefined } as const;
          const epoch = id === keeps ? 3 : copies?.includes(id) ? 4 : 0;
          const kept: Effect = { type: 'persist', id: 1, writes: [putReplica('a', epoch, epoch, id === lags ? 6 : 7)] };
          return [...(epoch > 0 ? [kept] : []), ...(runs[id] ?? []).map((agent) => ({ ...start, agent }))];
        }
        if (event.type !== 'request' || id === mute) return [];
        const result = { ...rightView(id), ...view?.(id, world.nowMs / 1_000) };
        return [{ type: 'reply', request: event.request, outcome: { ok: true, result } }];
      },
      { nodes: nodes.length, programs: { counter } },
    );
    if (lags !== undefined) world.runFor(1_000);
    return awaitSettled(world, settled, 5_000);
  }

  test('one leader, equal views and every agent once are accepted', () => {
    expect(settle({})).toBeLessThan(1_000);
  });

  test('a cluster that settles in time is accepted, with the time that it took', () => {
    const tookMs = settle({ view: (_self, seconds) => (seconds < 2 ? { mode: 'autonomous' } : undefined) });
    expect(tookMs).toBeGreaterThan(1_900);
    expect(tookMs).toBeLessThan(3_000);
  });

  const at = (node: string, parts: Partial<StatusView>) => (self: string) => (self === node ? parts : undefined);
  const changed = (id: string, parts: Partial<NodeView>) =>
    nodes.map((node) => nodeView(node, node === id ? parts : {}));
  const led = (id: string, term: number) => ({ id, name: id, admin: '', term });

  test.each<[string, string, Flaw]>([
    ['a node that says nothing', 'n3 does not tell its status', { mute: 'n3' }],
    ['a node that hears no majority', 'n2: it hears no majority', { view: at('n2', { mode: 'autonomous' }) }],
    ['a node without a leader', 'leader undefined is away', { view: at('n2', { leader: undefined }) }],
    ['a leader that is not there', 'leader n9 is away', { view: () => ({ leader: led('n9', 7) }) }],
    ['two leaders', 'n1 sees leader n1 of term 7', { view: at('n2', { leader: led('n2', 8) }) }],
    [
      'a living node that is seen as inactive',
      'it sees n3, which runs, as inactive',
      { view: () => ({ nodes: changed('n3', { status: 'inactive' }) }) },
    ],
    [
      'a node that nobody knows and somebody sees as alive',
      'it sees n9, which is away, as alive',
      { view: () => ({ nodes: [...nodes, 'n9'].map((id) => nodeView(id)) }) },
    ],
    ['views that differ', 'n1 sees leader n1', { view: at('n2', { nodes: changed('n3', { voter: false }) }) }],
    ['an agent that nobody knows', 'agent a is unknown', { view: () => ({ agents: [] }) }],
    [
      'an agent that recovers for ever',
      'agent a is recovering: deployed',
      { view: () => ({ agents: [agentView('a', { status: 'recovering' })] }) },
    ],
    [
      'a node with less reserved than its agents need',
      '0 of memory is reserved on n2, whose agents need 64',
      { view: () => ({ agents: [agentView('a', { constraints: { resources: { memory: 64 } } })] }) },
    ],
    [
      'a node with something reserved for no agent',
      '64 of memory is reserved on n3, whose agents need 0',
      { view: () => ({ nodes: changed('n3', { reserved: { memory: 64 } }) }) },
    ],
    [
      'an agent that nobody wants',
      'agents that nobody wants: b',
      { view: () => ({ agents: [agentView('a'), agentView('b')] }) },
    ],
    ['an agent without an instance', 'instances of a: none', { runs: {} }],
    ['an agent with two', 'instances of a: n2 in 4, n3 in 4', { runs: { n2: ['a'], n3: ['a'] } }],
    ['one elsewhere than it is said to be', 'instances of a: n3 in 4', { runs: { n3: ['a'] } }],
    [
      'a state that a former holder keeps',
      'n3 keeps a state of a, of which it is no holder',
      { keeps: 'n3', view: () => ({ agents: [agentView('a', { holders: ['n1', 'n2'] })] }) },
    ],
    ['an instance that nobody wants', 'an unexpected instance of b runs on n3', { runs: { n2: ['a'], n3: ['b'] } }],
  ])('a violation: %s', (_what, reason, flaw) => {
    expect(() => settle(flaw)).toThrow('not settled within 5000 ms');
    expect(() => settle(flaw)).toThrow(reason);
  });

  test('a former replica may keep a state that was given up, or that it will get in a move', () => {
    const agent = (parts: Partial<AgentView>): Flaw => ({
      keeps: 'n3',
      view: () => ({ agents: [agentView('a', { holders: ['n1', 'n2'], ...parts })] }),
    });
    const loss = { index: 4, from: 'n1', epoch: 3, sequence: 6, missing: ['n3'], lost: 1 };
    expect(settle(agent({ loss }))).toBeLessThan(1_000);
    expect(() => settle(agent({ loss: { ...loss, sequence: 7 } }))).toThrow('n3 keeps a state of a');
  });

  describe('a part of the nodes', () => {
    test('nodes outside the checked part may report and run anything', () => {
      const flaw: Flaw = {
        mute: 'n3',
        runs: { n2: ['a'], n3: ['a', 'b'] },
        view: () => ({ nodes: changed('n3', { membership: 'dead', status: 'inactive' }) }),
      };
      const settled = { wanted: ['a'], nodes: ['n1', 'n2'] };
      expect(settle(flaw, settled)).toBeLessThan(1_000);
      expect(() => settle({ ...flaw, runs: { n3: ['a'] } }, settled)).toThrow('instances of a: none');
    });

    test('a node that only the leader does not hear may be a member, but runs no agent', () => {
      const settled = { wanted: ['a'], nodes: ['n1', 'n2'] };
      expect(settle({ mute: 'n3' }, settled)).toBeLessThan(1_000);
      const stays = { runs: { n3: ['a'] }, view: () => ({ agents: [agentView('a', { host: 'n3' })] }) };
      expect(() => settle(stays, settled)).toThrow('a stays on n3, which the leader does not hear');
    });

    test('agents whose state of health nobody knows are excused', () => {
      const excused = () => ['b'];
      const view = at('n2', { agents: [agentView('a'), agentView('b')] });
      expect(settle({ view, runs: { n2: ['a', 'b'] } }, { wanted: () => ['a'], excused })).toBeLessThan(1_000);
    });
  });

  test('a cluster with a known number of voters must have all of them, and all replicas', () => {
    const settled = { wanted: ['a'], votersMax: 3 };
    expect(settle({ copies: nodes }, settled)).toBeLessThan(1_000);
    const few = { copies: nodes, view: () => ({ nodes: changed('n3', { voter: false }) }) };
    expect(settle(few, { wanted: ['a'], votersMax: 2 })).toBeLessThan(1_000);
    expect(() => settle(few, settled)).toThrow('only 2 of 3 nodes vote');
    const thin = { view: () => ({ agents: [agentView('a', { holders: ['n1', 'n2'] })] }) };
    expect(() => settle(thin, settled)).toThrow('a has 2 of 3 replicas');
  });

  test.each<[string, Flaw]>([
    ['no state', { copies: ['n1', 'n2'] }],
    ['the state of an earlier epoch', { copies: ['n1', 'n2'], keeps: 'n3' }],
  ])('a replica with %s does not count as a replica', (_what, flaw) => {
    expect(() => settle(flaw, { wanted: ['a'], votersMax: 3 })).toThrow('n3 holds a, but has no state of epoch 4');
  });

  test('a replica that never gets the step that the agent had when the wait began does not count as a replica', () => {
    const settled = { wanted: ['a'], votersMax: 3 };
    expect(() => settle({ copies: nodes, lags: 'n3' }, settled)).toThrow('n3 holds a, but lacks step 7 of epoch 4');
    expect(() => settle({ copies: nodes, lags: 'n9' }, settled)).not.toThrow();
  });
});

describe('eventually-connected', () => {
  /** Waits in a world of two nodes without a connection, in which n1 leads and n2 replies like this. */
  function awaitWith(success: boolean, isFullMesh: boolean): void {
    const world = new World({ seed: 'connected', nodes: 2, createNode: () => ({ handle: () => [] }) });
    const checker = new Connected();
    world.runFor(10);
    checker.sent('n2', 'c', message('appendReply'));
    world.timeline.after(50, () => {
      checker.sent('n1', 'c', message('appendRequest'));
      checker.sent('n2', 'c', message('appendReply', { success }));
    });
    checker.await(world, isFullMesh, 1_000);
  }

  test('a node that confirms nothing during the wait is a violation', () => {
    expect(() => awaitWith(false, false)).toThrow('n2 has acknowledged no append request');
  });

  test('a missing connection is a violation only in a small cluster', () => {
    expect(() => awaitWith(true, false)).not.toThrow();
    expect(() => awaitWith(true, true)).toThrow('n1 is not connected to n2');
  });
});

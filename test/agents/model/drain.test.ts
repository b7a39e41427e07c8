import { describe, expect, test } from 'vitest';
import { majorityOf } from '../../../consensus/quorum.ts';
import { drainsProgress } from '../../../node/agents/controllers/drain-progress.ts';
import type { LaggingReplica } from '../../../node/agents/model/inspection.ts';
import { chooseReplicas, drainingKept, holdsUpDrain } from '../../../node/agents/placement/placement.ts';
import { Placer } from '../../../node/agents/placement/placer.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { type AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { createAgent } from '../../kernel/create-agent.ts';
import { noLoads as loads } from '../../kernel/no-loads.ts';

const previewOf = (state: ClusterState) => (agent: AgentRecord) => new Placer(state, loads).preview(agent);
const decision = { strategy: 'least_loaded', node: undefined, ranked: [], rejected: [] };

/** A log that applies drafts one after the other. */
class Log {
  readonly state = new ClusterState();
  #index = 0;

  constructor(nodes: number) {
    for (let n = 1; n <= nodes; n++) this.join(`n${n}`);
  }

  apply(draft: Draft) {
    this.#index += 1;
    this.state.index = this.#index;
    return apply(this.state, { ...draft, atMs: 0 }, this.#index);
  }

  join(node: string, boot = 1) {
    const profile = { name: node, addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 10 };
    return this.apply({ kind: 'memberJoin', node, boot, start: `${node}-${boot}`, profile });
  }

  drain(node: string, boot?: number) {
    return this.apply({ kind: 'drainBegin', node, boot, deadlineMs: boot === undefined ? undefined : 6_000 });
  }

  deploy(agent: string, holders: string[]): void {
    this.apply(createAgent(agent, { holders: holders.length }));
    if (!this.place(agent, holders).ok) throw new Error(`${agent} is not placed`);
    this.apply({ kind: 'agentActive', agent, epoch: this.#index });
  }

  /** Placed, and not active there. */
  begin(agent: string, holders: string[]): void {
    this.apply(createAgent(agent, { holders: holders.length }));
    if (!this.place(agent, holders).ok) throw new Error(`${agent} is not placed`);
  }

  fail(agent: string): void {
    const epoch = this.state.agents.get(agent)?.placement?.epoch ?? 0;
    const what = { failures: 3, earlier: 2, placements: 1, reason: 'no code', retryInMs: 500 };
    if (!this.apply({ kind: 'agentCrashLooping', agent, epoch, ...what }).ok) throw new Error('it is not placed');
  }

  place(agent: string, holders: string[], boot = 1) {
    const [host = ''] = holders;
    const after = this.state.agents.get(agent)?.placement?.epoch ?? 0;
    return this.apply({ kind: 'agentPlace', agent, after, host, boot, holders, reason: 'why', decision });
  }

  /** `lacking`: replicas without the states. */
  progress(node: string, voters = ['n1', 'n2', 'n3'], lacking: LaggingReplica[] = [], full = new Set<string>()) {
    const heard = {
      taskBefore: () => undefined,
      branchesAt: () => [],
      lacking: () => lacking,
      barredFor: () => full,
      isSilent: () => false,
      staysThroughStop: () => false,
    };
    return drainsProgress(this.state, previewOf(this.state), { leader: 'n1', voters }, [node], heard).get(node);
  }
}

describe('drains when a command is applied', () => {
  test('a placement or a new replica on a draining node is refused', () => {
    const log = new Log(4);
    log.deploy('a', ['n1', 'n2', 'n3']);
    log.drain('n4');
    expect(log.place('a', ['n4', 'n1', 'n2'])).toMatchObject({ ok: false, error: { message: /host is draining/ } });
    expect(log.place('a', ['n1', 'n2', 'n4'])).toMatchObject({
      ok: false,
      error: { message: /new holder is draining/ },
    });
    log.apply({ kind: 'drainUndo', node: 'n4' });
    expect(log.place('a', ['n4', 'n1', 'n2'])).toMatchObject({ ok: true });
  });

  test('an agent may stay on a draining node with its state, but not begin on a new start of that node', () => {
    const log = new Log(3);
    log.deploy('a', ['n1', 'n2', 'n3']);
    log.drain('n1');
    log.drain('n3');
    expect(log.place('a', ['n1', 'n2', 'n3'])).toMatchObject({ ok: true });
    log.apply({ kind: 'memberDead', node: 'n1', boot: 1, accusers: ['n2'] });
    log.join('n1', 2);
    expect(log.place('a', ['n1', 'n2', 'n3'], 2)).toMatchObject({ ok: false, error: { message: /host is draining/ } });
  });

  test('a drain is not complete while an agent is there, and only the intended drain can be completed', () => {
    const log = new Log(3);
    log.deploy('a', ['n1', 'n2', 'n3']);
    log.drain('n1');
    const since = log.state.members.get('n1')?.drain?.since ?? 0;
    expect(log.apply({ kind: 'drainDone', node: 'n1', since, kept: [] })).toMatchObject({ ok: false });
    log.place('a', ['n2', 'n3']);
    // Not active there yet: the former host may still be needed.
    expect(log.apply({ kind: 'drainDone', node: 'n1', since, kept: [] })).toMatchObject({ ok: false });
    log.apply({ kind: 'agentActive', agent: 'a', epoch: log.state.agents.get('a')?.placement?.epoch ?? 0 });
    expect(log.apply({ kind: 'drainDone', node: 'n1', since: since - 1, kept: [] })).toMatchObject({ ok: false });
    expect(log.apply({ kind: 'drainDone', node: 'n1', since, kept: [] })).toMatchObject({ ok: true });
  });

  test("only a stopping node leaves, and an operator's drain survives restarts", () => {
    const log = new Log(3);
    expect(log.apply({ kind: 'memberLeft', node: 'n2', boot: 1 })).toMatchObject({ ok: false });
    expect(log.drain('n2', 7)).toMatchObject({ ok: false });
    expect(log.drain('n2', 1)).toMatchObject({ ok: true });
    log.drain('n3');
    log.drain('n3', 1);
    expect(log.state.members.get('n3')?.drain?.deadlineMs).toBeDefined();
    for (const node of ['n2', 'n3']) {
      expect(log.apply({ kind: 'memberLeft', node, boot: 1 })).toMatchObject({ ok: true });
      log.join(node, 2);
    }
    expect(log.state.isDraining('n2')).toBe(false);
    expect(log.state.members.get('n3')?.drain).toMatchObject({ asked: true, stopping: false, done: false });
    // That drain belonged to the stop.
    expect(log.state.members.get('n3')?.drain?.deadlineMs).toBeUndefined();
  });

  test('a drain needs a member and is undone once; snapshots keep it', () => {
    const log = new Log(2);
    expect(log.drain('n9')).toMatchObject({ ok: false, error: { code: 'nodeUnknown' } });
    expect(log.apply({ kind: 'drainUndo', node: 'n1' })).toMatchObject({ ok: false });
    log.drain('n1');
    const copy = new ClusterState();
    loadState(copy, encodeState(log.state));
    expect(copy.members.get('n1')?.drain).toMatchObject({ asked: true });
    expect(encodeState(copy)).toEqual(encodeState(log.state));
  });
});

describe('a drain and an agent that does not run', () => {
  test('an agent that never ran does not delay a drain if no other node can take its replica', () => {
    const log = new Log(3);
    log.begin('bad', ['n1', 'n2', 'n3']);
    log.drain('n2');
    expect(log.progress('n2', ['n1'])).toMatchObject({ states: 0, waitsFor: [], kept: [] });
    // Two are needed for a majority of its future replicas.
    log.drain('n3');
    expect(log.progress('n2', ['n1'])?.waitsFor).toEqual([
      'the state of bad: no other node can take it, and its other holders are no majority. Add a node',
    ]);
  });

  test('an agent that does not run gets other replicas first, without waiting for its turn', () => {
    const log = new Log(4);
    log.begin('bad', ['n1', 'n2', 'n3']);
    const agent = () =>
      log.state.agents.get('bad') ?? { id: '', type: '', strategy: '', capabilities: [], holdersWanted: 3 };
    expect(holdsUpDrain(log.state, agent(), new Map())).toBe(false);
    log.drain('n2');
    expect(log.progress('n2', ['n1'])).toMatchObject({ states: 1 });
    expect(holdsUpDrain(log.state, agent(), new Map())).toBe(true);
    log.place('bad', ['n1', 'n3', 'n4']);
    expect(log.progress('n2', ['n1'])).toMatchObject({ states: 0, waitsFor: [] });
    expect(holdsUpDrain(log.state, agent(), new Map())).toBe(false);
    log.drain('n1');
    expect(holdsUpDrain(log.state, agent(), new Map())).toBe(true);
  });

  test("a drain waits until a majority of the remaining nodes has the agent's acknowledged state", () => {
    const log = new Log(5);
    log.deploy('a', ['n2', 'n1', 'n3']);
    log.place('a', ['n1', 'n3', 'n4']);
    log.drain('n2');
    const since = log.state.members.get('n2')?.drain?.since ?? 0;
    // Its recovery is in progress.
    expect(log.progress('n2', ['n1'])?.waitsFor).toEqual(['agents that are moving away: a']);
    expect(log.apply({ kind: 'drainDone', node: 'n2', since, kept: [] }).ok).toBe(false);
    log.fail('a');
    expect(log.progress('n2', ['n1'])).toMatchObject({ agents: 0, states: 0, waitsFor: [] });
    log.apply({ kind: 'memberDead', node: 'n3', boot: 1, accusers: ['n1'] });
    expect(log.progress('n2', ['n1'])?.waitsFor.join()).toMatch(/the state of a: they keep failing/);
    log.join('n3', 2);
    expect(log.apply({ kind: 'drainDone', node: 'n2', since, kept: [] }).ok).toBe(true);
  });

  test('a drain names the task that a move waits for', () => {
    const log = new Log(3);
    log.deploy('a', ['n2', 'n1', 'n3']);
    log.drain('n2');
    const after = log.state.agents.get('a')?.placement?.epoch ?? 0;
    log.apply({ kind: 'migrationBegin', agent: 'a', after, target: 'n1', boot: 1, reason: 'why' });
    const progress = drainsProgress(log.state, previewOf(log.state), { leader: 'n1', voters: ['n1'] }, ['n2'], {
      taskBefore: () => 'long-1',
      isSilent: () => false,
      branchesAt: () => [],
      lacking: () => [],
      barredFor: () => new Set(),
      staysThroughStop: () => false,
    });
    expect(progress.get('n2')?.waitsFor).toEqual(['agent a: it waits for task "long-1" to end']);
  });

  test('a drain reports when no other node has capacity for a state', () => {
    const log = new Log(3);
    log.deploy('a', ['n2', 'n1', 'n3']);
    log.drain('n2');
    const waitsFor = (full: string[]) => log.progress('n2', ['n1'], [], new Set(full))?.waitsFor;
    expect(waitsFor(['n1'])).toContain('agent a: it moves next');
    expect(waitsFor(['n1', 'n3'])).toContain(
      'agent a: no other node has room for its state and a connection to this one. Add a node',
    );
  });
});

describe('replicas on draining nodes', () => {
  test('replicas stay on draining nodes only if the others are a majority, and never make a state less safe', () => {
    for (let rest = 1; rest <= 5; rest++) {
      for (let there = 0; there <= 5; there++) {
        for (let wanted = 1; wanted <= 5; wanted++) {
          const kept = drainingKept(rest, there, wanted);
          expect(kept).toBeLessThanOrEqual(there);
          expect(rest + kept).toBeLessThanOrEqual(Math.max(rest, wanted));
          if (rest >= 2) expect(rest).toBeGreaterThanOrEqual(majorityOf(rest + kept));
          if (kept > 0) expect((rest + kept) % 2).toBe(1);
        }
      }
    }
    // A single copy is not enough.
    expect(drainingKept(1, 2, 3)).toBe(2);
    expect(drainingKept(1, 1, 3)).toBe(0);
    expect(drainingKept(2, 1, 3)).toBe(1);
  });

  test('replicas on draining nodes are replaced by any other node, and never chosen anew', () => {
    const log = new Log(5);
    log.deploy('a', ['n1', 'n2', 'n3']);
    log.drain('n3');
    log.drain('n5');
    const agent = log.state.agents.get('a');
    if (agent === undefined) throw new Error('no agent');
    expect(chooseReplicas(log.state, agent, 'n1', new Map())).toEqual(['n1', 'n2', 'n4']);
    log.apply({ kind: 'memberDead', node: 'n4', boot: 1, accusers: ['n1'] });
    expect(chooseReplicas(log.state, agent, 'n1', new Map())).toEqual(['n1', 'n2', 'n3']);
  });
});

describe('what a drain waits for', () => {
  test('a drain waits for what another node can take, and lists what stays because none can', () => {
    const log = new Log(3);
    log.deploy('a', ['n2', 'n1', 'n3']);
    log.drain('n3');
    expect(log.progress('n3')).toMatchObject({ agents: 0, states: 0, waitsFor: [] });
    expect(log.progress('n3')?.kept.join()).toMatch(/the state of one agent,.*its vote/);
    log.join('n4');
    const { waitsFor = [], states } = log.progress('n3') ?? {};
    expect([states, waitsFor.join()]).toEqual([1, expect.stringMatching(/the state of a: .*its vote: another node/)]);
  });

  test('a drained voter keeps its vote if the only other member may not vote', () => {
    const log = new Log(4);
    const grant = { name: 'n4', invitation: 'one', invitedBy: 'operator', redeemedMs: 0, mayVote: false };
    log.state.admissions.grants.set('n4', grant);
    log.drain('n3');
    expect(log.progress('n3')).toMatchObject({ waitsFor: [], kept: [expect.stringMatching(/^its vote, because no/)] });
  });

  test('a drain waits until a majority of the remaining nodes has each state, also after a later loss', () => {
    const log = new Log(3);
    log.deploy('a', ['n2', 'n1', 'n3']);
    log.drain('n3');
    const since = log.state.members.get('n3')?.drain?.since ?? 0;
    const after = (lacking: LaggingReplica[]) => log.progress('n3', ['n1'], lacking);
    const behind = { node: 'n1', isFull: false };
    const waitsFor = ['the state of a: not all of it is known to be on n1'];
    expect(after([behind])).toMatchObject({ states: 1, waitsFor, kept: [] });
    expect(after([{ ...behind, isFull: true }])?.waitsFor.join()).toMatch(/on n1 \(no room for it\)$/);
    // The node is leaving, so nobody waits for it.
    expect(after([{ ...behind, node: 'n3' }])).toMatchObject({ states: 0, waitsFor: [] });
    log.apply({ kind: 'drainDone', node: 'n3', since, kept: [] });
    expect([after([])?.done, after([behind])?.done]).toEqual([true, false]);
  });

  test('a drain waits where the others would be no majority, for votes and for states', () => {
    const log = new Log(3);
    log.deploy('a', ['n1', 'n2', 'n3']);
    log.drain('n2');
    log.drain('n3');
    expect(log.progress('n3')?.waitsFor.join()).toMatch(
      /the state of a.*its vote: only 1 other voters remain, and 2 are/,
    );
    expect(log.progress('n2', ['n1', 'n2'])?.waitsFor.join()).toMatch(/only 1 other voters remain/);
  });
});

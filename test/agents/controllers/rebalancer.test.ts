import { describe, expect, test, vi } from 'vitest';
import { ClusterStability } from '../../../node/agents/controllers/cluster-stability.ts';
import type { MigrationController } from '../../../node/agents/controllers/migration-controller.ts';
import { intoNodeMax, Rebalancer } from '../../../node/agents/controllers/rebalancer.ts';
import { RemotePlacer } from '../../../node/agents/placement/remote-placer.ts';
import { registrantsOf } from '../../../node/features/registrants/state.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { type AgentRecord, ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import type { Draft } from '../../../node/kernel/state/command.ts';
import { encodeState, loadState } from '../../../node/kernel/state/state-snapshot.ts';
import { modules } from '../../../node/modules.ts';
import { rebalanceRules } from '../../../strategies/planner/rebalance.ts';
import { RemoteLog } from '../../features/registrants/remote-log.ts';
import { createAgent } from '../../kernel/create-agent.ts';
import { noLoads as loads } from '../../kernel/no-loads.ts';

const decision = { strategy: 'least_loaded', node: 'n1', ranked: [], rejected: [] };
const { rebalanceCalmMs: calmMs, rebalanceEveryMs: everyMs, rebalanceCoolDownMs: coolDownMs } = defaultSettings;

type Begun = { agent: string; target: string; reason: string };

/** A log and a leader's rebalancer. Moves begin when they are ordered and end when the test says so. */
class Stage {
  readonly state = new ClusterState(modules);
  readonly begun: Begun[] = [];
  readonly said: string[] = [];
  readonly doubted = new Set<string>();
  readonly degraded = new Set<string>();
  readonly onTrial = new Set<string>();
  /** Nodes without capacity for any state but the small ones. */
  readonly full = new Set<string>();
  readonly small = new Set<string>();
  /** Agents at a long task, whose moves do not end. */
  readonly busy = new Set<string>();
  readonly context = {
    self: 'n1',
    nowMs: 0,
    wallMs: 0,
    settings: { ...defaultSettings },
    out: { report: ({ kind, text }: { kind: string; text: string }) => void this.said.push(`${kind}: ${text}`) },
  };
  readonly scores = new Map<string, number>();
  readonly remote = new RemotePlacer(this.state, {
    nowMs: () => this.context.nowMs,
    loadOf: (id) => ({ score: this.scores.get(id) ?? 100, load: {} }),
  });
  readonly stability = new ClusterStability(this.context as unknown as Context, this.state);
  rebalancer = this.lead();

  /** With this number of agents on each node. */
  constructor(counts: readonly number[], strategy = 'least_loaded') {
    for (const [i] of counts.entries()) this.join(`n${i + 1}`);
    for (const [i, count] of counts.entries()) {
      for (let n = 1; n <= count; n++) this.deploy(`a${i + 1}-${n}`, `n${i + 1}`, strategy);
    }
  }

  /** Another node leads, which has applied the same log for as long. */
  lead(): Rebalancer {
    const migrations = {
      mayBegin: () => true,
      isHeldBack: () => false,
      isProposed: () => false,
      toOtherTarget: ({ id: agent }: AgentRecord, { only: target }: { only: string }, reason: string) =>
        void this.begun.push({ agent, target, reason }),
      begin: (agent: { id: string; placement: { epoch: number } }, target: string, reason: string, more: object) => {
        this.begun.push({ agent: agent.id, target, reason });
        const boot = this.state.members.get(target)?.boot ?? 0;
        const what = { agent: agent.id, after: agent.placement.epoch, target, boot, reason, ...more };
        this.apply({ kind: 'migrationBegin', ...what });
      },
    };
    return new Rebalancer(
      this.context as unknown as Context,
      { state: this.state, isPlanProposed: () => false } as unknown as ReplicatedLog,
      loads,
      migrations as unknown as MigrationController,
      this.stability,
      {
        inDoubt: () => this.doubted,
        isAvoided: (node) => this.degraded.has(node),
        isOnTrial: (node) => this.onTrial.has(node),
        isStuck: () => false,
        isHeldUp: ({ id, migration }) => migration !== undefined && this.busy.has(id),
        barredFor: ({ id }) => (this.small.has(id) ? new Set() : this.full),
        remote: this.remote,
        queuedAgents: () => this.state.agents.values(),
      },
    );
  }

  apply(draft: Draft) {
    this.state.index += 1;
    return apply(this.state, { ...draft, atMs: this.context.nowMs }, this.state.index);
  }

  join(node: string, boot = 1) {
    const profile = { name: node, addresses: [], site: 'a', capabilities: [], admin: '', agentsMax: 50 };
    return this.apply({ kind: 'memberJoin', node, boot, start: `${node}-${boot}`, profile });
  }

  deploy(agent: string, host: string, strategy = 'least_loaded'): void {
    this.apply(createAgent(agent, { strategy }));
    this.place(agent, host);
  }

  place(agent: string, host: string, migration?: number): void {
    const after = this.state.agents.get(agent)?.placement?.epoch ?? 0;
    const boot = this.state.members.get(host)?.boot ?? 0;
    const what = { agent, after, host, boot, holders: [host], reason: 'why', decision, migration };
    if (!this.apply({ kind: 'agentPlace', ...what }).ok) throw new Error(`${agent} is not placed`);
    const epoch = this.state.index;
    this.context.nowMs += 100;
    this.apply({ kind: 'agentActive', agent, epoch });
  }

  /** All pending moves end. */
  arrive(): void {
    for (const { id, migration } of [...this.state.agents.values()]) {
      if (migration !== undefined && !this.busy.has(id)) this.place(id, migration.target, migration.since);
    }
  }

  /** Advances the time, and with it the pending moves. */
  run(forMs: number, arrives = true): void {
    const endMs = this.context.nowMs + forMs;
    while (this.context.nowMs < endMs) {
      this.context.nowMs += 200;
      this.stability.observe();
      this.rebalancer.tick();
      if (arrives) this.arrive();
    }
  }

  whyStays(agent: string): string | undefined {
    return this.rebalancer.moveCosts()(agent).stays?.why;
  }

  get counts(): number[] {
    const hosts = this.state.agents.countsByHost;
    return [...this.state.members.keys()].map((node) => hosts.get(node) ?? 0);
  }
}

describe('a rebalance', () => {
  test('no move begins to a node without capacity for the state', () => {
    const stage = new Stage([17, 1, 1]);
    stage.full.add('n3');
    stage.run(everyMs + calmMs);
    expect([...new Set(stage.begun.map(({ target }) => target))]).toEqual(['n2']);
    expect(stage.counts).toEqual([9, 9, 1]);
  });

  test('agents with small states move to a node that has no capacity for the others', () => {
    const stage = new Stage([16, 0]);
    stage.full.add('n2');
    for (const n of [14, 15, 16]) stage.small.add(`a1-${n}`);
    stage.run(everyMs + calmMs);
    expect(stage.counts).toEqual([13, 3]);
  });

  test('a node on trial gets one agent at a time', () => {
    const stage = new Stage([16, 0]);
    stage.onTrial.add('n2');
    stage.run(2 * calmMs, false);
    expect(stage.begun).toHaveLength(1);
    stage.onTrial.clear();
    stage.run(1_000, false);
    expect(stage.begun).toHaveLength(intoNodeMax);
  });

  test('no move begins to a node that was degraded after the plan', () => {
    const stage = new Stage([16, 0]);
    stage.run(2 * calmMs, false);
    stage.degraded.add('n2');
    stage.run(calmMs);
    expect(stage.counts).toEqual([16 - intoNodeMax, intoNodeMax]);
  });

  test('a due rebalance moves agents to the emptiest nodes, with a reason for each', () => {
    const stage = new Stage([17, 6, 1]);
    stage.run(everyMs - 10_000);
    // The founders joined a minute ago, which triggered a look.
    expect(stage.counts).toEqual([8, 8, 8]);
    expect(stage.begun).toHaveLength(9);
    expect(stage.begun[0]).toEqual({ agent: 'a1-1', target: 'n3', reason: 'n1 is 34 % full, n3 2 %' });
    expect(stage.state.agents.get('a1-1')?.lastMove?.pauseMs).toBe(100);
    expect(stage.said).toEqual([
      'rebalanceBegun: rebalancing begins with 9 moves: nodes are 2 % to 34 % full',
      'rebalanceEnded: rebalancing ended with 9 of 9 moves: nodes are 16 % to 16 % full',
    ]);
    expect(stage.rebalancer.view()).toMatchObject({
      phase: 'idle',
      text: 'nodes are 16 % to 16 % full: nothing to do',
    });
  });

  test('a rebalance leaves agents alone while nodes are balanced, unless an operator starts it', () => {
    const stage = new Stage([23, 20, 17]);
    stage.run(3 * everyMs);
    expect(stage.begun).toEqual([]);
    expect(stage.rebalancer.view().text).toBe('nodes are 34 % to 46 % full: nothing to do');
    stage.apply({ kind: 'rebalanceOrder', wish: 'now' });
    expect(stage.rebalancer.view()).toMatchObject({ phase: 'due' });
    stage.run(5_000);
    expect(stage.begun.length).toBeGreaterThan(0);
    expect(Math.max(...stage.counts) - 20).toBeLessThanOrEqual(20 * rebalanceRules.stopAt);
  });

  test('a rebalance fills a new node slowly, soon after it joined', () => {
    const stage = new Stage([12, 12]);
    stage.run(2 * calmMs);
    expect(stage.begun).toEqual([]);
    stage.join('n3');
    stage.run(calmMs - 1_000);
    expect(stage.rebalancer.view().text).toMatch(/^waits: n3 joined 5\d s ago$/);
    stage.run(3_000, false);
    expect(stage.begun).toHaveLength(intoNodeMax);
    expect(stage.rebalancer.view()).toMatchObject({ phase: 'moving', text: '0 of 8 moves done' });
    stage.run(5_000);
    expect(stage.counts).toEqual([8, 8, 8]);
    const [moved = ''] = stage.begun.map(({ agent }) => agent);
    expect(stage.whyStays(moved)).toMatch(/^it was moved \d+ s ago, and stays for another 10 min$/);
    const stays = [...stage.state.agents.keys()].find((id) => !stage.begun.some(({ agent }) => agent === id)) ?? '';
    expect(stage.whyStays(stays)).toBeUndefined();
  });

  test.each(['resource_optimal', 'affinity_based', 'least_loaded=0.7,affinity_based=0.3'])(
    'a rebalance leaves agents with the strategy %s alone',
    (strategy) => {
      const stage = new Stage([16, 0], strategy);
      stage.run(2 * calmMs);
      expect(stage.begun).toEqual([]);
      expect(stage.rebalancer.view().text).toMatch(/^nodes are 0 % to 32 % full: no agent moves: \d+ cannot move/);
      expect(stage.whyStays('a1-1')).toMatch(new RegExp(`its strategy, ${strategy}, keeps it there`));
    },
  );

  test('a rebalance does not move an agent again for a while, also under another leader', () => {
    const stage = new Stage([8, 8]);
    stage.join('n3');
    stage.run(2 * calmMs);
    const moved = new Set(stage.begun.map(({ agent }) => agent));
    expect(moved.size).toBe(5);
    stage.rebalancer = stage.lead();
    // All other agents move away, so only these could restore the balance.
    for (const id of stage.state.agents.keys()) if (!moved.has(id)) stage.apply({ kind: 'agentDelete', agent: id });
    stage.run(coolDownMs - 2 * calmMs);
    expect(stage.begun).toHaveLength(5);
    stage.run(everyMs + 2 * calmMs);
    expect(stage.begun.length).toBeGreaterThan(5);
  });
});

describe('a rebalance whose moves wait for long tasks', () => {
  function withBusy(counts: readonly number[], busy: number): Stage {
    const stage = new Stage(counts);
    for (let n = 1; n <= busy; n++) stage.busy.add(`a1-${n}`);
    return stage;
  }

  test('idle agents move meanwhile, and later plans count the waiting agents at their target', () => {
    const stage = withBusy([16, 0], intoNodeMax);
    stage.run(2 * calmMs);
    expect(stage.counts).toEqual([12, 4]);
    expect(stage.said.at(-1)).toMatch(/^rebalanceEnded: rebalancing ended with 4 of 8 moves, 4 still waiting: /);
    stage.apply({ kind: 'rebalanceOrder', wish: 'now' });
    stage.run(1_000);
    stage.busy.clear();
    stage.run(1_000);
    expect([stage.counts, stage.begun.length]).toEqual([[8, 8], 8]);
  });

  test('a node that joins meanwhile gets agents', () => {
    const stage = withBusy([16, 0], 1);
    stage.run(2 * calmMs);
    expect(stage.rebalancer.view().phase).toBe('idle');
    stage.join('n3');
    stage.run(2 * calmMs);
    expect(stage.counts[2]).toBeGreaterThan(0);
  });

  test('the number of open moves is limited, also over several plans', () => {
    const stage = new Stage([50, 50, 50, 50, 0, 0, 0, 0]);
    for (const id of stage.state.agents.keys()) stage.busy.add(id);
    stage.run(calmMs + 5_000);
    expect(stage.begun).toHaveLength(64);
    stage.rebalancer = stage.lead();
    stage.run(calmMs + 5_000);
    expect(stage.begun).toHaveLength(64);
    stage.busy.clear();
    stage.run(10_000);
    expect(stage.begun.length).toBeGreaterThan(64);
  });

  test('a node on trial still gets one agent at a time', () => {
    const stage = withBusy([16, 0], 16);
    stage.onTrial.add('n2');
    stage.run(2 * calmMs);
    expect(stage.begun).toHaveLength(1);
  });
});

describe('a rebalance of remote agents', () => {
  /** Twelve agents in one registrant, none in the other, and a rebalance that is about to begin. */
  function uneven() {
    const stage = new Stage([]);
    const log = new RemoteLog(stage.state);
    log.join('n1');
    const [full = '', empty = ''] = ['full', 'empty'].map((name) => log.register(name, ['n1']));
    for (let n = 1; n <= 12; n++) log.run(`r${n}`, full, 'n1');
    stage.run(calmMs - 1_000);
    return { stage, empty };
  }

  test.each([
    [50, 0],
    [51, 6],
  ])('a registrant with the score %i gets %i agents', (score, count) => {
    const { stage, empty } = uneven();
    stage.scores.set(empty, score);
    expect(stage.rebalancer.view().containers?.moves).toHaveLength(count);
    stage.run(5_000);
    expect(stage.begun).toHaveLength(count);
  });

  test('an agent that is being moved counts in its next registrant', () => {
    const { stage, empty } = uneven();
    const after = stage.state.agents.get('r1')?.placement?.epoch ?? 0;
    const move = { agent: 'r1', after, target: 'n1', boot: 1, registrant: empty, reason: 'why' };
    expect(stage.apply({ kind: 'migrationBegin', ...move, rebalances: true }).ok).toBe(true);
    expect(stage.rebalancer.view().containers?.moves).toHaveLength(5);
  });

  test('no move begins into a registrant whose score has fallen since the plan', () => {
    const { stage, empty } = uneven();
    while (stage.begun.length === 0) stage.run(1);
    stage.scores.set(empty, 0);
    stage.run(5_000);
    expect(stage.begun).toHaveLength(intoNodeMax);
  });

  test('the registrants are not examined for an agent that has not failed', () => {
    const { stage, empty } = uneven();
    stage.remote.failed({ id: 'r1', placement: { registrant: empty } } as AgentRecord);
    const keys = vi.spyOn(registrantsOf(stage.state), 'values');
    expect([stage.remote.avoidedBy({ id: 'r2' } as AgentRecord).size, keys.mock.calls.length]).toEqual([0, 0]);
  });

  test('a registrant gets other agents than those that have failed there recently', () => {
    const { stage, empty } = uneven();
    for (let n = 1; n <= 10; n++) stage.remote.failed({ id: `r${n}`, placement: { registrant: empty } } as AgentRecord);
    stage.run(5_000);
    expect(stage.begun.map(({ agent }) => agent)).toEqual(['r11', 'r12']);
  });
});

describe('an empty node gets its share of agents again', () => {
  test('a node gets its share a minute after its drain was undone, although its agents have just moved', () => {
    const stage = new Stage([6, 6, 6]);
    stage.run(2 * calmMs);
    stage.apply({ kind: 'drainBegin', node: 'n3', boot: undefined, deadlineMs: undefined });
    const since = stage.state.index;
    for (const [at, { id, placement }] of [...stage.state.agents.values()].slice(12).entries()) {
      const what = { agent: id, after: placement?.epoch ?? 0, target: `n${1 + (at % 2)}`, boot: 1, reason: 'drained' };
      stage.apply({ kind: 'migrationBegin', ...what, drains: true });
    }
    stage.arrive();
    stage.apply({ kind: 'drainDone', node: 'n3', since, kept: [] });
    stage.run(2 * calmMs);
    expect([stage.counts, stage.begun]).toEqual([[9, 9, 0], []]);
    stage.apply({ kind: 'drainUndo', node: 'n3' });
    stage.run(calmMs - 1_000);
    expect(stage.begun).toEqual([]);
    expect(stage.rebalancer.view().text).toMatch(/^waits: n3 took agents again 5\d s ago$/);
    stage.run(5_000);
    expect(stage.counts).toEqual([6, 6, 6]);
  });

  test('a node gets its share once it has been stable for long enough after its second death', () => {
    const stage = new Stage([9, 9, 0]);
    for (const boot of [1, 2]) {
      stage.apply({ kind: 'memberDead', node: 'n3', boot, accusers: ['n1'] });
      stage.run(1_000);
      stage.join('n3', boot + 1);
      stage.run(1_000);
    }
    stage.run(1.5 * calmMs);
    expect(stage.begun).toEqual([]);
    stage.run(calmMs / 2 + 5_000);
    expect(stage.counts).toEqual([6, 6, 6]);
  });
});

describe('a rebalance that does not start or stops', () => {
  const uneven = (): Stage => {
    const stage = new Stage([16, 0, 2]);
    stage.run(calmMs - 5_000);
    expect(stage.begun).toEqual([]);
    return stage;
  };

  test.each<[what: string, act: (stage: Stage) => void, why: RegExp]>([
    [
      'a node drains',
      (s) => s.apply({ kind: 'drainBegin', node: 'n3', boot: undefined, deadlineMs: undefined }),
      /n3 drains/,
    ],
    ['a node does not answer', (s) => s.doubted.add('n2'), /n2 does not answer/],
    ['a node died', (s) => s.apply({ kind: 'memberDead', node: 'n2', boot: 1, accusers: ['n1'] }), /n2 died 1\d s ago/],
    ['an agent has no place yet', (s) => s.apply(createAgent('new')), /new is being placed/],
  ])('no agent is moved while %s', (_what, act, why) => {
    const stage = uneven();
    act(stage);
    stage.run(15_000);
    expect(stage.begun).toEqual([]);
    expect(stage.rebalancer.view()).toMatchObject({ phase: 'waiting', text: expect.stringMatching(why) });
  });

  test('no agent is moved while an operator has suspended rebalancing, which snapshots keep', () => {
    const stage = uneven();
    stage.apply({ kind: 'rebalanceOrder', wish: 'suspend' });
    stage.run(2 * everyMs);
    expect(stage.begun).toEqual([]);
    expect(stage.rebalancer.view()).toMatchObject({ phase: 'suspended' });
    expect(stage.apply({ kind: 'rebalanceOrder', wish: 'now' })).toMatchObject({ ok: false });
    const copy = new ClusterState(modules);
    loadState(copy, encodeState(stage.state));
    expect(copy.rebalance).toEqual({ suspended: true, askedAt: 0 });
    stage.apply({ kind: 'rebalanceOrder', wish: 'resume' });
    stage.run(10_000);
    expect(stage.counts).toEqual([6, 6, 6]);
  });

  test('a rebalance stops when the cluster changes, and the rest is planned anew', () => {
    const stage = uneven();
    stage.run(6_000, false);
    const { length } = stage.begun;
    expect(length).toBeGreaterThan(0);
    stage.join('n4');
    stage.run(10_000);
    expect(stage.begun).toHaveLength(length);
    expect(stage.said.at(-1)).toMatch(/^rebalanceStopped: rebalancing stops after 0 of \d+ moves: n4 joined 0 s ago/);
    stage.run(2 * calmMs);
    expect(Math.max(...stage.counts) - Math.min(...stage.counts)).toBeLessThanOrEqual(1);
  });

  test('no agent is moved to a node that keeps failing', () => {
    const stage = new Stage([12, 12, 0]);
    for (let boot = 1; boot <= 5; boot++) {
      stage.apply({ kind: 'memberDead', node: 'n3', boot, accusers: ['n1'] });
      stage.run(5_000);
      stage.join('n3', boot + 1);
      // After its first death the node would soon have its share.
      stage.run(boot === 1 ? calmMs / 2 : 1.5 * calmMs);
    }
    expect(stage.begun).toEqual([]);
    const { text } = stage.rebalancer.view();
    expect(text).toMatch(
      /^nodes are 0 % to 24 % full: n3 was down recently, and gets no agents yet; among the others no move/,
    );
    stage.run(coolDownMs + everyMs);
    expect(stage.counts).toEqual([8, 8, 8]);
  });
});

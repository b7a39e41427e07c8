import { describe, expect, test } from 'vitest';
import { Health, Restarts } from '../../../node/agents/placement/health.ts';
import { StartLimiter } from '../../../node/agents/placement/start-limiter.ts';
import { AgentTable } from '../../../node/agents/registry/agent-table.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import type { ReplicatedLog } from '../../../node/kernel/log/replicated-log.ts';
import type { LoadBoard } from '../../../node/kernel/membership/load-board.ts';
import { healthOf } from '../../../node/kernel/model/node-status.ts';
import { defaultSettings, healthSigns } from '../../../node/kernel/model/settings.ts';
import { ClusterState, type Member } from '../../../node/kernel/state/cluster-state.ts';
import { MemberTable } from '../../../node/kernel/state/member-table.ts';
import type { Load } from '../../../node/kernel/wire/message.ts';
import { WriteDelay } from '../../../node/lib/write-delay.ts';
import { noLoads } from '../../kernel/no-loads.ts';

const nothing = { answer: 0, loop: 0, write: 0, busy: 0, restarts: 0, failures: 0 };

/** A leader that observes five nodes; the test drives its clock. */
class Stage {
  readonly context = { self: 'n1', nowMs: 0, wallMs: 0, settings: defaultSettings, out: new Outbox() } as Context;
  readonly members = new MemberTable();
  readonly loads = new Map<string, Partial<Load>>();
  readonly agents: Map<string, unknown> = new AgentTable();
  /** Nodes behind a relay: the leader looks at them only while they are late. */
  readonly relayed = new Set<string>();
  readonly lateMs = new Map<string, number>();
  readonly state = {
    index: 0,
    members: this.members,
    agents: this.agents,
    types: new Map(),
    stands: ClusterState.prototype.stands,
    isAlive: (node: string) => this.members.has(node),
    alive: () => [...this.members.values()],
  } as unknown as ClusterState;
  health: Health;
  /** The ratings of another term on the same node. */
  readonly nextTerm: () => Health;

  constructor() {
    for (const node of ['n1', 'n2', 'n3', 'n4', 'n5']) this.join(node, 1);
    const progress = () =>
      new Map([...this.members.keys()].map((node) => [node, { lastAckMs: this.context.nowMs - this.#late(node) }]));
    const isInDoubt = (node: string, ms: number): boolean => !this.relayed.has(node) || this.#late(node) >= ms;
    const followersInDoubt = (ms: number) => [...this.members.keys()].filter((node) => isInDoubt(node, ms));
    const raft = { progress, followersInDoubt, configuration: () => ({ voters: [] }), learnerReplyDelayMs: 0 };
    const log = { state: this.state, isReady: () => true, raft } as unknown as ReplicatedLog;
    const { loadFloorMs: floorMs } = defaultSettings;
    const loads = { ...noLoads, of: (node: string) => this.loads.get(node), floorMs } as unknown as LoadBoard;
    const restarts = new Restarts(this.context, this.state);
    this.nextTerm = () => new Health(this.context, log, loads, restarts);
    this.health = this.nextTerm();
  }

  #late = (node: string): number => this.lateMs.get(node) ?? 50;

  join(node: string, boot: number): void {
    const profile = { name: node, addresses: [], site: 's', capabilities: [], admin: '', agentsMax: 9 };
    const since = this.members.size + boot * 10;
    this.members.set(node, { node, boot, start: `${boot}`, profile, membership: 'alive', since, drain: undefined });
    this.state.index += 1;
  }

  run(forMs: number): string[] {
    for (const untilMs = this.context.nowMs + forMs; this.context.nowMs < untilMs;) {
      this.context.nowMs += 200;
      this.health.observe();
      this.health.tick();
    }
    return this.context.out.take().flatMap((effect) => (effect.type === 'report' ? effect.report.text : []));
  }
}

describe('the health score of a node', () => {
  test('the score of a node behind a relay falls while it stalls, and recovers afterwards', () => {
    const stage = new Stage();
    stage.relayed.add('n2');
    stage.run(2_000);
    stage.lateMs.set('n2', 2_000);
    stage.run(5_000);
    expect(stage.health.view('n2')?.score).toBeLessThan(70);
    stage.lateMs.clear();
    stage.run(30_000);
    expect(stage.health.view('n2')?.score).toBeGreaterThanOrEqual(95);
  });

  test('the score lists its reasons, the worst first', () => {
    expect(healthOf(nothing)).toEqual({ score: 100, why: '' });
    const { score, why } = healthOf({ ...nothing, write: 1_000, restarts: 2 });
    expect(score).toBe(20);
    expect(why).toBe('its disk takes 1000 ms, it started again 2 times in 5 minutes');
  });

  test('busy processors alone do not make the score bad', () => {
    expect(healthOf({ ...nothing, busy: 9 }).score).toBe(100 - healthSigns.busy.points);
  });
});

describe('a degraded node', () => {
  test('a node is degraded after its disk was slow for a while, and healthy again only after a longer time', () => {
    const stage = new Stage();
    stage.loads.set('n3', { writeDelayMs: 2_000 });
    expect(stage.run(3_000)).toEqual([]);
    expect(stage.run(10_000)).toEqual([
      expect.stringMatching(/^n3 is degraded and gets no new agents: its disk takes/),
    ]);
    expect(stage.health.isAvoided('n3')).toBe(true);
    expect(stage.health.isEmptied('n3')).toBe(true);
    expect(stage.health.view('n3')).toMatchObject({ degradedSinceMs: 0, reason: expect.stringMatching(/its disk/) });
    stage.loads.set('n3', { writeDelayMs: 1 });
    expect(stage.run(20_000)).toEqual([]);
    expect(stage.run(30_000)).toEqual(['n3 is healthy again']);
    expect(stage.health.view('n3')).toEqual({ score: 100, degradedSinceMs: undefined, reason: '' });
  });

  test('a node that paused for a moment is healthy', () => {
    const stage = new Stage();
    stage.lateMs.set('n2', 2_000);
    stage.run(2_000);
    stage.lateMs.delete('n2');
    expect(stage.run(20_000)).toEqual([]);
  });

  test('a node that keeps restarting is degraded', () => {
    const stage = new Stage();
    stage.run(1_000);
    for (let boot = 2; boot <= 5; boot++) {
      stage.join('n2', boot);
      stage.run(2_000);
    }
    expect(stage.run(10_000)).toEqual([expect.stringMatching(/n2 is degraded.*it started again 4 times/)]);
  });

  test('a node that keeps restarting is degraded for the next leader, too', () => {
    const stage = new Stage();
    for (let boot = 2; boot <= 5; boot++) {
      stage.run(1_000);
      stage.join('n2', boot);
    }
    stage.run(1_000);
    stage.health = stage.nextTerm();
    expect(stage.run(10_000)).toEqual([expect.stringMatching(/n2 is degraded.*it started again 4 times/)]);
  });

  test('a node that shares its machine with all others is degraded for its own faults, not for load', () => {
    const stage = new Stage();
    for (const { profile } of stage.members.values()) Object.assign(profile, { machine: 'laptop' });
    stage.loads.set('n2', { writeDelayMs: 400, loopDelayMs: 800, cpu: 9 });
    expect(stage.run(30_000)).toEqual([]);
    expect([stage.health.isAvoided('n2'), stage.health.isEmptied('n2')]).toEqual([false, false]);
    expect(stage.health.view('n2')).toMatchObject({
      degradedSinceMs: undefined,
      score: expect.toSatisfy((score) => score < 50),
    });
    for (let boot = 2; boot < 6; boot += 1) {
      stage.join('n3', boot);
      Object.assign(stage.members.get('n3')?.profile ?? {}, { machine: 'laptop' });
      stage.run(2_000);
    }
    expect(stage.run(10_000)).toEqual([
      expect.stringMatching(/^n3 is degraded and gets no new agents: it started again/),
    ]);
    // With a second machine there is a better place.
    const moved = stage.members.get('n5') as Member;
    stage.members.change(moved, { profile: { ...moved.profile, machine: 'server' } });
    stage.run(1_000);
    expect([stage.health.isAvoided('n2'), stage.health.isStarved('n2')]).toEqual([true, true]);
  });

  test('agents stay on an overloaded machine, even if others did not start there in time', () => {
    const stage = new Stage();
    for (const { profile } of stage.members.values()) Object.assign(profile, { machine: 'laptop' });
    stage.loads.set('n2', { writeDelayMs: 400, loopDelayMs: 800, cpu: 9 });
    for (const agent of ['a', 'b', 'c']) stage.health.failed('n2', agent, `type of ${agent}`);
    stage.run(8_000);
    expect([stage.health.isAvoided('n2'), stage.health.isEmptied('n2')]).toEqual([true, false]);
  });

  test('degraded nodes are avoided only while most nodes are healthy', () => {
    const stage = new Stage();
    for (const node of ['n2', 'n3']) stage.loads.set(node, { loopDelayMs: 5_000 });
    stage.run(15_000);
    expect(stage.health.isAvoided('n2')).toBe(true);
    stage.loads.set('n4', { loopDelayMs: 5_000 });
    stage.run(15_000);
    expect(['n2', 'n3', 'n4'].map((node) => stage.health.isAvoided(node))).toEqual([false, false, false]);
  });
});

describe('the circuit breaker of a node', () => {
  const { startPauseMsMin: pauseMs } = defaultSettings;

  test('the breaker opens after several failed agents, admits one trial, and stays open twice as long if that fails', () => {
    const { health, context } = new Stage();
    health.failed('n2', 'a', 't');
    health.failed('n2', 'a', 't');
    health.started('n2');
    for (const agent of ['a', 'b']) health.failed('n2', agent, 't');
    expect(health.isAvoided('n2')).toBe(false);
    health.failed('n2', 'c', 't');
    expect([health.isAvoided('n2'), health.isEmptied('n2'), health.isLastResort('n2')]).toEqual([true, false, false]);
    context.nowMs += pauseMs;
    health.tick();
    expect([health.isAvoided('n2'), health.isOnTrial('n2')]).toEqual([false, true]);
    health.failed('n2', 'd', 't');
    context.nowMs += pauseMs;
    health.tick();
    expect(health.isAvoided('n2')).toBe(true);
    context.nowMs += pauseMs;
    health.tick();
    health.started('n2');
    expect([health.isAvoided('n2'), health.isOnTrial('n2')]).toEqual([false, false]);
  });

  test('the breaker stays closed for a type whose agents fail on other nodes as well', () => {
    const { health } = new Stage();
    for (const agent of ['a', 'b', 'c', 'd']) for (const node of ['n2', 'n3']) health.failed(node, agent, 'broken');
    expect([health.isAvoided('n2'), health.isAvoided('n3')]).toEqual([false, false]);
  });
});

describe('starting agents', () => {
  const ranked = ['n2', 'n3'].map((node) => ({ node, name: node, score: 1, why: '' }));
  const decision = { strategy: 's', node: 'n2', ranked, rejected: [] };
  const turnsOf = ({ context, state }: Stage, silent: readonly string[] = []): StartLimiter =>
    new StartLimiter(context, state, {
      isOnTrial: () => false,
      isSilent: (node) => silent.includes(node),
      timeoutScale: () => 1,
    });
  const begin = (turns: StartLimiter, count: number): (string | undefined)[] =>
    Array.from({ length: count }, (_, i) => {
      const node = turns.take({ type: 't', capabilities: [] }, decision)?.node;
      if (node !== undefined) turns.begin(`new${i}`, node);
      return node;
    });

  test('agents wait for a busy node, and go elsewhere if the node has just come back', () => {
    const stage = new Stage();
    const turns = turnsOf(stage);
    turns.look();
    const { startsPerNodeMax, startsReturnedMax, returnedMs } = defaultSettings;
    expect(begin(turns, startsPerNodeMax + 1)).toEqual([...Array(startsPerNodeMax).fill('n2'), undefined]);
    turns.look();
    expect(begin(turns, 1)).toEqual([undefined]);
    for (let i = 0; i < startsPerNodeMax; i++) turns.arrived(`new${i}`);
    stage.join('n2', 2);
    turns.look();
    expect(begin(turns, startsReturnedMax + 2)).toEqual([...Array(startsReturnedMax).fill('n2'), 'n3', 'n3']);
    stage.context.nowMs += returnedMs;
    turns.look();
    expect(begin(turns, 1)).toEqual(['n2']);
  });

  test('agents count as starting until they answer or take too long', () => {
    const stage = new Stage();
    const { startsPerNodeMax, startTimeoutMs } = defaultSettings;
    for (let i = 0; i < startsPerNodeMax; i++) {
      stage.agents.set(`a${i}`, { id: `a${i}`, placement: { epoch: 1, host: 'n2', boot: 1, holders: ['n2'] } });
    }
    const turns = turnsOf(stage);
    turns.look();
    expect(begin(turns, 1)).toEqual([undefined]);
    const placement = { epoch: 1, host: 'n2', boot: 1, holders: ['n2'] };
    stage.agents.set('a0', { id: 'a0', placement, active: placement });
    turns.look();
    expect(begin(turns, 2)).toEqual(['n2', undefined]);
    stage.context.nowMs += startTimeoutMs;
    turns.look();
    expect(begin(turns, 1)).toEqual(['n2']);
  });

  test('agents do not count as starting on a node that has restarted since', () => {
    const stage = new Stage();
    for (let i = 0; i < defaultSettings.startsPerNodeMax; i++)
      stage.agents.set(`a${i}`, { id: `a${i}`, placement: { epoch: 1, host: 'n2', boot: 1, holders: ['n2'] } });
    stage.join('n2', 2);
    const turns = turnsOf(stage);
    turns.look();
    expect(begin(turns, 1)).toEqual(['n2']);
  });

  test.each([
    { holders: ['gone', 'lost', 'n2'], silent: [], next: 'n2' },
    { holders: ['gone', 'n4', 'n2'], silent: ['n4'], next: 'n2' },
    { holders: ['gone', 'n4', 'n2'], silent: ['n5'], next: undefined },
  ])(
    'agents count as starting only while most replicas answer: $replicas, silent $silent',
    ({ holders, silent, next }) => {
      const stage = new Stage();
      const active = { epoch: 1, host: 'gone', boot: 1, holders };
      for (let i = 0; i < defaultSettings.startsPerNodeMax; i++) {
        stage.agents.set(`a${i}`, {
          id: `a${i}`,
          placement: { epoch: 9, host: 'n2', boot: 1, holders: ['n2'] },
          active,
        });
      }
      const turns = turnsOf(stage, silent);
      turns.look();
      expect(begin(turns, 1)).toEqual([next]);
    },
  );
});

test('a disk is as slow as its completed writes, or as the pending one', () => {
  const delay = new WriteDelay();
  expect(delay.takeMs(0)).toBe(0);
  delay.begun(1, 0);
  delay.begun(2, 5);
  delay.ended(2, 10);
  delay.begun(3, 20);
  delay.ended(3, 40);
  expect(delay.takeMs(40)).toBe(15);
  delay.begun(4, 50);
  delay.ended(3, 60);
  expect(delay.takeMs(950)).toBe(900);
});

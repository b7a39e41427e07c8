import { describe, expect, test } from 'vitest';
import type { Assignment } from '../../../node/agents/hosting/assignment.ts';
import { Handover, WindDown } from '../../../node/agents/hosting/handover.ts';
import type { Migration } from '../../../node/agents/model/migration.ts';
import { windDown as limits, nodeCodeSource } from '../../../node/agents/model/node-code.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import { Outbox } from '../../../node/kernel/interface/outbox.ts';
import type { AgentTasksView } from '../../../node/kernel/interface/views.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { modules } from '../../../node/modules.ts';

const since = 9;
const { handoverHoldMs } = defaultSettings;

/** An agent that moves from this node to n2, where its runner is ready. */
class Stage {
  readonly context = { self: 'n1', nowMs: 0, wallMs: 0, settings: defaultSettings, out: new Outbox() } as Context;
  sequence = 5;
  acked = 5;
  isIdle = true;
  isDurable = true;
  isFull = false;
  readonly said: string[] = [];
  wentOn = 0;
  readonly handover: Handover;

  constructor() {
    this.handover = new Handover({
      windDown: { want() {}, isWaiting: false },
      context: this.context,
      agent: 'a',
      replication: {
        prepare() {},
        pump() {},
        stateBytes: 1,
        ackedBy: () => this.acked,
        copiedBy: () => 0,
        isRefusedBy: () => this.isFull,
        durableSequence: () => (this.isDurable ? this.sequence : this.sequence - 1),
      },
      history: this,
      tasks: this,
      leader: { prepared: ({ reason }) => void this.said.push(reason) },
    });
    this.handover.follow({ since, target: 'n2' } as Migration);
  }

  // ---- the tasks of the agent ----

  get activity(): 'idle' | 'running' {
    return this.isIdle ? 'idle' : 'running';
  }

  view(): Omit<AgentTasksView, 'setAside' | 'setAsideCount'> {
    const running = this.isIdle ? undefined : { task: 'long-1', forMs: 0 };
    return { running, waiting: 0, first: [], meanTaskMs: 0 };
  }

  pump(): void {
    this.wentOn += 1;
  }

  begin(): this {
    this.handover.onPrepared('n2', { agent: 'a', since, bytes: 0, reason: '' });
    return this;
  }

  after(ms: number): void {
    this.context.nowMs += ms;
    this.handover.tick();
  }

  /** Why the agent continued where it was. */
  reasons(): string[] {
    return this.context.out.take().flatMap((effect) => (effect.type === 'report' ? [effect.report.text] : []));
  }
}

describe('an agent that pauses before a switch', () => {
  test('the agent continues after a second if its target lacks the last step, and pauses again when the target has it', () => {
    const stage = new Stage();
    stage.acked = 4;
    stage.begin();
    expect(stage.handover.holds).toBe(true);
    stage.after(handoverHoldMs - 1);
    expect(stage.handover.holds).toBe(true);
    stage.after(1);
    expect([stage.handover.holds, stage.wentOn, stage.said]).toEqual([false, 1, []]);
    expect(stage.reasons()).toEqual([
      'a stays on its host, because its target did not receive its last changes; the move is tried again',
    ]);
    // The link stays broken: the agent is not paused repeatedly.
    stage.sequence = 9;
    for (let i = 0; i < 50; i++) stage.after(1_000);
    expect([stage.handover.holds, stage.wentOn]).toEqual([false, 1]);
    stage.acked = 9;
    stage.after(1);
    expect([stage.handover.holds, stage.said]).toEqual([true, ['']]);
  });

  test('the pause grows each time the last steps did not arrive, up to a limit', () => {
    const stage = new Stage();
    stage.begin();
    const restsMs: number[] = [];
    for (let time = 0; time < 4; time++) {
      // The target had everything when the pause began, and the running task made one more step.
      stage.sequence += 1;
      let restMs = 0;
      for (; stage.handover.holds; restMs += handoverHoldMs) stage.after(handoverHoldMs);
      restsMs.push(restMs / handoverHoldMs);
      stage.acked = stage.sequence;
      stage.after(handoverHoldMs);
    }
    expect(restsMs).toEqual([1, 4, 8, 8]);
  });

  test('the agent pauses in the end although its state changes faster than it can be copied', () => {
    const stage = new Stage();
    stage.sequence = 1_000;
    stage.begin();
    const heldAfter: number[] = [];
    for (let round = 1; round <= 6; round++) {
      stage.acked = stage.sequence;
      stage.sequence += 1_000;
      for (let tick = 0; tick < 9; tick++) stage.after(1);
      if (stage.handover.holds) heldAfter.push(round);
    }
    expect(heldAfter).toEqual([3, 4, 5, 6]);
    // If the link breaks just then, clients wait no longer than usual.
    stage.after(handoverHoldMs);
    expect(stage.handover.holds).toBe(false);
  });

  test('the agent continues if its last step is not durable', () => {
    const stage = new Stage();
    stage.isDurable = false;
    stage.begin().after(handoverHoldMs);
    expect([stage.handover.holds, stage.said]).toEqual([false, []]);
  });

  test('the pause begins at the end of the running task', () => {
    const stage = new Stage();
    stage.isIdle = false;
    expect(stage.handover.waitsForTask).toBeUndefined();
    stage.begin().after(10 * handoverHoldMs);
    expect(stage.handover.holds).toBe(true);
    expect(stage.handover.progress()).toMatchObject({ task: 'long-1' });
    stage.isIdle = true;
    stage.after(1);
    stage.after(handoverHoldMs - 1);
    expect([stage.handover.holds, stage.said.length > 0]).toEqual([true, true]);
    stage.after(1);
    expect(stage.handover.holds).toBe(false);
    expect(stage.reasons()).toEqual([
      'a stays on its host, because the leader did not confirm the switch; the move is tried again',
    ]);
  });

  test('a pause that ends without a majority of the replicas names them as the cause', () => {
    const stage = new Stage();
    stage.isDurable = false;
    stage.begin().after(handoverHoldMs);
    expect(stage.reasons()).toEqual([expect.stringContaining('too few of its holders received its last changes')]);
  });
});

describe('a target without capacity for the state', () => {
  test('the host reports the failure of the move, and repeats the report at intervals', () => {
    const stage = Object.assign(new Stage(), { acked: -1, isFull: true });
    stage.after(1);
    stage.after(1);
    expect(stage.said).toEqual(['its target has no room for its state']);
    stage.after(defaultSettings.retryIntervalMs);
    expect(stage.said).toHaveLength(2);
  });

  test('an upgrade does not fail for it, since the new version would get the blame', () => {
    const stage = Object.assign(new Stage(), { acked: -1, isFull: true });
    stage.handover.follow({ since: since + 1, target: 'n1', version: 2 } as Migration);
    stage.after(1);
    expect(stage.said).toEqual([]);
  });
});

function openStage(source = nodeCodeSource('flows', {})) {
  const asked: EffectOf<'queryAgent'>[] = [];
  const clock = { modules, nowMs: 0, out: { push: (effect: EffectOf<'queryAgent'>) => asked.push(effect) } };
  const runner = { epoch: 1, isReady: true, starts: 1 };
  const instance = { name: 'flow-1', assignment: { source } as Assignment };
  const windDown = new WindDown(clock as unknown as Context, instance, runner);
  const wantUntil = (endMs: number, deadlineMs?: number): boolean => {
    for (; clock.nowMs < endMs; clock.nowMs += 100) windDown.want(deadlineMs);
    return windDown.isWaiting;
  };
  const answer = (at = -1): void => windDown.onAnswered(asked.at(at)?.request ?? '');
  return { asked, clock, runner, windDown, wantUntil, answer };
}

test('an agent that is no flow is not asked, and nothing waits for it', () => {
  const { asked, wantUntil } = openStage('export default {}');
  expect([wantUntil(100), asked]).toEqual([false, []]);
});

test('a call that never ends holds up a move only until the limit, and new calls only a little longer', () => {
  const { asked, wantUntil } = openStage();
  expect([wantUntil(limits.waitMsMax - 100), wantUntil(limits.waitMsMax)]).toEqual([true, false]);
  wantUntil(limits.waitMsMax + 20_000);
  asked.length = 0;
  expect([wantUntil(2 * limits.waitMsMax), asked]).toEqual([false, []]);
});

test('the deadline of a stop shortens the wait', () => {
  const { wantUntil } = openStage();
  expect([wantUntil(4_400, 4_500), wantUntil(4_500)]).toEqual([true, false]);
});

test('an answer counts neither for a later wind-down nor for code that has started again', () => {
  const { clock, runner, wantUntil, answer } = openStage();
  wantUntil(100);
  answer();
  expect(wantUntil(1_000)).toBe(false);
  clock.nowMs += limits.leaseMs;
  wantUntil(6_000);
  answer(0);
  expect(wantUntil(6_100)).toBe(true);
  answer();
  expect(wantUntil(6_200)).toBe(false);
  runner.starts += 1;
  expect(wantUntil(6_300)).toBe(true);
});

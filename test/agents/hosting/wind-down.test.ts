import { expect, test } from 'vitest';
import type { Assignment } from '../../../node/agents/hosting/assignment.ts';
import { WindDown } from '../../../node/agents/hosting/handover.ts';
import { windDown as limits, nodeCodeSource } from '../../../node/agents/model/node-code.ts';
import type { Context } from '../../../node/kernel/interface/context.ts';
import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import { modules } from '../../../node/modules.ts';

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

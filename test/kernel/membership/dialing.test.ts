import { expect, test } from 'vitest';
import { DialBackoff } from '../../../node/kernel/membership/dialing.ts';
import { nodeContext } from '../node-context.ts';

/** Returns which of two dials at the same moment may begin, after two ticks that were `apartMs` apart. */
function dialsAfterTicks(apartMs: number, isReturning: boolean): boolean[] {
  const context = nodeContext({ nowMs: 10_000 });
  const backoff = new DialBackoff(context);
  backoff.onTick(isReturning);
  context.nowMs += apartMs;
  backoff.onTick(isReturning);
  return [backoff.take(), backoff.take()];
}

test('a restarted node whose timer is late pauses between its dials', () => {
  expect(dialsAfterTicks(2_000, true)).toEqual([true, false]);
});

test('a restarted node whose timer is on time, and a late member, dial at once', () => {
  expect(dialsAfterTicks(100, true)).toEqual([true, true]);
  expect(dialsAfterTicks(2_000, false)).toEqual([true, true]);
});

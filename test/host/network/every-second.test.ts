import { expect, onTestFinished, test, vi } from 'vitest';
import { everySecond } from '../../../node/host/network/every-second.ts';

test('callers that begin at different times share one timer, which ends with the last of them', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const calls: string[] = [];
  const endFirst = everySecond(() => calls.push('first'));
  vi.advanceTimersByTime(400);
  const endSecond = everySecond(() => calls.push('second'));
  vi.advanceTimersByTime(600);
  expect([calls, vi.getTimerCount()]).toEqual([['first', 'second'], 1]);
  endFirst();
  vi.advanceTimersByTime(1_000);
  endSecond();
  expect([calls, vi.getTimerCount()]).toEqual([['first', 'second', 'second'], 0]);
});

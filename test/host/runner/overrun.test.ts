import { expect, test } from 'vitest';
import { Overrun } from '../../../node/host/runner/overrun.ts';

type Measured = [used: number, task: string | undefined, nowMs: number];

const verdicts = (kind: 'cpu' | 'memory', ...measured: Measured[]): string => {
  const overrun = new Overrun(kind);
  return measured.map(([used, task, nowMs]) => overrun.judge(used, 100, task, nowMs)).join(' ');
};

const ofTask = (...usedMs: number[]): string => verdicts('cpu', ...usedMs.map((used): Measured => [used, 't', 0]));

test('a task is asked once at its limit of processor time, and ended after a quarter more', () => {
  expect(ofTask(100, 101, 101, 126, 127)).toBe('goOn ask goOn goOn end');
  expect(verdicts('cpu', [101, undefined, 0])).toBe('end');
});

test('a task that is asked late still has its quarter of processor time to give up', () => {
  expect(ofTask(900, 900, 925, 926)).toBe('ask goOn goOn end');
  // The task went on between the first measurement and the request.
  expect(ofTask(101, 900, 925, 926)).toBe('ask goOn goOn end');
});

test('a task has a second to give memory back, and may exceed the limit again later', () => {
  expect(verdicts('memory', [110, 't', 0], [110, 't', 999], [110, 't', 1_000])).toBe('ask goOn end');
  expect(verdicts('memory', [110, 't', 0], [90, 't', 500], [110, 't', 2_000])).toBe('ask goOn ask');
});

test('memory ends an instance at once if it is far above the limit, or outlasts the task', () => {
  expect(verdicts('memory', [126, 't', 0])).toBe('end');
  expect(verdicts('memory', [110, undefined, 0])).toBe('end');
  expect(verdicts('memory', [110, 't', 0], [110, 'next', 1])).toBe('ask end');
});

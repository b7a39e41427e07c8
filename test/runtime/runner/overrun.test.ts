import { expect, test } from 'vitest';
import { Overrun } from '../../../node/runtime/runner/overrun.ts';

type Measured = [used: number, task: string | undefined, nowMs: number];

const verdicts = (kind: 'cpu' | 'memory', ...measured: Measured[]): string => {
  const overrun = new Overrun(kind);
  return measured.map(([used, task, nowMs]) => overrun.judge(used, 100, task, nowMs)).join(' ');
};

test('a task is asked once at its limit of processor time, and ended a quarter beyond it', () => {
  expect(verdicts('cpu', [100, 't', 0], [101, 't', 0], [125, 't', 9_000], [126, 't', 9_000])).toBe('goOn ask goOn end');
  expect(verdicts('cpu', [900, 't', 0], [900, 't', 0])).toBe('ask end');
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

import { expect, test } from 'vitest';
import { OwnProgress } from '../../../../../sim/checkers/anytime/tasks/own-progress.ts';
import { bytes } from '../../planted.ts';

/** Request q1 follows the task with the serial 7. */
function following() {
  const checker = new OwnProgress();
  const payload = bytes('{"serial":7}');
  checker.asked('n1', 'q1', { type: 'task', agent: 'a', task: 't', payload, ttlMs: 1_000, progress: true });
  const give = (serial: number, reported: number, number = reported): void => {
    const value = bytes(JSON.stringify({ serial, number: reported }));
    checker.did('n1', { type: 'progress', request: 'q1', number, value });
  };
  return { checker, give };
}

test('values of the followed task may be lost or repeated', () => {
  const { give } = following();
  expect(() => [2, 2, 1].forEach((number) => give(7, number))).not.toThrow();
});

test('a value of another task, or under another number, is a violation', () => {
  expect(() => following().give(8, 1)).toThrow('of task 8 as value 1 to q1, which follows 7');
  expect(() => following().give(7, 1, 2)).toThrow('value 1 of task 7 as value 2');
});

test('a value after the answer is a violation', () => {
  const { checker, give } = following();
  checker.did('n1', { type: 'reply', request: 'q1', outcome: { ok: true, result: {} as never } });
  expect(() => give(7, 1)).toThrow('follows no task');
});

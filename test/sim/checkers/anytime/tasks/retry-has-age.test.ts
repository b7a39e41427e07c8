import { expect, test } from 'vitest';
import { RetryHasAge } from '../../../../../sim/checkers/anytime/tasks/retry-has-age.ts';
import { bytes, message } from '../../planted.ts';

const task = { agent: 'a', task: 't', payload: bytes('1'), ttlMs: 1_000 };

test('a node may send a task without its age once for each request', () => {
  const checker = new RetryHasAge();
  const request = (): void =>
    checker.happened('n1', { type: 'request', request: 'r', operation: { type: 'task', ...task } });
  const send = (age = {}): void => checker.sent('n1', 'c', message('taskAsk', { ...task, ...age }));
  request();
  send();
  send({ sentBeforeMs: 300 });
  request();
  send();
  expect(send).toThrow('n1 sent t of a again, without its age');
});

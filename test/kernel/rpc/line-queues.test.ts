import { expect, test } from 'vitest';
import { LineQueues } from '../../../node/kernel/rpc/line-queues.ts';

test('the answer to a large request restarts the wait of later requests to the same node only', () => {
  const queues = new LineQueues();
  queues.answered('n2', 60_000, 100, 900);

  expect(queues.queuedMs('n2', 150)).toBe(750);
  expect(queues.queuedMs('n2', 950)).toBe(0);
  expect(queues.queuedMs('n2', 50)).toBe(0);
  expect(queues.queuedMs('n3', 150)).toBe(0);
});

test('the answer to a small request delays no repetition', () => {
  const queues = new LineQueues();
  queues.answered('n2', 100, 100, 900);

  expect(queues.queuedMs('n2', 150)).toBe(0);
});

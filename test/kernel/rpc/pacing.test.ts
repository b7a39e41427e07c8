import { expect, test } from 'vitest';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { CommandWindows, LineQueues } from '../../../node/kernel/rpc/pacing.ts';
import { nodeContext } from '../node-context.ts';

const large = (): { operation: Operation } => ({
  operation: { type: 'kvPut', key: 'a', value: new Uint8Array(65_536) },
});

test('a command that gets its turn when its time is up is still refused for lack of capacity', () => {
  const dispatched: object[] = [];
  const context = nodeContext({ self: 'n1', settings: defaultSettings });
  const windows = new CommandWindows(context, (command) => dispatched.push(command));
  const [first, late] = [large(), large()];
  expect([windows.admits(first, 'n2'), windows.admits(late, 'n2')]).toEqual([true, false]);

  windows.confirmed(first);

  expect(dispatched[0]).toBe(late);
  expect(windows.whatIsFull(late)?.what).toBe('bytes of commands in flight to the leader');
  expect(windows.whatIsFull(first)).toBeUndefined();
});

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

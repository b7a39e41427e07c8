import { expect, test } from 'vitest';
import type { Event } from '../../../../../node/kernel/interface/event.ts';
import { ResentOnce } from '../../../../../sim/checkers/anytime/tasks/resent-once.ts';
import { bytes, message, putResult, received } from '../../planted.ts';

const task = { agent: 'a', task: 't', payload: bytes('{}') };
const firstTry = received('n2', message('taskAsk'));
const aged = (sentBeforeMs: number, retry = ''): Event => received('n2', message('taskAsk', { sentBeforeMs, retry }));

/** n1 runs a task in epoch 1, gets it again 5 s later, and runs it again. */
function runTwice(again: Event, { epoch = 1, isDone = true, before = [firstTry] } = {}): void {
  let nowMs = 0;
  const checker = new ResentOnce(() => nowMs);
  const run = (epoch: number): void => checker.decided('n1', { type: 'runTask', ...task, epoch, deadlineMs: 9_000 });
  for (const event of before) checker.happened('n1', event);
  run(1);
  if (isDone) checker.durable('n1', [putResult('a', 't', 1)]);
  nowMs = 5_000;
  checker.happened('n1', again);
  run(epoch);
}

test('a host that runs a task again whose age reaches back to its own result is a violation', () => {
  expect(() => runTwice(aged(4_990))).toThrow('n1 runs t of a again in epoch 1');
});

test.each<[string, Event]>([
  ['a try without an age', firstTry],
  ['a try of a later request', aged(2_000)],
  ["an operator's retry", aged(4_990, 'wish-1')],
  ['a request at the host', { type: 'request', request: 'q', operation: { type: 'task', ...task, ttlMs: 1_000 } }],
])('%s may run a forgotten task again', (_what, again) => {
  expect(() => runTwice(again)).not.toThrow();
});

test('a task may run again in another epoch, without a result, or if it had arrived twice before its first run', () => {
  runTwice(aged(4_990), { epoch: 2 });
  runTwice(aged(4_990), { isDone: false });
  runTwice(aged(4_990), { before: [firstTry, firstTry] });
});

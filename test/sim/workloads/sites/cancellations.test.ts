import { expect, test } from 'vitest';
import { agentErrors } from '../../../../node/agents/model/errors.ts';
import type { Outcome } from '../../../../node/kernel/interface/operation.ts';
import { refusal } from '../../../../node/kernel/model/errors.ts';
import { Cancellations } from '../../../../sim/workloads/sites/callers.ts';
import { AcknowledgedTasks } from '../../../../sim/world/oracle/acknowledged-tasks.ts';

const about = { agent: 'a', task: 'task-1' };
const cancelled: Outcome = { ok: true, result: { ...about, was: 'waiting' } };
const unknown = refusal(agentErrors.taskUnknown(about));

test('a cancelled task is neither counted nor acknowledged', () => {
  const oracle = new AcknowledgedTasks();
  const cancellations = new Cancellations(oracle);
  oracle.asked('a', 1);
  cancellations.asked('a', 1)(cancelled);
  expect(() => oracle.judge('a', { total: 1, counts: { 1: 1 } })).toThrow('which was refused');
  expect(() => cancellations.acknowledged('a', 1)).toThrow('both serial 1 and its cancellation');
});

test('an acknowledged task cannot be cancelled, and only an earlier cancellation may miss it', () => {
  const cancellations = new Cancellations(new AcknowledgedTasks());
  const earlier = cancellations.asked('a', 1);
  cancellations.acknowledged('a', 1);
  earlier(unknown);
  const later = cancellations.asked('a', 1);
  later(refusal(agentErrors.taskOver(about)));
  expect(() => later(unknown)).toThrow('finds no task');
  expect(() => later(cancelled)).toThrow('both serial 1 and its cancellation');
});

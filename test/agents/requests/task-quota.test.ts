import { expect, test } from 'vitest';
import { taskLimits } from '../../../node/agents/model/task.ts';
import { TaskQuota } from '../../../node/agents/requests/task-route.ts';
import type { TaskOperation } from '../../../node/kernel/interface/operation.ts';
import { limits } from '../../../node/kernel/model/settings.ts';

const task = (agent: string, payload = new Uint8Array()): TaskOperation => ({
  type: 'task',
  agent,
  task: 't',
  payload,
  ttlMs: 1,
});

/** As many as there is room for. */
function fill(quota: TaskQuota, operation: TaskOperation): number {
  for (let count = 0; ; count++) {
    if (quota.whatIsFull(operation) !== undefined) return count;
    quota.add(operation, 1);
  }
}

test('slow agents get a fair share of the quota each', () => {
  const quota = new TaskQuota(taskLimits.agentEntryMax);
  const counts = Array.from({ length: 12 }, (_, i) => fill(quota, task(`slow-${i}`)));
  expect(counts[0]).toBe(taskLimits.agentEntryMax);
  expect(counts.every((count) => count >= 1)).toBe(true);
  expect(counts.reduce((sum, count) => sum + count, 0)).toBeLessThan(limits.tasksPendingMax);
  expect(quota.whatIsFull(task('idle'))).toBeUndefined();
  expect(quota.whatIsFull(task('slow-0'))).toMatchObject({ what: 'tasks of agent slow-0 at this node' });
});

test('large tasks are limited by their bytes, and leave capacity for small ones', () => {
  const quota = new TaskQuota(taskLimits.agentEntryMax);
  const payload = new Uint8Array(limits.payloadBytesMax);
  const counts = Array.from({ length: 50 }, (_, i) => fill(quota, task(`slow-${i}`, payload)));
  expect(counts[0]).toBe(limits.agentEntryBytesMax / payload.byteLength);
  const all = counts.reduce((sum, count) => sum + count, 0);
  expect(all * payload.byteLength).toBeLessThan(limits.tasksPendingBytesMax);
  expect(quota.whatIsFull(task('idle', payload))).toMatchObject({ what: 'bytes of tasks of agent idle at this node' });
  expect(quota.whatIsFull(task('idle', new Uint8Array(1_000)))).toBeUndefined();
});

test.each([0, limits.payloadBytesMax])('completed requests release their quota: %d bytes', (bytes) => {
  const quota = new TaskQuota(taskLimits.agentEntryMax);
  const one = task('a', new Uint8Array(bytes));
  const count = fill(quota, one);
  for (let i = 0; i < count; i++) quota.add(one, -1);
  expect(fill(quota, one)).toBe(count);
});

import { expect, test } from 'vitest';
import { taskLimits } from '../../../node/agents/model/task.ts';
import type { Operation } from '../../../node/kernel/interface/operation.ts';
import { limits } from '../../../node/kernel/model/settings.ts';
import { RequestRoom } from '../../../node/kernel/rpc/request-room.ts';

const task = (agent: string, payload = new Uint8Array()): Operation => ({
  type: 'task',
  agent,
  task: 't',
  payload,
  ttlMs: 1,
});
const status: Operation = { type: 'status' };

/** As many as there is room for. */
function fill(room: RequestRoom, operation: Operation): number {
  for (let count = 0; ; count++) {
    if (room.whatIsFull(operation) !== undefined) return count;
    room.enter(operation);
  }
}

test('slow agents get a fair share of the room each, and leave some for other requests', () => {
  const room = new RequestRoom(taskLimits.agentEntryMax);
  const counts = Array.from({ length: 12 }, (_, i) => fill(room, task(`slow-${i}`)));
  expect(counts[0]).toBe(taskLimits.agentEntryMax);
  expect(counts.every((count) => count >= 1)).toBe(true);
  expect(counts.reduce((sum, count) => sum + count, 0)).toBeLessThan(limits.tasksPendingMax);
  expect(room.whatIsFull(task('idle'))).toBeUndefined();
  expect(room.whatIsFull(task('slow-0'))).toMatchObject({ what: 'tasks of agent slow-0 at this node' });
  expect(fill(room, status)).toBe(limits.forwardsPendingMax);
  expect(room.whatIsFull(task('idle'))).toBeUndefined();
});

test('large tasks are limited by their bytes, and leave room for small ones', () => {
  const room = new RequestRoom(taskLimits.agentEntryMax);
  const payload = new Uint8Array(limits.payloadBytesMax);
  const counts = Array.from({ length: 50 }, (_, i) => fill(room, task(`slow-${i}`, payload)));
  expect(counts[0]).toBe(limits.agentEntryBytesMax / payload.byteLength);
  const all = counts.reduce((sum, count) => sum + count, 0);
  expect(all * payload.byteLength).toBeLessThan(limits.tasksPendingBytesMax);
  expect(room.whatIsFull(task('idle', payload))).toMatchObject({ what: 'bytes of tasks of agent idle at this node' });
  expect(room.whatIsFull(task('idle', new Uint8Array(1_000)))).toBeUndefined();
});

test.each([0, limits.payloadBytesMax])('completed requests release their room: %d bytes', (bytes) => {
  const room = new RequestRoom(taskLimits.agentEntryMax);
  const one = task('a', new Uint8Array(bytes));
  const count = fill(room, one);
  for (let i = 0; i < count; i++) room.leave(one);
  expect(fill(room, one)).toBe(count);
  fill(room, status);
  room.leave(status);
  expect(fill(room, status)).toBe(1);
});

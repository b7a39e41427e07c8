import type { Worker } from 'node:worker_threads';
import { expect, test } from 'vitest';
import type { ThreadBoard } from '../../../node/host/threads/thread-board.ts';
import type { ThreadSlot, Work } from '../../../node/host/threads/thread-slot.ts';
import { ThreadTime } from '../../../node/host/threads/thread-time.ts';

/** A thread with one idle agent, examined every second. */
function stage(isShared = false) {
  const thread = { nowMs: 1_000, heardMs: 500, waitedMs: 900, usedMs: 100, busyMs: 0, timesAsked: 0 };
  const worker = {
    performance: { eventLoopUtilization: () => ({ idle: thread.waitedMs }) },
    cpuUsage: async () => {
      thread.timesAsked += 1;
      return { user: thread.usedMs * 1_000, system: 0 };
    },
  } as unknown as Worker;
  const board = {
    nowMs: () => thread.nowMs,
    begunMs: () => 400,
    busyMs: () => thread.busyMs,
    get heardMs() {
      return thread.heardMs;
    },
  } as unknown as ThreadBoard;
  const slot = { number: 0, work: undefined } as ThreadSlot;
  const time = new ThreadTime({ worker, board, isShared, cpuMsMax: 5_000 });
  const lookAfter = (waitedMs: number) => {
    thread.nowMs += 1_000;
    thread.waitedMs += waitedMs;
    thread.usedMs += 1_000 - waitedMs;
    return time.judge([slot]);
  };
  return { thread, slot, time, lookAfter };
}

test('a thread that works without a pause, and without a task, is ended when its time is used up', async () => {
  const { slot, lookAfter } = stage();
  // The first look sees earlier work; counting begins with the second.
  for (let at = 0; at < 7; at++) expect(await lookAfter(0)).toBeUndefined();
  const reason = 'it used more than 5000 ms of processor time outside its tasks';
  expect(await lookAfter(0)).toEqual({ culprit: slot, reason });
});

test('a thread that pauses or gets messages may continue, and an idle one is not even asked', async () => {
  const { thread, lookAfter } = stage();
  for (let at = 0; at < 20; at++) expect(await lookAfter(at % 5 === 0 ? 50 : 0)).toBeUndefined();
  for (let at = 0; at < 20; at++) {
    if (at % 5 === 0) thread.heardMs = thread.nowMs + 500;
    expect(await lookAfter(0)).toBeUndefined();
  }
  await lookAfter(1_000);
  thread.timesAsked = 0;
  for (let at = 0; at < 20; at++) expect(await lookAfter(999)).toBeUndefined();
  expect(thread.timesAsked).toBe(0);
});

test('a task that blocked a shared thread is not charged for the later processor time of others', async () => {
  const { thread, slot, lookAfter } = stage(true);
  slot.work = { task: 't' } as Work;
  const runsFor = async (seconds: number, busyMs: number, waitedMs: number) => {
    for (let at = 0; at < seconds; at++) {
      thread.busyMs += busyMs;
      const overspent = await lookAfter(waitedMs);
      if (overspent !== undefined) return overspent;
    }
    return undefined;
  };
  expect(await runsFor(20, 1_000, 1_000), 'the task blocks').toBeUndefined();
  expect(await runsFor(20, 0, 0), 'others compute').toBeUndefined();
  expect(await runsFor(20, 1_000, 0), 'the task computes').toMatchObject({ culprit: slot });
});

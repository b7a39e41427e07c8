import { describe, expect, test } from 'vitest';
import { ThreadBoard } from '../../../node/host/threads/thread-board.ts';
import type { Work } from '../../../node/host/threads/thread-slot.ts';
import { beginGrace, extendedLeftMs, isBlocked, nextLookMs } from '../../../node/host/threads/thread-time.ts';

const times = { taskTimeoutMs: 30_000, taskGraceMs: 1_000 };

/** A thread that runs a one-hour task. `skewMs`: how far its clock is ahead of the node's. */
function threadWith(skewMs: number) {
  let nowMs = 1_000;
  const board = { nowMs: () => nowMs, heardMs: nowMs + skewMs };
  const work = { task: 't', withinMs: 3_600_000, isLate: false } as Work;
  const thread = {
    responds: true,
    isBlockedAfter(ms: number): boolean {
      nowMs += ms;
      return isBlocked(work, board as ThreadBoard, times, () => {
        if (thread.responds) board.heardMs = nowMs + 0.1 + skewMs;
      });
    },
    nextLookMs: () => nextLookMs(work, work.withinMs, nowMs, times),
  };
  return thread;
}

describe.each([-5, 0, 5])("a thread whose clock is %i ms ahead of the node's", (skewMs) => {
  test('is not blocked as long as it takes each ping', () => {
    const thread = threadWith(skewMs);
    for (let check = 0; check < 5; check++) expect(thread.isBlockedAfter(times.taskTimeoutMs)).toBe(false);
  });

  test('is blocked when a ping has waited for the default time of a task', () => {
    const thread = threadWith(skewMs);
    expect(thread.isBlockedAfter(times.taskTimeoutMs)).toBe(false);
    thread.responds = false;
    expect(thread.isBlockedAfter(times.taskTimeoutMs)).toBe(false);
    expect(thread.isBlockedAfter(times.taskTimeoutMs - 1)).toBe(false);
    expect(thread.isBlockedAfter(1)).toBe(true);
  });
});

test('a timer that fires early does not postpone the check of a ping by another timeout', () => {
  const thread = threadWith(0);
  thread.responds = false;
  expect(thread.isBlockedAfter(thread.nextLookMs())).toBe(false);
  expect(thread.nextLookMs()).toBe(times.taskTimeoutMs);
  expect(thread.isBlockedAfter(times.taskTimeoutMs - 1)).toBe(false);
  expect(thread.nextLookMs()).toBe(1);
});

test('a limit is extended only by the time for which other agents ran since it began', () => {
  const board = ThreadBoard.forSlots(2);
  let nowMs = 1_000;
  board.nowMs = () => nowMs;
  const run = (slot: number | undefined, ms: number): void => {
    board.enter(slot);
    nowMs += ms;
  };
  const work = { task: 't', withinMs: 30_000, isLate: false, othersBeforeMs: 0 } as Work;
  const leftMs = (): number => extendedLeftMs(work, 0, board, times);
  run(1, 7_000);
  run(0, 0);
  board.begin(0);
  run(0, 100);
  run(undefined, 200);
  run(1, 4_000);
  expect(leftMs()).toBe(29_700);
  beginGrace(work, 0, board, times);
  run(1, 2_000);
  run(0, 300);
  expect(leftMs()).toBe(700);
  run(1, 28_700);
  expect(leftMs()).toBe(0);
});

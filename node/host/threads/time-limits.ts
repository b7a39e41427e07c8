import { type TaskTimes, whyLate } from '../../agents/tasks/agent-outputs.ts';
import type { ThreadBoard } from './thread-board.ts';
import type { Work } from './thread-slot.ts';

/**
 * Time until the next check of a task, ms. A task that has more time than the default is also checked in between, to
 * see whether its thread still responds. That interval counts from the last ping, since a timer may fire early. A
 * task in its grace period is checked only at the end of it.
 */
export function nextLookMs(work: Work, leftMs: number, nowMs: number, { taskTimeoutMs }: TaskTimes): number {
  const { withinMs, probe, isLate } = work;
  if (withinMs <= taskTimeoutMs || isLate) return leftMs;
  return Math.min(leftMs, taskTimeoutMs - (nowMs - (probe?.sentMs ?? nowMs)));
}

/**
 * Whether a thread has been blocked for the default time of a task, while one of its tasks has more time than that: the
 * thread has taken no message since the last ping. A thread that responded is pinged again.
 */
export function isBlocked(work: Work, board: ThreadBoard, { taskTimeoutMs }: TaskTimes, ping: () => void): boolean {
  const { task, probe, withinMs, isLate } = work;
  if (task === undefined || withinMs <= taskTimeoutMs || isLate) return false;
  const nowMs = board.nowMs();
  const { heardMs } = board;
  // The two clocks can differ by more than a ping takes, so `heardMs` is compared only with its earlier value.
  if (probe?.heardMs === heardMs) return nowMs - probe.sentMs >= taskTimeoutMs;
  work.probe = { sentMs: nowMs, heardMs };
  ping();
  return false;
}

/**
 * How long a shared thread may be unresponsive while this work waits for it, ms. Another agent may block it for the
 * default time of a task, even if this work has less. A long task allows two timeouts, as in `isBlocked`: one until the
 * ping, and one for its answer.
 */
export const silenceMsMax = ({ task, withinMs }: Work, { taskTimeoutMs }: TaskTimes): number =>
  Math.max(taskTimeoutMs, task === undefined ? withinMs : Math.min(withinMs, 2 * taskTimeoutMs));

/** Time until the limit of a slot's work, ms. */
export function timeLeftMs({ withinMs, isLate, givenMs }: Work, slot: number, board: ThreadBoard): number {
  const begunMs = board.begunMs(slot);
  return withinMs - (board.nowMs() - (begunMs === 0 || isLate ? givenMs : begunMs));
}

/**
 * Time until a slot's work ends its shared thread, ms. The limit is extended by the time for which other agents ran, but
 * at most by the default time of a task, since a thread may always be busy.
 */
export const extendedLeftMs = (work: Work, slot: number, board: ThreadBoard, { taskTimeoutMs }: TaskTimes): number =>
  timeLeftMs(work, slot, board) + Math.min(board.othersBusyMs(slot) - work.othersBeforeMs, taskTimeoutMs);

/** Replaces the time limit of a task, which is over, with the grace period. */
export function beginGrace(work: Work, slot: number, board: ThreadBoard, times: TaskTimes): void {
  work.isLate = true;
  work.otherwise += whyLate(work.withinMs, times);
  work.givenMs = board.nowMs();
  work.othersBeforeMs = board.othersBusyMs(slot);
  work.withinMs = times.taskGraceMs;
}

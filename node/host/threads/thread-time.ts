import type { Worker } from 'node:worker_threads';
import { type TaskTimes, whyLate } from '../../agents/tasks/agent-outputs.ts';
import { cpuIsOver, Overrun } from '../runner/overrun.ts';
import type { ThreadBoard } from './thread-board.ts';
import type { Culprit, ThreadSlot, Work } from './thread-slot.ts';

/** A thread that is idle for less than this share of the time does not pause. */
const pauseShare = 0.01;

export interface ThreadTimeInit {
  worker: Worker;
  board: ThreadBoard;
  isShared: boolean;
  /** Limit for one task, and for code that runs between tasks without a pause. */
  cpuMsMax: number;
  /** Asks the running task of a slot to give up. */
  warn?(slot: ThreadSlot, why: string): void;
}

/** Why a thread must end, and the agent that caused it, if known. */
export interface Overspent {
  culprit: Culprit | undefined;
  reason: string;
}

/** Whether the thread has begun the current work of this slot and not finished it. */
export const isAtIt = ({ number, work }: ThreadSlot, board: ThreadBoard): boolean =>
  work !== undefined && board.begunMs(number) !== 0;

/** Checks the processor time of a thread: for its tasks, and for code that runs on when its task is done. */
export class ThreadTime {
  readonly #init: ThreadTimeInit;
  /** Total idle time of the thread at the last check. */
  #waitedMs = 0;
  /** Time of the last check; 0 if the thread had work then. */
  #lookedMs = 0;
  /** Processor time when the thread was first found running without work and without a pause. */
  #usedBeforeMs: number | undefined;

  constructor(init: ThreadTimeInit) {
    this.#init = init;
  }

  /** Checks the limits; to be called at intervals. An idle thread is not woken for it. */
  async judge(slots: readonly ThreadSlot[]): Promise<Overspent | undefined> {
    const { worker, board } = this.#init;
    const isAtWork = (): boolean => slots.some((slot) => isAtIt(slot, board));
    const isAstray = this.#lookWhetherAstray(isAtWork());
    if (!isAstray) this.#usedBeforeMs = undefined;
    if (!isAstray && !isAtWork()) return undefined;
    const usedMs = await processorTimeMs(worker);
    // The thread may have begun or finished some work in the meantime.
    if (isAtWork()) return this.#judgeTasks(slots, usedMs);
    return isAstray ? this.#judgeRest(slots, usedMs) : undefined;
  }

  /** Whether the thread has run since the last check without work from the node and without a pause. */
  #lookWhetherAstray(isAtWork: boolean): boolean {
    const { worker, board } = this.#init;
    const { idle } = worker.performance.eventLoopUtilization();
    const nowMs = board.nowMs();
    const hasPaused = idle - this.#waitedMs >= pauseShare * (nowMs - this.#lookedMs);
    const isAstray = !isAtWork && !hasPaused && board.heardMs < this.#lookedMs;
    this.#waitedMs = idle;
    this.#lookedMs = isAtWork ? 0 : nowMs;
    return isAstray;
  }

  #judgeRest(slots: readonly ThreadSlot[], usedMs: number): Overspent | undefined {
    const { board, isShared, cpuMsMax } = this.#init;
    this.#usedBeforeMs ??= usedMs;
    const spentMs = usedMs - this.#usedBeforeMs;
    if (spentMs <= cpuMsMax) return undefined;
    // The code that runs at this moment says little about a thread that never pauses, and part of the time may be due
    // to an agent that has left.
    const [busiest] = slots.toSorted((a, b) => board.busyMs(b.number) - board.busyMs(a.number));
    const isKnown = busiest !== undefined && (!isShared || board.busyMs(busiest.number) > spentMs / 2);
    const reason = `it used more than ${cpuMsMax} ms of processor time outside its tasks`;
    if (isKnown) return { culprit: busiest, reason };
    return { culprit: board.busyMs(board.leftoverSlot) > spentMs / 2 ? 'leftover' : undefined, reason };
  }

  #judgeTasks(slots: readonly ThreadSlot[], usedMs: number): Overspent | undefined {
    const { board, isShared, cpuMsMax } = this.#init;
    for (const slot of slots) {
      if (slot.work === undefined || !isAtIt(slot, board)) continue;
      const busyMs = board.busyMs(slot.number);
      const before = slot.work.measured ?? { usedMs, busyMs, spentMs: 0 };
      const sinceMs = usedMs - before.usedMs;
      // The minimum is taken per interval. Over totals, a blocking call would be charged the processor time of others.
      const spentMs = before.spentMs + (isShared ? Math.min(sinceMs, busyMs - before.busyMs) : sinceMs);
      slot.work.measured = { usedMs, busyMs, spentMs };
      if (spentMs <= cpuMsMax) continue;
      const { task } = slot.work;
      slot.work.overrun ??= new Overrun('cpu');
      const verdict = slot.work.overrun.judge(spentMs, cpuMsMax, task, board.nowMs());
      if (verdict === 'ask') this.#init.warn?.(slot, cpuIsOver(cpuMsMax));
      if (verdict !== 'end') continue;
      const what = task === undefined ? 'its start' : `task ${task}`;
      return { culprit: slot, reason: `it took more than ${cpuMsMax} ms of processor time for ${what}` };
    }
    return undefined;
  }
}

/** Node has `cpuUsage` since version 24.6. */
interface MeasuredWorker extends Pick<Worker, 'performance'> {
  cpuUsage?(): Promise<NodeJS.CpuUsage>;
}

/**
 * Processor time that a thread has used, ms, even if the thread is too busy to answer. Without `cpuUsage`, this is the
 * time in which the thread's event loop was not idle. Rejects when the thread has ended.
 */
async function processorTimeMs(worker: MeasuredWorker): Promise<number> {
  if (worker.cpuUsage === undefined) return worker.performance.eventLoopUtilization().active;
  const { user, system } = await worker.cpuUsage();
  return (user + system) / 1_000;
}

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

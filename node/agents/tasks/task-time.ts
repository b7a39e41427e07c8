import { kindOf, type TaskKind } from '../model/task-id.ts';

/**
 * The longest time for which a sender's host asks an agent to accept a message, ms; after it, the host asks again. So
 * only a message with a later deadline got its time from the sender.
 */
export const messageAskMs = 30_000;

interface TimedTask {
  task: string;
  /** Whether the task merges a branch. */
  merges?: boolean | undefined;
  /** Time until the deadline, ms; undefined without a deadline. */
  leftMs: number | undefined;
}

/** Time limits of tasks, ms. */
export interface TaskTimes {
  /** Limit for a task without a deadline, or with an earlier one. */
  taskTimeoutMs: number;
  /** Grace period in which the code has to give up or end after it was asked to. */
  taskGraceMs: number;
}

/**
 * Whether a task was given more time than the default. `leftMs`: time until its deadline. As a difference of two times with
 * fractions, it can exceed the default by a rounding error.
 */
export const hasOwnTime = ({ type }: TaskKind, leftMs: number): boolean =>
  Math.round(leftMs) > messageAskMs && (type === 'client' || type === 'message' || type === 'reply');

/**
 * Time until a task's signal asks the code to give up, ms: until the deadline, and never less than the default. The
 * sender of a message waits no longer than the deadline, so its receiver is asked one grace period earlier.
 */
export function taskTimeMs({ task, merges, leftMs }: TimedTask, { taskTimeoutMs, taskGraceMs }: TaskTimes): number {
  if (leftMs === undefined || merges === true) return taskTimeoutMs;
  const kind = kindOf(task);
  if (kind.type === 'client') return Math.max(taskTimeoutMs, Math.ceil(leftMs));
  return hasOwnTime(kind, leftMs) ? Math.max(taskTimeoutMs, Math.ceil(leftMs) - taskGraceMs) : taskTimeoutMs;
}

/** Reason of the signal that tells the code that its time is over. */
export const timeIsOver = (withinMs: number): string => `the task exceeded its time limit of ${withinMs} ms`;

/** The part of an error message that says which time limit the stopped code exceeded. The grace period follows it. */
export const whyLate = (withinMs: number, { taskTimeoutMs }: Pick<TaskTimes, 'taskTimeoutMs'>): string =>
  ` within ${withinMs} ms, ${withinMs > taskTimeoutMs ? 'its deadline' : 'the time that a task has'}, nor, when it was asked to give up,`;

import { idPattern } from '../../kernel/interface/checks.ts';
import { limits } from '../../kernel/model/settings.ts';
import { type Fields, isObject, parseExactly, plainNumber, whyNotJson } from '../../lib/json.ts';
import { fromBytes } from '../../lib/text.ts';
import type { Address } from '../model/mailbox.ts';
import { kindOf, type TaskKind } from '../model/task.ts';

/**
 * A message to another agent, as an agent's code gives it. It waits in the sender's outbox until it is delivered, however
 * long its receiver is away. It is for the agent that has the name now, and does not reach a later one of that name.
 */
export interface Sending {
  to: Address;
  /** The task that the receiver gets, as JSON. */
  task: unknown;
  /** 0 to 9; tasks with a higher priority run first. Default: 5. */
  priority?: number;
  /** Tasks with the same key from one sender run in order. Default: the sender's name. */
  key?: string;
  /**
   * Deadline in ms after this step, up to 365 days. After it the task is not begun, the answer is `deadlineExceeded`, and
   * the message is a dead letter of its sender. Its outcome is unknown: a copy may have arrived, even after later messages.
   * By default the message never expires, and each attempt has what is left of the sending task's time, at least 30 s.
   */
  ttlMs?: number;
  /**
   * Any JSON requests the answer, which comes as a task `{ reply, ok: true, result }` or `{ reply, ok: false, error }`
   * with `code` and `message` in `error`. If the code is `taskSetAside` or `deadlineExceeded` and an operator retries
   * the task, a second answer brings the outcome. Without `reply`, a message that finds no receiver is a dead letter of its
   * sender, and the event `letterDropped` reports it, or that its task was refused.
   */
  reply?: unknown;
}

/**
 * A task for the agent itself at a later time, which replaces a timer of the same name; or, with `cancel`, only the end
 * of that timer.
 */
export type TimerSetting =
  | { name: string; cancel: true }
  | {
      name: string;
      /** Time from now, ms. Either this or `atMs` is required. */
      afterMs?: number;
      /** Time since 1970, ms, by the wall clock of the agent's host. */
      atMs?: number;
      /** Interval at which the task is repeated from then on, at least 100 ms. */
      everyMs?: number;
      /** The task that the agent gets, as JSON. */
      task: unknown;
    };

/** The messages and timers that a task produces beside the agent's new state. */
export interface AgentOutputs {
  send: Sending[];
  timers: TimerSetting[];
}

export const noOutputs: AgentOutputs = { send: [], timers: [] };

const isId = (value: unknown): boolean => typeof value === 'string' && idPattern.test(value);
const isMs = (value: unknown, min: number): boolean => Number.isSafeInteger(value) && Number(value) >= min;
const maybe = (value: unknown, check: (value: unknown) => boolean): boolean => value === undefined || check(value);

/** Reads the outputs of an agent's code, which are untrusted input. A string says what is wrong with them. */
export function readOutputs(bytes: Uint8Array): AgentOutputs | string {
  let given: unknown;
  try {
    given = parseExactly(fromBytes(bytes));
  } catch {
    return 'send and timers are not JSON';
  }
  if (!isObject(given)) return 'send and timers are not in an object';
  const { send = [], timers = [] } = given;
  if (!Array.isArray(send)) return 'send is not a list';
  if (!Array.isArray(timers)) return 'timers is not a list';
  for (const one of [...send, ...timers]) if (isObject(one)) readOwnNumbers(one);
  const notPlain = whyNotPlain(given);
  if (notPlain !== undefined) return `send and timers are not plain JSON: ${notPlain}`;
  const wrong = firstOf(send, 'send', whatIsWrongWithSending) ?? firstOf(timers, 'timers', whatIsWrongWithTimer);
  return wrong ?? { send: send as Sending[], timers: timers as TimerSetting[] };
}

/**
 * Other languages may write 30000.0 for 30000. Only these fields are converted; the payload for agents stays as it is.
 */
function readOwnNumbers(one: Fields): void {
  for (const name of ['priority', 'ttlMs', 'afterMs', 'atMs', 'everyMs'])
    if (name in one) one[name] = plainNumber(one[name]);
}

function whyNotPlain(given: object): string | undefined {
  try {
    return whyNotJson(given, Object.prototype);
  } catch (error) {
    return (error as Error).message;
  }
}

function firstOf(list: unknown[], name: string, check: (value: unknown) => string | undefined): string | undefined {
  for (const [i, value] of list.entries()) {
    const wrong = check(value);
    if (wrong !== undefined) return `${name}[${i}]: ${wrong}`;
  }
  return undefined;
}

function whatIsWrongWithSending(value: unknown): string | undefined {
  if (!isObject(value)) return 'it is not an object';
  const { to, task, priority, key, ttlMs } = value;
  const isType = isObject(to) && isId(to['type']) && maybe(to['key'], (k) => typeof k === 'string');
  const isTopic = isObject(to) && isId(to['topic']) && to['type'] === undefined;
  const isContainers =
    isObject(to) && Object.keys(to).length === 1 && (isId(to['container']) || to['broadcast'] === true);
  if (!isId(to) && !isType && !isTopic && !isContainers) {
    return '"to" is neither a name, nor { type, key }, nor { topic }, nor { container }, nor { broadcast: true }';
  }
  if (task === undefined) return 'it has no "task"';
  if (!maybe(priority, (p) => isMs(p, 0) && Number(p) <= limits.taskPriorityMax)) {
    return `"priority" is not 0 to ${limits.taskPriorityMax}`;
  }
  if (!maybe(ttlMs, (ms) => isMs(ms, 1) && Number(ms) <= limits.messageTtlMsMax)) {
    return `"ttlMs" is not 1 to ${limits.messageTtlMsMax} ms`;
  }
  return maybe(key, isId) ? undefined : '"key" is not a name';
}

function whatIsWrongWithTimer(value: unknown): string | undefined {
  if (!isObject(value)) return 'it is not an object';
  const { name, cancel, afterMs, atMs, everyMs, task } = value;
  if (!isId(name)) return '"name" is not a name';
  if (cancel === true) return undefined;
  if (task === undefined) return 'it has no "task"';
  if ((afterMs === undefined) === (atMs === undefined)) return 'it needs either "afterMs" or "atMs"';
  if (!maybe(afterMs, (ms) => isMs(ms, 0)) || !maybe(atMs, (ms) => isMs(ms, 0))) return 'its time is not whole ms';
  const isOften = (ms: unknown): boolean => isMs(ms, limits.timerEveryMsMin);
  return maybe(everyMs, isOften) ? undefined : `"everyMs" is not ${limits.timerEveryMsMin} ms or more`;
}

/**
 * The default timeout of one attempt to deliver a message, ms. So only a message with a later deadline has a time limit
 * that its sender chose.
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

import type { Context } from '../../kernel/interface/context.ts';
import type { Outcome } from '../../kernel/interface/operation.ts';
import { interrupted } from '../../kernel/interface/span.ts';
import { toErrorBody } from '../../kernel/model/errors.ts';
import { limits, taskPriorityDefault } from '../../kernel/model/settings.ts';
import type { DeadLetter, MessageOf, TaskResult } from '../../kernel/wire/message.ts';
import { parseExactly } from '../../lib/json.ts';
import { fromBytes, noBytes, reasonBytes, toBytes, whyIn } from '../../lib/text.ts';
import { isOtherContent } from '../model/duplicate-requests.ts';
import { agentErrors } from '../model/errors.ts';
import type { AgentMessage, AwaitedAnswer, Mailbox } from '../model/mailbox.ts';
import { isOwnTask, lateAnswerIdOf, replyIdOf } from '../model/task.ts';
import { isOver, type ResultTable } from './result-table.ts';
import type { QueuedTask, StepDraft, TaskClients } from './task-queue.ts';

interface Waiting {
  sequence: number;
  /** Called once a majority of the replicas has the step. */
  done: () => void;
  /** The task that is answered. It goes to the next host if this one ends first. */
  task: QueuedTask | undefined;
  /** Called if this host ends first. */
  failed?: (() => void) | undefined;
}

/** The limit that was reached, and its maximum. */
type Full = Pick<MessageOf<'taskAnswer'>, 'full' | 'fullMax'>;

/**
 * Requests to an agent that have no answer yet, and callbacks that wait until a majority of the replicas has a step.
 * The caller limits their number.
 */
export class TaskAnswers {
  readonly #queuedBytes: Context['queuedBytes'];
  readonly #out: Context['out'];
  readonly #agent: string;
  readonly #queueMax: number;
  readonly #queueBytesMax: number;
  readonly #clients: TaskClients;
  /**
   * Unanswered tasks, by the node that asked and the task id: a task that the same node asks for again is answered
   * once.
   */
  readonly #unansweredTasks = new Map<string, QueuedTask>();
  #waitingAnswers: Waiting[] = [];

  constructor({ queuedBytes, out, settings }: Context, agent: string, clients: TaskClients) {
    this.#queuedBytes = queuedBytes;
    this.#out = out;
    this.#agent = agent;
    this.#clients = clients;
    this.#queueMax = settings.agentQueueMax;
    this.#queueBytesMax = (settings.quotas ?? limits).agentQueueBytesMax;
  }

  /**
   * The limit that one more task would exceed; undefined if none. A duplicate of a finished task gets twice the limit,
   * so that it is not reported as refused. The agent's own tasks are exempt: they are few, and may be what drains the
   * queue. So is a merge, which sustained load would otherwise starve.
   */
  whatIsFull({ kind, payload, wasAdmitted, merge }: QueuedTask, isDone: boolean): Full | undefined {
    if (wasAdmitted || isOwnTask(kind) || merge !== undefined) return undefined;
    const share = isDone ? 2 : 1;
    const what = `tasks of agent ${this.#agent}`;
    if (this.#unansweredTasks.size >= this.#queueMax * share) return { full: what, fullMax: this.#queueMax };
    const bytes = this.#queuedBytes;
    const hasCapacity = isDone
      ? bytes.of(this.#agent) + payload.byteLength <= this.#queueBytesMax * share
      : bytes.hasCapacity(this.#agent, payload.byteLength);
    return hasCapacity ? undefined : { full: `bytes of ${what}`, fullMax: bytes.max };
  }

  /** Whether the same node asked for the task before, in which case it gets one answer. */
  isAsked(task: QueuedTask): boolean {
    const before = this.#unansweredTasks.get(keyOf(task));
    if (before === undefined) return false;
    // A different task with the same id is ignored until the first has its result: the node that asked sends it again,
    // and is answered then.
    if (isOtherContent(before.contentHash, task.contentHash)) return true;
    before.request = task.request;
    before.progress ||= task.progress;
    before.firstSentMs ??= task.firstSentMs;
    // A message is sent repeatedly, with a short deadline each time: one that waits must not expire before its
    // turn.
    before.deadlineMs = Math.max(before.deadlineMs, task.deadlineMs);
    return true;
  }

  ask(task: QueuedTask): void {
    this.#unansweredTasks.set(keyOf(task), task);
    this.#queuedBytes.add(this.#agent, task.payload.byteLength);
    if (task.trace === undefined) return;
    task.span = this.#out.startSpan(task.trace, { kind: 'task', agent: this.#agent, task: task.task });
  }

  /** Removes a task that will not run: its time is up, or the agent no longer needs it. */
  drop(task: QueuedTask): void {
    this.#remove(task, 'taskDropped');
  }

  /** `error` ends the span of a traced task. */
  #remove(task: QueuedTask, error: string | undefined): void {
    const known = this.#unansweredTasks.get(keyOf(task));
    if (known === undefined) return;
    this.#unansweredTasks.delete(keyOf(task));
    this.#queuedBytes.add(this.#agent, -known.payload.byteLength);
    if (known.span === undefined) return;
    this.#out.endSpan(known.replicationSpan, error === interrupted ? error : undefined);
    this.#out.endSpan(known.span, error);
    known.span = undefined;
    known.replicationSpan = undefined;
  }

  /** Like `await`, for a step that was recorded just now and is on its way to the replicas. */
  awaitNew(task: QueuedTask, result: TaskResult): void {
    if (task.span !== undefined) {
      const { sequence } = result;
      task.replicationSpan = this.#out.startSpan(task.span, { kind: 'replicate', agent: this.#agent, sequence });
    }
    this.await(task, result);
  }

  await(task: QueuedTask, result: TaskResult, sequence = result.sequence): void {
    this.#waitingAnswers.push({ sequence, done: () => this.answer(task, result), task });
  }

  /** Calls `done` once a majority of the replicas has the step and this host may acknowledge it. */
  afterStep(sequence: number, done: () => void, failed?: () => void): void {
    this.#waitingAnswers.push({ sequence, done, task: undefined, failed });
  }

  /** Answers all tasks whose steps are durable on a majority of the replicas. */
  acknowledge(durableSequence: number): void {
    if (!this.#waitingAnswers.some(({ sequence }) => sequence <= durableSequence)) return;
    const due: Waiting[] = [];
    const later: Waiting[] = [];
    for (const one of this.#waitingAnswers) (one.sequence <= durableSequence ? due : later).push(one);
    this.#waitingAnswers = later;
    for (const { done } of due) done();
  }

  refuse(task: QueuedTask, refusal: string): void {
    this.#send(task, { task: task.task, agent: this.#agent, ok: false, value: noBytes, refusal });
  }

  /** Refuses a task that was accepted and cannot be answered now; it can be sent again. */
  giveBack(task: QueuedTask): void {
    this.#remove(task, interrupted);
    this.refuse(task, 'agentNotReady');
  }

  /** Refuses a task with `backlogFull`; it can be sent again. */
  turnAway(task: QueuedTask, full: Full & { retryAfterMs: number }): void {
    this.#remove(task, 'backlogFull');
    const answer = { task: task.task, agent: this.#agent, ok: false, value: noBytes, refusal: 'backlogFull' };
    this.#send(task, { ...answer, ...full });
  }

  /** Sends a progress value to the nodes that asked for progress. */
  progress({ task: id, contentHash }: QueuedTask, number: number, value: Uint8Array): void {
    const progress = { agent: this.#agent, task: id, number, value, ...(contentHash !== undefined && { contentHash }) };
    for (const task of this.#unansweredTasks.values()) {
      if (task.task === id && task.progress) this.#clients.progress(task, progress);
    }
  }

  /** Stops answering. Returns the tasks whose answers still waited for a majority. */
  end(): QueuedTask[] {
    const waiting = this.#waitingAnswers;
    this.#waitingAnswers = [];
    for (const task of this.#unansweredTasks.values()) this.#remove(task, interrupted);
    for (const { failed } of waiting) failed?.();
    return waiting.flatMap(({ task }) => task ?? []);
  }

  /** Answers at once. The caller knows that the step is durable and that this host may acknowledge it. */
  answer(task: QueuedTask, { ok, value, valueDropped, cancelled, aside, contentHash }: TaskResult): void {
    let refusal = valueDropped ? 'resultDropped' : '';
    if (cancelled === true) refusal = 'taskCancelled';
    if (aside !== undefined) refusal = 'taskSetAside';
    this.#remove(task, refusal || (ok ? undefined : 'taskFailed'));
    const answerValue = aside === undefined ? value : reasonBytes(aside.reason, { tries: aside.tries });
    const answer = { task: task.task, agent: this.#agent, ok: ok && refusal === '', value: answerValue, refusal };
    const named = aside === undefined ? answer : { ...answer, retry: task.retry };
    this.#send(task, contentHash === undefined ? named : { ...named, contentHash });
  }

  #send(task: QueuedTask, answer: MessageOf<'taskAnswer'>): void {
    if (task.merge === undefined) this.#clients.answer(task, answer);
    else task.merge.answered(answer);
  }
}

const keyOf = (task: QueuedTask): string => `${task.origin}/${task.task}`;

/**
 * Late answers: how the sender of a dead-lettered message gets the answer after all. The sender was told `taskSetAside`
 * and remembers the `reply` value of its message. When an operator retries the message, the receiver sends the outcome
 * as a message of its own, in the step that ends the task. So the answer is sent once, from whichever host, and the
 * sender accepts it once, by the value that it remembers.
 */

/** The awaited answers with `more` added. Only the newest are kept, within the limits on number and bytes. */
export function withAwaited(
  awaited: readonly AwaitedAnswer[],
  more: readonly AwaitedAnswer[],
  awaitedMax: number = limits.awaitedMax,
): AwaitedAnswer[] {
  const all = [...awaited, ...more].slice(-awaitedMax);
  let bytes = 0;
  const firstKept = all.findLastIndex((one) => {
    bytes += toBytes(JSON.stringify(one)).byteLength;
    return bytes > limits.awaitedBytesMax;
  });
  return all.slice(firstKept + 1);
}

/**
 * The outcome of a dead-lettered message; undefined while it is still dead-lettered, and if an operator cancelled it.
 */
export function outcomeOfRetry(
  { task, ok, value, tries, aside, cancelled }: StepDraft,
  agent: string,
): Outcome<'task'> | undefined {
  if (tries !== undefined || aside !== undefined || cancelled === true) return undefined;
  if (ok) return { ok, result: { agent, task, value } };
  return { ok, error: toErrorBody(agentErrors.taskFailed({ agent, task, reason: whyIn(value).reason })) };
}

/** The message with which a receiver tells a sender the outcome of its dead-lettered message. */
export const lateAnswer = (
  { task, agent, answer }: { task: string; agent: string; answer: object },
  { answerTo }: Required<Pick<DeadLetter, 'answerTo'>>,
  sequence: number,
): AgentMessage => ({
  id: lateAnswerIdOf(task),
  sequence,
  to: answerTo,
  task: answer,
  priority: taskPriorityDefault,
  key: agent,
});

/**
 * How a sender treats an incoming task. `run`: the task as it is, or a late answer with the payload that the code
 * expects. `wait`: the sender has yet to learn that its message was dead-lettered. `heard`: this answer came before.
 * `unknown`: the sender does not remember the message any more. `evicted`: see `Mail.evicted`.
 */
export function howToTake(
  task: QueuedTask,
  { letters, awaited = [] }: Mailbox,
  results: Pick<ResultTable, 'get'>,
  evicted: readonly string[],
): { run: QueuedTask } | 'wait' | 'heard' | 'unknown' {
  if (task.kind.type !== 'lateAnswer' || task.retry !== '') return { run: task };
  const { message } = task.kind;
  const result = results.get(task.task);
  // A mere attempt, such as one that the host's end cut short, is no result yet: the answer comes anew.
  if (result !== undefined && (isOver(result) || result.aside !== undefined)) return { run: task };
  if (letters.some(({ id }) => id === message)) return 'wait';
  const known = awaited.find(({ id }) => id === message);
  // An evicted message has a reply's result as well, but that reply said only `taskSetAside`.
  if (known === undefined && evicted.includes(message)) return 'unknown';
  if (known === undefined) return results.get(replyIdOf(message)) === undefined ? 'unknown' : 'heard';
  const answer = parseExactly(fromBytes(task.payload)) as object;
  return { run: { ...task, payload: toBytes(JSON.stringify({ ...answer, reply: known.reply })) } };
}

import type { Context } from '../../kernel/interface/context.ts';
import { interrupted } from '../../kernel/interface/span.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { MessageOf, TaskResult } from '../../kernel/wire/message.ts';
import { noBytes, reasonBytes } from '../../lib/text.ts';
import { isOtherContent } from '../model/duplicate-requests.ts';
import { isOwnTask } from '../model/task.ts';
import type { QueuedTask, TaskClients } from './task-queue.ts';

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

  await(task: QueuedTask, result: TaskResult): void {
    this.#waitingAnswers.push({ sequence: result.sequence, done: () => this.answer(task, result), task });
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

  /** Refuses a task that was accepted and has not run. By default it can be sent again. */
  giveBack(task: QueuedTask, refusal = 'agentNotReady'): void {
    this.#remove(task, interrupted);
    this.refuse(task, refusal);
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
  answer(task: QueuedTask, result: TaskResult): void {
    const { ok, value, valueDropped, cancelled, aside, contentHash } = result;
    let refusal = valueDropped ? 'resultDropped' : '';
    if (cancelled === true) refusal = 'taskCancelled';
    if (aside !== undefined) refusal = 'taskSetAside';
    this.#remove(task, refusal || (ok ? undefined : 'taskFailed'));
    const answerValue = aside === undefined ? value : reasonBytes(aside.reason, { tries: aside.tries });
    const answer = { task: task.task, agent: this.#agent, ok: ok && refusal === '', value: answerValue, refusal };
    // That an expired message is queued again must not pass for the answer to the message itself.
    const named = aside === undefined && result.task === task.task ? answer : { ...answer, retry: task.retry };
    this.#send(task, contentHash === undefined ? named : { ...named, contentHash });
  }

  #send(task: QueuedTask, answer: MessageOf<'taskAnswer'>): void {
    if (task.merge === undefined) this.#clients.answer(task, answer);
    else task.merge.answered(answer);
  }
}

const keyOf = (task: QueuedTask): string => `${task.origin}/${task.task}`;

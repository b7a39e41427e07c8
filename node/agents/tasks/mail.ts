import type { Context } from '../../kernel/interface/context.ts';
import { toErrorBody } from '../../kernel/model/errors.ts';
import { limits, quotaOf, taskPriorityDefault } from '../../kernel/model/settings.ts';
import { traceField } from '../../kernel/model/trace-context.ts';
import type { DeadLetter, TaskResult, TraceContext } from '../../kernel/wire/message.ts';
import { jsonBytes, reasonBytes, whyIn } from '../../lib/text.ts';
import { agentErrors } from '../model/errors.ts';
import type { Delivery } from '../model/inspection.ts';
import type { Address, Outgoing } from '../model/mailbox.ts';
import type { StepChanges } from '../model/state-change.ts';
import {
  decisionIdOf,
  isOwnTask,
  kindOf,
  lateAnswerIdOf,
  messageId,
  replyIdOf,
  returnIdOf,
  timerTaskId,
} from '../model/task.ts';
import { type AgentOutputs, readOutputs } from './agent-outputs.ts';
import { Courier, type CourierHost, type MailCarrier } from './courier.ts';
import { MessageDrops } from './delivery.ts';
import { type MailTable, type StoredMessage } from './mail-table.ts';
import { answerOf, noReceiver, unusableResult, withReply } from './message-outcomes.ts';
import { type Directory, outgoingOf, returnedIn } from './outgoing.ts';
import type { QueuedTask, StepDraft } from './task-queue.ts';
import { Timers } from './timers.ts';

/** The sending agent's instance. */
export interface MailHost extends CourierHost {
  /** Another object whenever the instance continues from other rows. */
  readonly mailTable: MailTable;
  /** The largest task that the agent's code may send. */
  readonly messageBytesMax: number;
  /** Adds the next step, after a call of `Mail.onStep`. */
  record(step: StepDraft): TaskResult;
  /** Records a step without a task. */
  settle(): void;
}

/**
 * A sender name that is unique among all agents that ever existed. If an operator lets an agent continue from an earlier
 * step (`restoredAtIndex`), other agents may know messages of the steps that it takes again, so the new ones need other
 * ids. An agent that came from another cluster adds its move: the other log may create a namesake at the same index.
 */
export function senderOf({ agent, created, restoredAtIndex, arrivedBy }: Sender): string {
  const suffix = restoredAtIndex ?? arrivedBy;
  return `${agent}:${created}${suffix === undefined ? '' : `.${suffix}`}`;
}

interface Sender {
  agent: string;
  /** Log index of the agent's creation. */
  created: number;
  restoredAtIndex?: number | undefined;
  arrivedBy?: number | undefined;
}

const jsonNull = jsonBytes(null);

/**
 * An agent's outgoing messages and timers, on its host: what a step does to their rows, and what operators do to those
 * that are dead letters. `Courier` and `Timers` do the work between the steps. An agent without mail has neither.
 */
export class Mail {
  readonly #context: Context;
  readonly #agent: string;
  /** The agent's name in message ids, from `senderOf`. */
  readonly #sender: string;
  readonly #instance: MailHost;
  readonly #carrier: MailCarrier;
  readonly #drops: MessageDrops;
  #working: { table: MailTable; courier: Courier; timers: Timers } | undefined;

  constructor(
    context: Context,
    { agent, sender }: { agent: string; sender: string },
    instance: MailHost,
    carrier: MailCarrier,
  ) {
    this.#context = context;
    this.#agent = agent;
    this.#sender = sender;
    this.#instance = instance;
    this.#carrier = carrier;
    this.#drops = new MessageDrops(context, agent);
  }

  get #table(): MailTable {
    return this.#instance.mailTable;
  }

  get #isIdle(): boolean {
    const { messages, timers } = this.#table.counts;
    return this.#working === undefined && messages + timers === 0;
  }

  get #workers(): { courier: Courier; timers: Timers } {
    const table = this.#table;
    if (this.#working?.table === table) return this.#working;
    this.clear();
    const [context, instance, carrier] = [this.#context, this.#instance, this.#carrier];
    const names = { agent: this.#agent, sender: this.#sender };
    const courier = new Courier({ ...names, context, table, instance, carrier, drops: this.#drops });
    const timers = new Timers(context, table, instance, carrier.wakeups);
    table.watcher = {
      onQueued: (message) => courier.onQueued(message),
      onTimerSet: (order, dueMs) => timers.onSet(order, dueMs),
    };
    this.#working = { table, courier, timers };
    return this.#working;
  }

  /** Forgets all messages in flight and their outcomes: this node is no longer the host, or has other rows. */
  clear(): void {
    if (this.#working === undefined) return;
    this.#working.courier.close();
    this.#working.table.watcher = undefined;
    this.#working = undefined;
  }

  /** The limit at which the outbox admits no new tasks of clients; undefined below. Other tasks may be what drains it. */
  whatIsFull(): { full: string; fullMax: number } | undefined {
    const { messages, bytes } = this.#table.counts;
    const outboxMax = quotaOf(this.#context.settings, 'outboxMax');
    const outboxBytesMax = quotaOf(this.#context.settings, 'outboxBytesMax');
    if (messages >= outboxMax) return { full: `undelivered messages of agent ${this.#agent}`, fullMax: outboxMax };
    if (bytes < outboxBytesMax) return undefined;
    return { full: `bytes of undelivered messages of agent ${this.#agent}`, fullMax: outboxBytesMax };
  }

  deliveryOf(message: StoredMessage): Delivery {
    return this.#working?.courier.deliveryOf(message) ?? 'waiting';
  }

  // ---- steps ----

  /**
   * Prepares the messages and timers of a task for `onStep`, and writes nothing. `leftMs`: time until the task's deadline. A
   * string says what is wrong with them.
   */
  prepare(task: string, outputs: Uint8Array, leftMs: number, trace?: TraceContext): Outgoing | string {
    const read = readOutputs(outputs);
    if (typeof read === 'string') return read;
    const outgoing = this.#outgoingOf(read, this.#carrier, this.#sendersTimeMs(task, leftMs), trace);
    if (typeof outgoing === 'string') this.#reportRefused(task, read, outgoing);
    return outgoing;
  }

  #outgoingOf(outputs: AgentOutputs, directory: Directory, sendersMs: number, trace?: TraceContext): Outgoing | string {
    return outgoingOf(outputs, {
      context: this.#context,
      directory,
      agent: this.#agent,
      payloadBytesMax: this.#instance.messageBytesMax,
      unsent: this.#workers.courier.unsent,
      sendersMs,
      trace,
    });
  }

  /** Reports a refused task that the agent gave itself: nobody waits for its answer. */
  #reportRefused(task: string, { send: [first] }: AgentOutputs, why: string): void {
    if (first === undefined || !isOwnTask(kindOf(task))) return;
    this.#drops.report({ to: first.to, code: 'taskFailed', message: `Its task ${task} was refused: ${why}.` });
  }

  /**
   * The time that a task passes on to its messages, ms: what is left of its own. A task that brings an answer continues
   * the request, so it has what is left of the request's time. Timers have no time to pass on.
   */
  #sendersTimeMs(task: string, leftMs: number): number {
    const kind = kindOf(task);
    if (kind.type === 'timer') return 0;
    return kind.type === 'reply' ? this.#workers.courier.leftMsOf(kind.message) : leftMs;
  }

  /** Writes the rows of the step that is about to be added. `aside`: the dead letter that its task was so far. */
  onStep(step: StepDraft, changes?: Pick<StepChanges, 'mail' | 'trace'>, aside?: DeadLetter): void {
    const sequence = this.#instance.sequence + 1;
    // A step that only records an attempt ends no task.
    const kind = step.tries === undefined ? kindOf(step.task) : undefined;
    if (kind?.type === 'lateAnswer') this.#table.stopAwaiting(kind.message);
    if (!this.#isIdle) {
      const { courier, timers } = this.#workers;
      courier.settle(sequence, kind?.type === 'reply' ? kind.message : undefined);
      if (kind?.type === 'timer') timers.onOver(step.task, sequence);
    }
    if (changes?.mail !== undefined) this.#add(changes.mail, sequence);
    if (aside?.answerTo !== undefined && kind !== undefined && step.aside === undefined)
      this.#addLateAnswer(step, aside.answerTo, sequence, changes?.trace);
  }

  #add({ messages, timers, unaddressed }: Outgoing, sequence: number): void {
    const table = this.#table;
    for (const [place, { name, set }] of timers.entries()) {
      const id = timerTaskId(this.#sender, `${sequence}-${place}`);
      if (set === undefined) table.removeTimer(name);
      else table.setEncodedTimer({ name, id, ...set.head }, set.payload, sequence);
    }
    for (const { place, index, isReturn, head, payload, reply } of messages) {
      const id = messageId(this.#sender, sequence, place, index);
      table.addEncoded({ id: isReturn ? returnIdOf(id) : id, sequence, ...head }, payload, reply);
    }
    for (const to of unaddressed) this.#drops.report({ to, ...noReceiver });
  }

  // ---- late answers ----
  //
  // The sender of a message that its receiver dead-lettered was told `taskSetAside`, and keeps the `reply` of the message.
  // When an operator retries it, the receiver sends the outcome as a message of its own, in the step that ends the task. So
  // the answer is sent once, from whichever host. After a cancellation it is `null`, which only ends the sender's wait.

  #addLateAnswer(step: StepDraft, to: string, sequence: number, trace: TraceContext | undefined): void {
    const agent = this.#agent;
    // A relay has only accepted the message, and sends its receiver's answer later.
    const isRelayed = step.ok && this.#context.modules.systemTypeOf(agent)?.relay !== undefined;
    const answer = step.cancelled === true || isRelayed ? jsonNull : this.#answerIn(step);
    const head = { id: lateAnswerIdOf(step.task), sequence, to, priority: taskPriorityDefault, key: agent };
    const payload =
      answer.length > limits.wrappedPayloadBytesMax ? unusableResult(' is too large for a message') : answer;
    this.#table.addEncoded({ ...head, ...traceField(trace) }, payload, undefined);
  }

  #answerIn({ task, ok, value }: StepDraft): Uint8Array {
    const agent = this.#agent;
    if (ok) return answerOf({ ok, result: { agent, task, value } });
    return answerOf({ ok, error: toErrorBody(agentErrors.taskFailed({ agent, task, reason: whyIn(value).reason })) });
  }

  /**
   * How the agent treats a late answer to its message `id`. `run`: the task with the payload that the code expects.
   * `wait`: the agent has yet to learn that its message was dead-lettered. `heard`: the code needs no answer any more.
   * `unknown`: the agent knows no such message. `mail`: a relay has returned the message, and the code does not run.
   */
  howToTake(task: QueuedTask, id: string): { run: QueuedTask } | { mail: Outgoing } | 'wait' | 'heard' | 'unknown' {
    const { results } = this.#instance;
    const table = this.#table;
    const result = results.get(task.task);
    // A mere attempt, such as one that the host's end cut short, is no result yet: the answer comes anew.
    if (task.retry !== '' || (result !== undefined && result.tries === undefined)) return { run: task };
    if (task.kind.type === 'lateAnswer' && task.kind.isReturn) {
      const mail = returnedIn(task.payload, this.#agent, this.#context.wallMs);
      return mail === undefined ? 'unknown' : { mail };
    }
    if (table.deadLetter(id) !== undefined) return 'heard';
    if (table.payloadOf(id) !== undefined) return 'wait';
    if (task.payload[0] === jsonNull[0]) return 'heard';
    const reply = table.awaitedReplyOf(id);
    if (reply === undefined) return results.get(replyIdOf(id)) === undefined ? 'unknown' : 'heard';
    return { run: task.hasReply ? task : { ...task, payload: withReply(task.payload, reply), hasReply: true } };
  }

  // ---- between steps ----

  /** Whether a queued task of the agent's own is still needed. */
  isWanted({ task, payload, kind }: Pick<QueuedTask, 'task' | 'payload' | 'kind'>): boolean {
    if (kind.type === 'reply') return this.#workers.courier.isWanted(kind.message, payload);
    return kind.type !== 'timer' || this.#workers.timers.isWanted(task, payload);
  }

  /** Sends durable messages, fires timers that are due, and settles answered messages. */
  pump(durableSequence: number): void {
    if (this.#isIdle) return;
    const { courier, timers } = this.#workers;
    courier.send(durableSequence);
    if (timers.fire() || courier.needsStep) this.#instance.settle();
  }

  /** Like `pump`, and repeats what was refused or dropped. */
  tick(durableSequence: number): void {
    this.#working?.courier.tick();
    this.#working?.timers.tick();
    this.pump(durableSequence);
  }

  /** Sends the messages whose turn has come, and gives the agent its replies. No step is written for the answers. */
  send(durableSequence: number): void {
    this.#working?.courier.send(durableSequence);
  }

  // ---- operators ----

  /** Queues a dead-lettered message again. Returns the step that has done so; undefined if `id` is no such dead letter. */
  retry(id: string, request: string): TaskResult | undefined {
    return this.#decide(id, request, (deadLetter, sequence) => {
      const anew = deadLetter.address && this.#anew(deadLetter, deadLetter.address);
      if (typeof anew === 'string') return { ok: false, value: reasonBytes(anew) };
      if (anew === undefined) this.#table.retry(deadLetter, sequence);
      else {
        this.#table.cancel(deadLetter);
        this.#add(anew, sequence);
      }
      return { ok: true, value: jsonNull };
    });
  }

  /** A returned message goes to its relay alone, also if it was sent to a topic. */
  #anew(deadLetter: StoredMessage, address: Address): Outgoing | string {
    const { to, task, priority, key, reply, trace } = this.#table.whole(deadLetter);
    const directory = to === '' ? this.#carrier : { resolve: () => [to], identityOf: () => undefined };
    return this.#outgoingOf({ send: [{ to: address, task, priority, key, reply }], timers: [] }, directory, 0, trace);
  }

  /** Deletes a dead-lettered message. Returns the step that has done so; undefined if `id` is no such dead letter. */
  cancel(id: string): TaskResult | undefined {
    return this.#decide(id, undefined, (deadLetter, sequence) => {
      this.#workers.courier.onCancelled(sequence);
      this.#table.cancel(deadLetter);
      return { ok: false, value: reasonBytes('it was cancelled'), cancelled: true };
    });
  }

  #decide(
    id: string,
    retry: string | undefined,
    write: (deadLetter: StoredMessage, sequence: number) => Omit<StepDraft, 'task'>,
  ): TaskResult | undefined {
    if (kindOf(id).type !== 'message') return undefined;
    const instance = this.#instance;
    const task = decisionIdOf(id, retry);
    const deadLetter = this.#table.deadLetter(id);
    if (deadLetter === undefined) return instance.results.get(id)?.aside ? undefined : instance.results.get(task);
    return instance.record({ task, ...write(deadLetter, instance.sequence + 1) });
  }
}

import type { Context } from '../../kernel/interface/context.ts';
import type { Outcome, TaskOperation } from '../../kernel/interface/operation.ts';
import { errorCodeOf } from '../../kernel/interface/span.ts';
import type { ErrorBody } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import type { Delivery } from '../model/inspection.ts';
import { replyIdOf } from '../model/task.ts';
import { messageAskMs } from './agent-outputs.ts';
import type { MailWakeups, MessageDrops } from './delivery.ts';
import type { MailTable, StoredMessage } from './mail-table.ts';
import {
  answerOf,
  changeableErrors,
  errorCodeIn,
  expired,
  finalErrors,
  mayHaveArrived,
  noReceiver,
  refusals,
  undelivered,
  unknownAfter,
  whySetAside,
  withReply,
} from './message-outcomes.ts';
import { type Entry, MessageWindow, type Queue, requestOf } from './message-window.ts';
import type { Directory } from './outgoing.ts';
import { type OwnQueue, ownTask } from './own-tasks.ts';
import type { ResultTable } from './result-table.ts';

/** The sending agent's instance. */
export interface CourierHost extends OwnQueue {
  readonly results: Pick<ResultTable, 'get'>;
  /** Sequence number of the newest step. */
  readonly sequence: number;
  /** Calls `send`, if the instance may send now. */
  sendMail(): void;
}

/** How messages reach other agents. */
export interface MailCarrier extends Directory {
  readonly wakeups: MailWakeups;
  /** One name for all names that may mean the same agent. */
  receiverOf(name: string): string;
  /** Sends a task to an agent, wherever it runs. */
  ask(operation: TaskOperation, done: (outcome: Outcome<'task'>) => void, trace?: TraceContext): void;
  /**
   * Whether this host may acknowledge steps. If another host may have taken over, nothing is sent: the messages may
   * come from steps that were lost.
   */
  mayAcknowledge(): boolean;
  /** Whether this cluster is a site of a home. */
  isAtSite(): boolean;
  /** Whether the agent came with the restore of this whole cluster. */
  isRestored(agent: string): boolean;
}

export interface CourierInit {
  context: Context;
  agent: string;
  /** The agent's name in message ids, from `senderOf`. */
  sender: string;
  table: MailTable;
  instance: CourierHost;
  carrier: MailCarrier;
  drops: MessageDrops;
}

/**
 * Most messages in flight: to one agent, in all, and their size. Each receiver may have one beyond the last two, so that
 * those that are away hold up no other. The quota of the entry node bounds those.
 */
const inFlightToMax = 16;
const inFlightMax = 256;
const inFlightBytesMax = 16 * 1024 * 1024;
/** While the queued replies are larger, nothing is sent that asks for another. */
const repliesBytesMax = 32 * 1024 * 1024;
/** Most expired messages that are read at a time, and most replies behind which more are read. */
const expiringMax = 256;
/** Each attempt reads the payload, so the pause before the next one is longer by one ms for this many bytes. */
const retryBytesPerMs = 8 * 1024;
/** Time for which a message of a backup waits for an unknown receiver, ms. */
export const receiverWaitMs = 30_000;

/**
 * Delivers the queued messages of one instance. A message is sent once the step that produced it is durable, and sent
 * again under the same id until its outcome is known or its `ttlMs` is over. It leaves its queue in the step that settles
 * it, so a host that takes over knows what is left.
 */
export class Courier {
  readonly #context: Context;
  readonly #init: CourierInit;
  readonly #table: MailTable;
  readonly #carrier: MailCarrier;
  readonly #window: MessageWindow;
  /** Another instance may have sent the messages of the steps up to this one. */
  readonly #inheritedThrough: number;
  /** The queues to visit: at once, when another step is durable, and at the next tick. */
  #touched: Set<Queue>;
  readonly #awaitingStep = new Set<Queue>();
  readonly #awaitingTick = new Set<Queue>();
  /** Entries for which the next step has something to write. */
  readonly #settling = new Set<Entry>();
  /** Entries whose reply has yet to run. */
  readonly #replying = new Set<Entry>();
  #repliesBytes = 0;
  #inFlight = 0;
  #inFlightBytes = 0;
  #durableSequence = 0;
  /** The last step that has cancelled a dead letter. */
  #cancelledAt = 0;
  /** No message after `last` expires before `dueMs`. */
  #expiry: { dueMs: number; last?: StoredMessage } = { dueMs: Number.NEGATIVE_INFINITY };
  #isClosed = false;

  constructor(init: CourierInit) {
    this.#context = init.context;
    this.#init = init;
    this.#table = init.table;
    this.#carrier = init.carrier;
    this.#window = new MessageWindow(init.table);
    this.#inheritedThrough = init.instance.sequence;
    this.#touched = new Set(this.#window.queues());
  }

  /** Ignores the answers that are still on their way. */
  close(): void {
    this.#isClosed = true;
  }

  readonly unsent = (to: string): number => this.#window.unsent(to);

  deliveryOf(message: StoredMessage): Delivery {
    const entry = this.#window.get(requestOf(message));
    if (entry?.answer !== undefined) return 'answered';
    return entry?.isInFlight ? 'sent' : 'waiting';
  }

  /** What is left of the time of the message whose answer is named after `request`, ms. */
  leftMsOf(request: string): number {
    const entry = this.#window.get(request);
    return entry === undefined ? 0 : this.#leftMs(entry);
  }

  #leftMs({ message: { dueMs } }: Entry): number {
    return dueMs === undefined ? 0 : dueMs - this.#table.clockMs;
  }

  /**
   * Whether a queued reply is still needed. It may come from an earlier instance. If it has an error that a retry can
   * change, it is valid only if this instance got the same error.
   */
  isWanted(request: string, payload: Uint8Array): boolean {
    const entry = this.#window.get(request);
    if (entry === undefined || entry.reply === payload) return entry !== undefined;
    const code = errorCodeIn(payload);
    const own = entry.answer && errorCodeOf(entry.answer);
    return code === own || (!changeableErrors.has(code) && !changeableErrors.has(own));
  }

  // ---- what steps do to the queues ----

  onQueued(message: StoredMessage): void {
    const queue = this.#window.onQueued(message);
    if (queue !== undefined) this.#awaitingStep.add(queue);
    const { time, dueMs } = message;
    if (time?.isChosen !== true || dueMs === undefined) return;
    if (dueMs <= (this.#expiry.last?.dueMs ?? Number.NEGATIVE_INFINITY)) this.#expiry = { dueMs };
    else this.#expiry.dueMs = Math.min(this.#expiry.dueMs, dueMs);
  }

  onCancelled(sequence: number): void {
    this.#cancelledAt = sequence;
  }

  get needsStep(): boolean {
    return this.#settling.size > 0;
  }

  /**
   * Writes what is known by step `sequence`. Any step settles a message whose answer nobody gets. Otherwise the step of its
   * reply does; `request` names that message.
   */
  settle(sequence: number, request: string | undefined): void {
    const replied = request === undefined ? undefined : this.#window.get(request);
    if (replied !== undefined) this.#remove(replied, sequence);
    for (const entry of this.#settling) {
      if (!this.#replying.has(entry)) this.#remove(entry, sequence);
      else {
        // The reply may take long. Meanwhile no host sends the message again, so later ones need not wait.
        entry.message = this.#table.markUndeliverable(entry.message);
        this.#afterWrite(entry, sequence);
      }
    }
  }

  #remove(entry: Entry, sequence: number): void {
    const { message, answer } = entry;
    const { id, wantsReply } = message;
    // An operator may still retry a message that its receiver dead-lettered.
    const reply = wantsReply && answer && errorCodeOf(answer) === 'taskSetAside' && this.#table.replyOf(id);
    if (reply) this.#table.await(id, new Uint8Array(reply));
    if (answer?.ok === false && this.#isDeadLetter(entry, answer.error)) {
      const reason = whySetAside(message, answer.error);
      this.#table.setAside(message, reason);
      this.#init.drops.reportDeadLetter(message, reason);
    } else this.#table.remove(message);
    this.#stopReplying(entry);
    this.#window.onGone(entry, sequence);
    this.#afterWrite(entry, sequence);
  }

  /**
   * A message that has expired, or that found no receiver and has no reply to say so, waits for an operator. The node's own
   * agents keep what they have asked for until the reply. All else that they send is an answer, as a late one is, and
   * nobody needs an answer whose asker is gone.
   */
  #isDeadLetter({ message: { wantsReply }, hasExpired, sender }: Entry, { code }: ErrorBody): boolean {
    const isOwn = this.#context.modules.systemTypeOf(this.#init.agent) !== undefined;
    if (hasExpired) return !(isOwn && wantsReply);
    return undelivered.has(code) && !wantsReply && !isOwn && sender !== '';
  }

  #afterWrite(entry: Entry, sequence: number): void {
    if (entry.lanePassesAt === Number.POSITIVE_INFINITY) entry.lanePassesAt = sequence;
    this.#settling.delete(entry);
    this.#awaitingStep.add(entry.queue);
  }

  // ---- sending ----

  /** Repeats what was refused or has to wait for a time. `send` has to follow. */
  tick(): void {
    this.#touchAll(this.#awaitingTick);
    for (const entry of this.#replying) if (entry.reply !== undefined) this.#submitReply(entry, entry.reply);
  }

  #touchAll(queues: Set<Queue>): void {
    if (queues.size === 0) return;
    for (const queue of queues) this.#touched.add(queue);
    queues.clear();
  }

  /** Sends the messages whose turn has come, and gives the agent its replies. It writes no rows. */
  send(durableSequence: number): void {
    if (durableSequence !== this.#durableSequence) this.#touchAll(this.#awaitingStep);
    this.#durableSequence = durableSequence;
    if (this.#table.counts.messages > 0) this.#pullExpired();
    const touched = this.#touched;
    if (touched.size === 0) return;
    this.#touched = new Set();
    for (const queue of touched) {
      const alike = this.#window.alike(queue);
      const receiver = this.#carrier.receiverOf(queue.to);
      const same = alike.filter(({ to }) => to === queue.to || this.#carrier.receiverOf(to) === receiver);
      for (const other of same) touched.delete(other);
      this.#visit(same);
    }
  }

  /** A message expires on time, however far back in its queue it is. */
  #pullExpired(): void {
    const { clockMs } = this.#table;
    const expiry = this.#expiry;
    if (expiry.dueMs > clockMs || this.#replying.size + this.#settling.size >= expiringMax) return;
    let count = 0;
    expiry.dueMs = Number.POSITIVE_INFINITY;
    for (const message of this.#table.expiring(expiry.last)) {
      const { dueMs = 0 } = message;
      if (dueMs > clockMs || count++ === expiringMax) {
        expiry.dueMs = dueMs;
        return;
      }
      expiry.last = message;
      this.#touched.add(this.#window.pull(message).queue);
    }
  }

  /**
   * Goes through the windows of all names of one receiver. Messages with one key form a lane, of which only the first
   * unanswered one is in flight, so that none overtakes another. A relay only stores its messages, so the round trips
   * would be all of their time: its lanes are pipelined, and each message names the one that it follows.
   */
  #visit(queues: readonly Queue[]): void {
    const durable = this.#durableSequence;
    for (const queue of queues) {
      this.#window.refill(queue);
      this.#window.purge(queue, durable);
    }
    const readThrough = Math.min(...queues.map((queue) => queue.readThrough));
    const heldLanes = new Set<string>();
    /** By lane, the last message in flight. */
    const pipelined = new Map<string, string>();
    const isToRelay = this.#context.modules.systemTypeOf(queues[0]?.to ?? '')?.relay !== undefined;
    /** By sender, the first step with a message that a later host might still send. */
    const firstSteps = new Map<string, number>();
    const { clockMs } = this.#table;
    for (const entry of this.#window.merged(queues)) {
      const { id, key, position, sequence, isRetried } = entry.message;
      const firstStep = Math.min(entry.step, firstSteps.get(entry.sender) ?? entry.step);
      firstSteps.set(entry.sender, firstStep);
      if (entry.goneAt === undefined && sequence <= durable) {
        entry.seenMs ??= this.#context.nowMs;
        if (this.#isOpen(entry)) this.#endIfOver(entry, clockMs);
        if (this.#isOpen(entry) && position <= readThrough && !heldLanes.has(key))
          this.#try(entry, firstStep, pipelined.get(key));
        if (this.#replying.has(entry) && entry.reply === undefined) this.#reply(entry);
      } else this.#awaitingStep.add(entry.queue);
      const isRefused = (entry.lanePassesAt ?? 0) > durable;
      if (isRefused) this.#awaitingStep.add(entry.queue);
      if (!isRefused && (entry.answer !== undefined || entry.goneAt !== undefined)) continue;
      // The messages in flight behind a retried one do not name it.
      if (isToRelay && entry.isInFlight && !isRefused && !isRetried) pipelined.set(key, id);
      else heldLanes.add(key);
    }
  }

  #isOpen({ answer, isInFlight, goneAt }: Entry): boolean {
    return answer === undefined && !isInFlight && goneAt === undefined;
  }

  #endIfOver(entry: Entry, clockMs: number): void {
    const { message } = entry;
    if (message.to === '' || message.isUndeliverable) this.#answer(entry, { ok: false, error: noReceiver });
    else if (message.time?.isChosen === true && (message.dueMs ?? 0) <= clockMs) {
      entry.hasExpired = true;
      this.#end(entry, expired(message));
    }
  }

  #try(entry: Entry, firstStep: number, follows: string | undefined): void {
    const { message, queue, notBeforeMs = 0 } = entry;
    const isAgentBusy = this.#inFlight >= inFlightMax || this.#inFlightBytes + message.bytes > inFlightBytesMax;
    // The next answer leads here again.
    if (queue.inFlight >= (isAgentBusy ? 1 : inFlightToMax)) return;
    const mustWait = this.#context.nowMs < notBeforeMs || (message.wantsReply && this.#repliesBytes > repliesBytesMax);
    if (mustWait || !this.#carrier.mayAcknowledge()) return void this.#awaitingTick.add(queue);
    // A message may have moved to a site with its sender. It must not reach an agent of the site's owner there, and its
    // receiver's name may begin with that of the site.
    const [agent] = this.#carrier.resolve(message.to, () => 0, this.#init.agent);
    if (agent === undefined) return this.#end(entry, { ok: false, error: noReceiver });
    const payload = this.#table.payloadOf(message.id);
    const settledBelow = this.#markOf(entry, firstStep);
    // The reads may have met damaged rows.
    if (payload !== undefined && this.#carrier.mayAcknowledge())
      this.#attempt(entry, { agent, payload: new Uint8Array(payload), settledBelow, ...(follows && { follows }) });
  }

  /**
   * The low-water mark of a message: the step below which its sender has settled all messages to this receiver, which
   * retains results until they are below it. The mark passes a message only once the settling step is durable, and never
   * passes a dead letter: a copy of it may have arrived, and an operator may send it again.
   */
  #markOf({ message, sender }: Entry, firstStep: number): number {
    if (this.#cancelledAt > this.#durableSequence) return 0;
    return Math.min(firstStep, this.#table.lowestDeadStep(message.to, sender));
  }

  /** The time that the receiver is given, ms. */
  #askMsOf(entry: Entry): number {
    const leftMs = Math.min(limits.taskTtlMsMax, Math.ceil(this.#leftMs(entry)));
    return Math.max(entry.message.time?.isChosen === true ? 1 : this.#context.settings.messageTryMs, leftMs);
  }

  #attempt(entry: Entry, parts: Pick<TaskOperation, 'agent' | 'payload' | 'settledBelow' | 'follows'>): void {
    const { id, priority, key, wantsReply, created, trace, bytes } = entry.message;
    const { out, settings } = this.#context;
    const operation: TaskOperation = {
      type: 'task',
      ...parts,
      task: id,
      ttlMs: this.#askMsOf(entry),
      priority,
      key,
      ...(created !== undefined && { created }),
      ...(wantsReply && { answerTo: this.#init.agent }),
    };
    const span = trace && out.startSpan(trace, { kind: 'send', agent: parts.agent, task: id });
    const done = (outcome: Outcome<'task'>): void => {
      out.endSpan(span, errorCodeOf(outcome));
      if (this.#isClosed) return;
      this.#countInFlight(entry, -1);
      if (!outcome.ok && mayHaveArrived(outcome.error)) entry.mayHaveArrived = true;
      if (outcome.ok || this.#isFinal(entry, outcome.error)) this.#end(entry, outcome);
      else entry.notBeforeMs = this.#context.nowMs + settings.retryIntervalMs + Math.floor(bytes / retryBytesPerMs);
      this.#touched.add(entry.queue);
      this.#carrier.wakeups.onAnswer(this.#init.instance);
    };
    this.#countInFlight(entry, 1);
    this.#carrier.ask(operation, done, trace);
  }

  #countInFlight(entry: Entry, sign: 1 | -1): void {
    entry.isInFlight = sign === 1;
    entry.queue.inFlight += sign;
    this.#inFlight += sign;
    this.#inFlightBytes += sign * entry.message.bytes;
  }

  // ---- outcomes ----

  /** A restored agent starts before its cluster can take over the sites, where a receiver of the backup may be. */
  #isFinal(entry: Entry, { code }: ErrorBody): boolean {
    const isEarly = code === 'agentUnknown' && this.#context.nowMs - (entry.seenMs ?? 0) < receiverWaitMs;
    return finalErrors.has(code) && !(isEarly && this.#isForeign(entry) && this.#carrier.isRestored(this.#init.agent));
  }

  /** Whether the message was made before a restore or a move, or in a branch. A late answer has no sender in its id. */
  #isForeign({ sender }: Entry): boolean {
    return sender !== '' && sender !== this.#init.sender;
  }

  /** If nobody asked for the answer, a failure is reported to operators, since no agent learns of it. */
  #end(entry: Entry, last: Outcome<'task'>): void {
    const { message } = entry;
    if (entry.goneAt !== undefined) return;
    const code = errorCodeOf(last);
    if (code === 'siteRefuses' || code === 'agentUnknown') entry.lanePassesAt = Number.POSITIVE_INFINITY;
    const outcome = last.ok || !this.#hidesArrival(entry, last.error) ? last : unknownAfter(last.error, message);
    this.#answer(entry, outcome);
    // A message that a site has refused keeps its receiver, or the next host would reply with the wrong error.
    if (errorCodeOf(outcome) === 'agentUnknown') this.#settling.add(entry);
    // With `resultDropped` the task was done, and only its result is no longer known.
    if (outcome.ok || message.wantsReply || outcome.error.code === 'resultDropped') return;
    this.#init.drops.report({ task: message.id, to: message.to, ...outcome.error });
  }

  #answer(entry: Entry, outcome: Outcome<'task'>): void {
    const { to, wantsReply } = entry.message;
    // A relay that has accepted a message sends its receiver's answer later.
    const isRelayed =
      this.#context.modules.systemTypeOf(to)?.relay !== undefined &&
      (outcome.ok || outcome.error.code === 'resultDropped');
    entry.answer = outcome;
    (wantsReply && !isRelayed ? this.#replying : this.#settling).add(entry);
  }

  /**
   * True if reporting this refusal would hide that an earlier attempt may have taken effect, so that the sender might
   * have the work done twice. `agentUnknown` is safe, since the effects were deleted with the agent, unless the agent
   * may have moved to another cluster: the sender is at a site, or has addressed the agent by its site.
   */
  #hidesArrival(entry: Entry, { code }: ErrorBody): boolean {
    const { to, sequence, isRetried } = entry.message;
    const mayLiveOn = this.#carrier.isAtSite() || this.#carrier.receiverOf(to) !== to;
    if (!refusals.has(code) || (code === 'agentUnknown' && !mayLiveOn)) return false;
    return (entry.mayHaveArrived ?? isRetried) === true || sequence <= this.#inheritedThrough || this.#isForeign(entry);
  }

  #reply(entry: Entry): void {
    const { message, answer } = entry;
    const known = this.#init.instance.results.get(replyIdOf(requestOf(message)));
    // An operator has cancelled the reply of an earlier instance while the message was outside the window.
    if (known !== undefined && known.tries === undefined) {
      this.#stopReplying(entry);
      return void this.#settling.add(entry);
    }
    const reply = this.#table.replyOf(message.id);
    if (reply === undefined || answer === undefined) return;
    entry.reply = withReply(answerOf(answer), reply);
    this.#repliesBytes += entry.reply.length;
    this.#submitReply(entry, entry.reply);
  }

  /**
   * The task that brings the answer continues the request, so it has the rest of the request's time. The minimum stays
   * below `messageAskMs`, so that `hasOwnTime` is false, and is renewed while the task waits.
   */
  #submitReply(entry: Entry, payload: Uint8Array): void {
    const { instance } = this.#init;
    const ttlMs = Math.max(messageAskMs - 1, Math.min(limits.taskTtlMsMax, this.#leftMs(entry)));
    const task = ownTask(this.#context, replyIdOf(requestOf(entry.message)), entry.message.trace, ttlMs);
    if (!instance.isAsked(task)) instance.submit({ ...task, payload });
  }

  #stopReplying(entry: Entry): void {
    if (this.#replying.delete(entry)) this.#repliesBytes -= entry.reply?.length ?? 0;
  }
}

import type { Context } from '../../kernel/interface/context.ts';
import type { Outcome, TaskOperation } from '../../kernel/interface/operation.ts';
import { errorCodeOf } from '../../kernel/interface/span.ts';
import { type ErrorBody, type ErrorCode, errors, refusal } from '../../kernel/model/errors.ts';
import { limits, taskPriorityDefault } from '../../kernel/model/settings.ts';
import { traceField } from '../../kernel/model/trace-context.ts';
import type { DeadLetter, TraceContext } from '../../kernel/wire/message.ts';
import { parseExactly, whyNotJson } from '../../lib/json.ts';
import { fromBytes, toBytes } from '../../lib/text.ts';
import { blobOfResult, resultBlobField } from '../model/blob-references.ts';
import type { Delivery } from '../model/inspection.ts';
import {
  type AgentMessage,
  type AwaitedAnswer,
  fitted,
  isEmpty,
  type Mailbox,
  mailboxOf,
  readTimerId,
  type Timer,
  type Unsent,
  withoutTraces,
} from '../model/mailbox.ts';
import type { Envelope } from '../model/system-types.ts';
import { isOwnTask, kindOf, messageId, readMessageId, replyIdOf, timerTaskId } from '../model/task.ts';
import {
  type AgentOutputs,
  messageAskMs,
  noOutputs,
  readOutputs,
  type Sending,
  type TimerSetting,
} from './agent-outputs.ts';
import { LowWaterMarks, type MailWakeups, MessageDrops, UndeliveredMessages } from './delivery.ts';
import { type MailboxFull, whyMailboxFull } from './mailbox-capacity.ts';
import { lateAnswer, outcomeOfRetry, withAwaited } from './task-answers.ts';
import type { QueuedTask, StepDraft } from './task-queue.ts';

/** The sending agent's instance. */
export interface MailHost {
  readonly mailbox: Mailbox;
  /** Sequence number of the newest step. */
  readonly sequence: number;
  /** Queues a task for the agent itself. */
  submit(task: QueuedTask): void;
  /**
   * Whether the agent has the task and has not finished it. If so, the queued task's deadline is extended to this
   * one's.
   */
  isAsked(task: QueuedTask): boolean;
  /** Records a step without a task, in which settled messages leave the mailbox. */
  settle(): void;
  /** Calls `send`, if the instance may send now. */
  sendMail(): void;
}

/** How `Mail` reaches other agents. */
interface MailCarrier {
  readonly wakeups: MailWakeups;
  /** The agents that an address stands for now; empty if there are none. */
  resolve(to: Sending['to'], unsent: Unsent, from: string): string[];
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

/** Errors that settle a message, with the exception in `#isFinal`. After any other error the message is sent again. */
const final: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'taskFailed',
  'taskCancelled',
  'taskSetAside',
  'resultDropped',
  'agentUnknown',
  // The receiving agent was deleted meanwhile.
  'outcomeUnknown',
  'bodyMalformed',
  'siteRefuses',
  'siteAnswerInvalid',
]);

/** Errors that guarantee that the attempt had no effect. */
const refusals: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'agentUnknown',
  'agentNotReady',
  'backlogFull',
  'leaderUnknown',
  'notMember',
  'siteRefuses',
  'siteUnreachable',
]);

/** Final errors after which the same message may still take effect, if another instance sends it again. */
const changeable: ReadonlySet<unknown> = new Set<ErrorCode>(['taskSetAside', 'agentUnknown', 'siteRefuses']);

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

/** Most messages in flight, in total and to one agent: a receiver that does not answer does not hold up the others. */
const inFlightMax = 256;
const inFlightToMax = 16;
/** Time for which a message of a backup waits for an unknown receiver, ms. */
export const receiverWaitMs = 30_000;
const noIds: readonly string[] = [];
const none: ErrorBody = {
  code: 'agentUnknown',
  message: 'No agent has that address. Nothing was changed. Send the message to an existing agent.',
  details: {},
};

/**
 * Times of a message, ms: when it could first be sent, its deadline, its first attempt, and the earliest next attempt.
 */
interface Attempts {
  seenMs: number;
  endMs: number | undefined;
  sinceMs: number | undefined;
  notBeforeMs: number;
  /** Whether an earlier attempt, of this instance or of another one, may have reached the receiver. */
  mayHaveArrived: boolean;
}

/**
 * An agent's outgoing messages and timers, on its host. A message is sent once the step that produced it is durable,
 * and sent again under the same id until its outcome is known. Timers fire as tasks for the agent itself. Both leave
 * the mailbox in the step that settles them, so a host that takes over knows what is left, and each takes effect once.
 */
export class Mail {
  readonly #context: Context;
  readonly #agent: string;
  /** The agent's name in message ids, from `senderOf`. */
  readonly #sender: string;
  readonly #instance: MailHost;
  readonly #carrier: MailCarrier;
  readonly #inFlight = new Set<string>();
  /** Number of messages in flight, by receiver. */
  readonly #inFlightTo = new Map<string, number>();
  readonly #attempts = new Map<string, Attempts>();
  /** When each timer is due, by this host's monotonic clock. */
  readonly #dueMs = new Map<string, number>();
  /** Outcomes of messages that are still in the mailbox. */
  readonly #answers = new Map<string, Outcome<'task'>>();
  readonly #deliveryState = [this.#inFlight, this.#inFlightTo, this.#attempts, this.#dueMs, this.#answers];
  readonly #undelivered = new UndeliveredMessages((message) => this.#laneOf(message));
  readonly #marks: LowWaterMarks;
  readonly #drops: MessageDrops;
  #evicted: readonly string[] = noIds;
  /** The first step in which this instance created messages. Another instance may have sent those of earlier steps. */
  #ownFrom: number | undefined;

  /** `sender`: the name from `senderOf`. */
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
    this.#marks = new LowWaterMarks(sender, (name) => carrier.receiverOf(name));
    this.#drops = new MessageDrops(context, agent);
  }

  /**
   * The dead-lettered messages whose answers this instance has stopped awaiting, to admit newer ones. They are known
   * for as long as the results of their first answers may be.
   */
  get evicted(): readonly string[] {
    return this.#evicted;
  }

  // ---- what a step does to the mailbox ----

  /**
   * The mailbox after a step. `over`: the task that ended with the step, if any; `outputs`: the messages and timers
   * that it produced; `leftMs`: time until the deadline of that task. A string or `MailboxFull` says which limit the
   * mailbox would exceed. `trace` is stored with the new messages and timers if it fits.
   */
  after(
    sequence: number,
    over: string,
    outputs: AgentOutputs,
    leftMs = 0,
    trace?: TraceContext,
  ): Mailbox | string | MailboxFull {
    const left = this.over(over);
    if (outputs.send.length === 0 && outputs.timers.length === 0) return left;
    this.#ownFrom ??= sequence;
    const messages = [...left.letters];
    let timers = [...left.timers];
    for (const [i, setting] of outputs.timers.entries()) timers = this.#set(timers, setting, `${sequence}-${i}`, trace);
    const unread: Sending[] = [];
    const unsent = this.#countUnsent(left.letters);
    const sendersMs = this.#sendersTimeMs(over, leftMs);
    for (const [i, sending] of outputs.send.entries()) {
      const more = this.#messagesOf(sending, {
        sequence,
        place: i,
        sendersMs,
        unsent: (agent) => unsent.get(agent) ?? 0,
      });
      if (more.length === 0) unread.push(sending);
      messages.push(...(trace === undefined ? more : more.map((message) => ({ ...message, trace }))));
      for (const { to } of more) unsent.set(to, (unsent.get(to) ?? 0) + 1);
    }
    const isOwn = timers.map((timer) => !left.timers.includes(timer));
    const judge = (before: Mailbox, after: Mailbox): string | MailboxFull | undefined => {
      const own = {
        letters: after.letters.slice(left.letters.length),
        timers: after.timers.filter((_, at) => isOwn[at]),
      };
      const { type } = kindOf(over);
      const isClients = type === 'client' || type === 'command';
      // A relay asks for a reply to each message but its receiver's answers.
      const isAnswer = this.#isRelay(this.#agent) && outputs.send.every(({ reply }) => reply === undefined);
      return whyMailboxFull({ left: before, own, after, isClients, isAnswer }, this.#context.settings);
    };
    const traced = mailboxOf({ ...left, letters: messages, timers });
    const whyTraced = judge(left, traced);
    const after = whyTraced === undefined ? traced : withoutTraces(traced);
    const why = after === traced ? whyTraced : judge(withoutTraces(left), after);
    if (typeof why === 'string') this.#reportRefused(over, outputs.send, why);
    if (why !== undefined) return why;
    for (const { to } of unread) this.#drops.report({ to, ...none });
    return after;
  }

  /** Reports a refused task that the agent gave itself: nobody waits for its answer. */
  #reportRefused(task: string, [first]: readonly Sending[], why: string): void {
    if (first === undefined || !isOwnTask(kindOf(task))) return;
    this.#drops.report({ to: first.to, code: 'taskFailed', message: `Its task ${task} was refused: ${why}.` });
  }

  /** The mailbox after the step that ends a task. A string says what is wrong with the task's outputs. */
  afterTask(
    sequence: number,
    task: string,
    outputs: Uint8Array | undefined,
    leftMs: number,
    trace?: TraceContext,
  ): Mailbox | string | MailboxFull {
    const read = outputs === undefined ? noOutputs : readOutputs(outputs);
    return typeof read === 'string' ? read : this.after(sequence, task, read, leftMs, trace);
  }

  /** The mailbox after a step that ends `task`, or no task, and produces no messages or timers. */
  over(task: string): Mailbox {
    const before = this.#instance.mailbox;
    if (isEmpty(before)) return before;
    const { letters: stored } = before;
    const settled = new Set(stored.filter((message) => this.#isSettledBy(message, task)));
    const awaited = this.#awaitedAfter(before, settled, task);
    const isFired = before.timers.some(({ id }) => id === task);
    const timers = isFired
      ? before.timers.flatMap((timer) => (timer.id === task ? this.#nextOf(timer) : [timer]))
      : before.timers;
    const isChanged = settled.size > 0 || stored.some((message) => this.#foundNoReceiver(message));
    if (!isFired && !isChanged && awaited === before.awaited) return before;
    const messages = isChanged ? this.#messagesLeft(stored, settled) : stored;
    return mailboxOf({ letters: messages, timers, ...(awaited !== undefined && { awaited }) });
  }

  /**
   * A message that found no receiver stays until its reply has run, which may take long. Its receiver is cleared
   * meanwhile, so that no host sends it again and later messages need not wait. A message that a site has refused keeps
   * its receiver, or the next host would reply with the wrong error.
   */
  #messagesLeft(messages: readonly AgentMessage[], settled: ReadonlySet<AgentMessage>): AgentMessage[] {
    const left = messages.filter((message) => !settled.has(message));
    return left.map((message) => (this.#foundNoReceiver(message) ? { ...message, to: '' } : message));
  }

  #foundNoReceiver({ id, to }: AgentMessage): boolean {
    const answer = this.#answers.get(id);
    return to !== '' && answer?.ok === false && answer.error.code === 'agentUnknown';
  }

  /** An operator may still retry a dead-lettered message, so its answer is awaited until it arrives. */
  #awaitedAfter({ awaited }: Mailbox, settled: ReadonlySet<AgentMessage>, task: string): Mailbox['awaited'] {
    const deadLettered = [...settled].flatMap(({ id, reply }) => {
      const answer = this.#answers.get(id);
      const isDeadLetter = answer?.ok === false && answer.error.code === 'taskSetAside';
      return isDeadLetter && reply !== undefined ? [{ id, reply }] : [];
    });
    if (deadLettered.length > 0) return this.#await(awaited ?? [], deadLettered);
    if (awaited === undefined) return undefined;
    const kind = kindOf(task);
    return kind.type === 'lateAnswer' ? awaited.filter(({ id }) => id !== kind.message) : awaited;
  }

  #await(awaited: readonly AwaitedAnswer[], more: readonly AwaitedAnswer[]): AwaitedAnswer[] {
    const { quotas, resultsMax } = this.#context.settings;
    const kept = withAwaited(awaited, more, quotas?.awaitedMax);
    const evicted = [...awaited, ...more].filter((one) => !kept.includes(one)).map(({ id }) => id);
    if (evicted.length > 0) this.#evicted = [...this.#evicted, ...evicted].slice(-resultsMax);
    return kept;
  }

  /**
   * Adds the late answer to `mailbox`, if the step ends a message that was dead-lettered as `aside`: so far its sender
   * knows only that the message was dead-lettered.
   */
  withLateAnswer(
    mailbox: Mailbox,
    sequence: number,
    step: StepDraft,
    aside: DeadLetter | undefined,
    trace?: TraceContext,
  ): Mailbox {
    const { answerTo } = aside ?? {};
    const outcome = answerTo === undefined ? undefined : outcomeOfRetry(step, this.#agent);
    if (answerTo === undefined || outcome === undefined) return mailbox;
    // A relay has only accepted the message, and sends its receiver's answer later.
    if (outcome.ok && this.#isRelay(this.#agent)) return mailbox;
    this.#ownFrom ??= sequence;
    const about = { task: step.task, agent: this.#agent, answer: replyOf(outcome) };
    const message = { ...lateAnswer(about, { answerTo }, sequence), ...traceField(trace) };
    const after = fitted(mailboxOf({ ...mailbox, letters: [...mailbox.letters, message] }));
    if (typeof after !== 'string') return after;
    this.#drops.report({
      task: message.id,
      to: answerTo,
      code: 'backlogFull',
      message: `There is no room for it: ${after}.`,
    });
    return mailbox;
  }

  /**
   * A message without `reply` is settled by any step once its outcome is known. A message with `reply` is settled by
   * the step of the task that brought the answer.
   */
  #isSettledBy(message: AgentMessage, over: string): boolean {
    return this.#bringsReply(message) ? over === replyIdOf(message.id) : this.#answers.has(message.id);
  }

  /** Whether the outcome comes back as a task. A relay that has accepted a message sends its receiver's answer later. */
  #bringsReply({ id, to, reply }: AgentMessage): boolean {
    if (reply === undefined) return false;
    const answer = this.#answers.get(id);
    return answer === undefined || !this.#isRelay(to) || !(answer.ok || answer.error.code === 'resultDropped');
  }

  #isRelay(agent: string): boolean {
    return this.#context.modules.systemTypeOf(agent)?.relay !== undefined;
  }

  #nextOf(timer: Timer): Timer[] {
    const { everyMs, atMs, id } = timer;
    if (everyMs === undefined) return [];
    // Missed firings are skipped, so that an agent that was away does not get them all at once.
    const times = Math.max(1, Math.ceil((this.#context.wallMs - atMs) / everyMs));
    const { set, fired } = readTimerId(id);
    return [{ ...timer, atMs: atMs + times * everyMs, withinMs: everyMs, id: `${set}.${fired + 1}` }];
  }

  #set(timers: Timer[], setting: TimerSetting, place: string, trace: TraceContext | undefined): Timer[] {
    const others = timers.filter(({ name }) => name !== setting.name);
    if ('cancel' in setting) return others;
    const { name, afterMs, atMs = Math.round(this.#context.wallMs + (afterMs ?? 0)), everyMs, task } = setting;
    const bounds = { ...(afterMs !== undefined && { withinMs: afterMs }), ...(everyMs !== undefined && { everyMs }) };
    return [...others, { name, id: timerTaskId(this.#sender, place), atMs, ...bounds, task, ...traceField(trace) }];
  }

  /** Number of messages that wait here, by receiver. Messages in flight are counted where tasks are sent. */
  #countUnsent(messages: readonly AgentMessage[]): Map<string, number> {
    const unsent = new Map<string, number>();
    for (const { id, to } of messages) {
      if (!this.#inFlight.has(id) && !this.#answers.has(id)) unsent.set(to, (unsent.get(to) ?? 0) + 1);
    }
    return unsent;
  }

  /**
   * The time that a task passes on to its messages, ms: what is left of its own. A task that brings an answer continues
   * the request, so it has what is left of the request's time. Timers have no time to pass on.
   */
  #sendersTimeMs(task: string, leftMs: number): number {
    const kind = kindOf(task);
    if (kind.type === 'timer') return 0;
    if (kind.type !== 'reply') return leftMs;
    const question = this.#messages.find(({ id }) => id === kind.message);
    const { endMs } = (question && this.#attempts.get(question.id)) ?? {};
    return endMs === undefined ? 0 : endMs - this.#context.nowMs;
  }

  #timeOf(ttlMs: number | undefined, sendersMs: number): Pick<AgentMessage, 'time'> {
    if (ttlMs === undefined && sendersMs <= messageAskMs) return {};
    const ms = ttlMs ?? Math.min(limits.taskTtlMsMax, Math.floor(sendersMs));
    const untilMs = Math.round(this.#context.wallMs + ms);
    return { time: { ttlMs: ms, untilMs, isChosen: ttlMs !== undefined } };
  }

  #messagesOf(
    { to, task, priority = taskPriorityDefault, key, ttlMs, reply }: Sending,
    { sequence, place, sendersMs, unsent }: { sequence: number; place: number; sendersMs: number; unsent: Unsent },
  ): AgentMessage[] {
    const found = this.#carrier.resolve(to, unsent, this.#agent);
    // A message without receivers gets an error reply as well.
    const targets = found.length === 0 && reply !== undefined ? [''] : found;
    const envelope = (ttlMsDefault: number): Envelope => ({
      from: { agent: this.#agent },
      task,
      priority,
      expiresMs: Math.round(this.#context.wallMs + (ttlMs ?? ttlMsDefault)),
      ...(typeof to === 'object' && 'topic' in to && { topic: to.topic }),
      ...(reply !== undefined && { reply }),
    });
    return targets.map((target, i) => {
      const relay = this.#context.modules.systemTypeOf(target)?.relay;
      // A relay tells an agent itself that a message has expired. If this host gave the message up as well, because the
      // relay's acknowledgement was lost, the agent would get two replies.
      const expiresAtRelay = relay !== undefined && reply !== undefined && !this.#isRelay(this.#agent);
      return {
        id: messageId(this.#sender, sequence, place, i),
        sequence,
        to: target,
        task: relay === undefined ? task : envelope(relay.ttlMsDefault),
        priority,
        key: key ?? this.#agent,
        ...this.#timeOf(expiresAtRelay ? undefined : ttlMs, sendersMs),
        ...(reply !== undefined && { reply }),
      };
    });
  }

  /**
   * Whether a queued task of the agent's own is still needed. A timer may have been cancelled or reset since its task
   * was queued. If the step that set it was lost, another host may have given its id to a timer with another task or
   * time. A reply may come from an earlier instance. If it has an error that a retry can change, it is valid only if this
   * instance got the same error. Another host may also have delivered the answer before the deduplication window
   * began; then the message is no longer in the mailbox.
   */
  isWanted(task: string, payload: Uint8Array, kind = kindOf(task)): boolean {
    if (kind.type === 'reply') {
      const { message } = kind;
      const isOpen = this.#messages.some(({ id }) => id === message);
      const code = errorCodeIn(payload);
      const answer = this.#answers.get(message);
      return isOpen && (!changeable.has(code) || (answer?.ok === false && answer.error.code === code));
    }
    if (kind.type !== 'timer') return true;
    const timer = this.#instance.mailbox.timers.find(({ id }) => id === task);
    return (
      timer !== undefined &&
      this.#dueMsOf(timer) <= this.#context.nowMs &&
      JSON.stringify(timer.task) === fromBytes(payload)
    );
  }

  /** The pending messages. Their field keeps the name that it has in stored states. */
  get #messages(): readonly AgentMessage[] {
    return this.#instance.mailbox.letters;
  }

  /** How far each message of the mailbox is. */
  deliveries(): Delivery[] {
    return this.#messages.map(({ id }) => {
      if (this.#answers.has(id)) return 'answered';
      return this.#inFlight.has(id) ? 'sent' : 'waiting';
    });
  }

  // ---- sending ----

  /** Sends durable messages that are not in flight, fires timers that are due, and settles answered messages. */
  pump(durableSequence: number): void {
    const messages = this.#messages;
    const { timers } = this.#instance.mailbox;
    this.send(durableSequence);
    for (const timer of timers) {
      const dueMs = this.#dueMsOf(timer);
      if (dueMs > this.#context.nowMs) this.#carrier.wakeups.onTimer(dueMs);
      else this.#submitToSelf(timer.id, () => timer.task, timer.trace);
    }
    const needsStep = (message: AgentMessage): boolean =>
      this.#answers.has(message.id) && (!this.#bringsReply(message) || this.#foundNoReceiver(message));
    if (messages.some(needsStep)) this.#instance.settle();
    this.#forget(messages, timers);
  }

  /** Sends the messages whose turn has come, and gives the agent its replies. No step is written for the answers. */
  send(durableSequence: number): void {
    const messages = this.#messages;
    if (messages.length > 0) this.#marks.look(messages, this.#instance.sequence, durableSequence);
    this.#undelivered.look(messages, this.#instance.sequence, durableSequence);
    // Only the first unanswered message of each lane is in flight, which preserves their order.
    const lanes = new Set<string>();
    for (const message of messages) {
      const lane = this.#laneOf(message);
      const isFirst = !lanes.has(lane) || this.#answers.has(message.id);
      if (message.sequence <= durableSequence) {
        const attempts = this.#attemptsOf(message);
        if (this.#isExpired(message, attempts) && !this.#inFlight.has(message.id)) this.#end(message, expired(message));
        if (isFirst && !this.#inFlight.has(message.id)) this.#take(message, attempts);
      }
      if (!this.#answers.has(message.id)) lanes.add(lane);
    }
  }

  /** Messages with one key to one agent form a lane, in which none may overtake another. */
  #laneOf({ to, key }: AgentMessage): string {
    return `${this.#carrier.receiverOf(to)} ${key}`;
  }

  #attemptsOf({ id, sequence, time }: AgentMessage): Attempts {
    const { nowMs, wallMs } = this.#context;
    let attempts = this.#attempts.get(id);
    if (attempts === undefined) {
      // As for timers: the wall clock tells a new host how much time was left, and no host waits longer than the full
      // time.
      const endMs = time && nowMs + Math.min(time.ttlMs, Math.max(0, time.untilMs - wallMs));
      const isOwn = !this.#isInherited(id) && sequence >= (this.#ownFrom ?? Number.POSITIVE_INFINITY);
      attempts = { seenMs: nowMs, endMs, sinceMs: undefined, notBeforeMs: nowMs, mayHaveArrived: !isOwn };
      this.#attempts.set(id, attempts);
    }
    return attempts;
  }

  /** Whether the deadline that the sender chose has passed without an answer. */
  #isExpired({ id, time }: AgentMessage, { endMs }: Attempts): boolean {
    return time?.isChosen === true && endMs !== undefined && this.#context.nowMs >= endMs && !this.#answers.has(id);
  }

  /** The time that the receiver is given, ms. */
  #askMsOf({ time }: AgentMessage, { endMs = 0 }: Attempts): number {
    const leftMs = Math.ceil(endMs - this.#context.nowMs);
    return time?.isChosen === true ? Math.max(1, leftMs) : Math.max(this.#context.settings.messageTryMs, leftMs);
  }

  #take(message: AgentMessage, attempts: Attempts): void {
    const { id, to, reply } = message;
    const { nowMs } = this.#context;
    const answer = this.#answers.get(id);
    if (answer !== undefined) {
      if (!this.#bringsReply(message)) return;
      // The task that brings the answer continues the request, so it has the rest of the request's time. The minimum
      // stays below `messageAskMs`, so that `hasOwnTime` is false, and is renewed while the task waits.
      const ttlMs = Math.max(messageAskMs - 1, (attempts.endMs ?? nowMs) - nowMs);
      this.#submitToSelf(replyIdOf(id), () => ({ reply, ...replyOf(answer) }), message.trace, ttlMs);
      return;
    }
    if (to === '') this.#answers.set(id, { ok: false, error: none });
    else if (nowMs >= attempts.notBeforeMs && this.#maySend(to)) this.#send(message, attempts);
  }

  /**
   * A message may have moved to a site with its sender. It must not reach an agent of the site's owner there, and its
   * receiver's name may begin with that of the site.
   */
  #send(message: AgentMessage, attempts: Attempts): void {
    const [agent] = this.#carrier.resolve(message.to, () => 0, this.#agent);
    if (agent === undefined) this.#end(message, { ok: false, error: none });
    else if (!this.#undelivered.holdsUp(message)) this.#attempt(message, agent, attempts);
  }

  #maySend(to: string): boolean {
    const hasCapacity = this.#inFlight.size < inFlightMax && (this.#inFlightTo.get(to) ?? 0) < inFlightToMax;
    return hasCapacity && this.#carrier.mayAcknowledge();
  }

  #count(to: string, change: number): void {
    const count = (this.#inFlightTo.get(to) ?? 0) + change;
    if (count > 0) this.#inFlightTo.set(to, count);
    else this.#inFlightTo.delete(to);
  }

  #attempt(message: AgentMessage, agent: string, attempts: Attempts): void {
    const { id, to, task, priority, key, reply, trace } = message;
    const settledBelow = this.#marks.below(message);
    this.#inFlight.add(id);
    this.#count(to, 1);
    const sinceMs = (attempts.sinceMs ??= this.#context.nowMs);
    const payload = toBytes(JSON.stringify(task));
    const body = { agent, task: id, payload, ttlMs: this.#askMsOf(message, attempts), priority, key, settledBelow };
    const answerTo = reply === undefined ? {} : { answerTo: this.#agent };
    const { out } = this.#context;
    const span = trace && out.startSpan(trace, { kind: 'send', agent, task: id });
    const done = (outcome: Outcome<'task'>): void => {
      out.endSpan(span, errorCodeOf(outcome));
      if (!this.#inFlight.delete(id)) return;
      this.#count(to, -1);
      const { nowMs, settings } = this.#context;
      if (!outcome.ok && mayHaveArrived(outcome.error)) attempts.mayHaveArrived = true;
      if (outcome.ok || this.#isFinal(message, outcome.error, nowMs - attempts.seenMs)) this.#end(message, outcome);
      else if (this.#isExpired(message, attempts)) this.#end(message, expired(message));
      else if (nowMs - sinceMs >= limits.taskTtlMsMax) this.#endLate(message, outcome);
      else attempts.notBeforeMs = nowMs + settings.retryIntervalMs;
      this.#carrier.wakeups.onAnswer(this.#instance);
    };
    this.#carrier.ask({ type: 'task', ...body, ...answerTo }, done, trace);
  }

  /** A restored agent starts before its cluster can take over the sites, where a receiver of the backup may be. */
  #isFinal({ id }: AgentMessage, { code }: ErrorBody, waitedMs: number): boolean {
    const isEarly = code === 'agentUnknown' && waitedMs < receiverWaitMs;
    return final.has(code) && !(isEarly && this.#isInherited(id) && this.#carrier.isRestored(this.#agent));
  }

  /** Whether the message was made before a restore or a move, or in a branch. A late answer has no sender in its id. */
  #isInherited(id: string): boolean {
    return (readMessageId(id)?.sender ?? this.#sender) !== this.#sender;
  }

  /**
   * Ends a message that no agent accepted within the longest time of a task. Messages behind it that have waited as
   * long end too, and do not begin a period of their own.
   */
  #endLate(first: AgentMessage, outcome: Outcome<'task'>): void {
    this.#end(first, outcome);
    const { nowMs } = this.#context;
    for (const message of this.#messages) {
      if (this.#laneOf(message) !== this.#laneOf(first) || this.#answers.has(message.id)) continue;
      if (nowMs - (this.#attempts.get(message.id)?.seenMs ?? nowMs) >= limits.taskTtlMsMax) this.#end(message, outcome);
    }
  }

  /**
   * Stores the outcome of a message. If nobody asked for the answer, a failure is reported to operators, since no agent
   * learns of it.
   */
  #end(message: AgentMessage, last: Outcome<'task'>): void {
    const { id, to, reply } = message;
    const code = errorCodeOf(last);
    if (code === 'siteRefuses' || (code === 'agentUnknown' && to !== '')) this.#undelivered.add(message);
    const outcome = last.ok || !this.#hidesArrival(message, last.error) ? last : unknownAfter(last.error, message);
    this.#answers.set(id, outcome);
    // With `resultDropped` the task was done, and only its result is no longer known.
    if (outcome.ok || reply !== undefined || outcome.error.code === 'resultDropped') return;
    this.#drops.report({ task: id, to, ...outcome.error });
  }

  /**
   * True if reporting this refusal would hide that an earlier attempt may have taken effect, so that the sender might
   * have the work done twice. `agentUnknown` is safe, since the effects were deleted with the agent, unless the agent
   * may have moved to another cluster: the sender is at a site, or has addressed the agent by its site.
   */
  #hidesArrival({ id, to }: AgentMessage, { code }: ErrorBody): boolean {
    const mayLiveOn = this.#carrier.isAtSite() || this.#carrier.receiverOf(to) !== to;
    if (!refusals.has(code) || (code === 'agentUnknown' && !mayLiveOn)) return false;
    return this.#attempts.get(id)?.mayHaveArrived === true;
  }

  /**
   * Queues a task for the agent itself. This is called repeatedly until the task is done, so the payload is only
   * encoded if the task is not queued yet.
   */
  #submitToSelf(
    task: string,
    content: () => unknown,
    trace: TraceContext | undefined,
    ttlMs: number = limits.taskTtlMsMax,
  ): void {
    const { self, nowMs } = this.#context;
    const body = {
      task,
      kind: kindOf(task),
      payload: new Uint8Array(0),
      origin: self,
      priority: taskPriorityDefault,
      deadlineMs: nowMs + ttlMs,
      key: '',
      retry: '',
      progress: false,
    };
    if (this.#instance.isAsked(body)) return;
    this.#instance.submit({ ...body, payload: toBytes(JSON.stringify(content())), ...traceField(trace) });
  }

  /**
   * Timers for a time of day follow the wall clock. Others follow this host's monotonic clock, which nobody adjusts.
   */
  #dueMsOf({ id, atMs, withinMs }: Timer): number {
    const { nowMs, wallMs } = this.#context;
    if (withinMs === undefined) return nowMs + (atMs - wallMs);
    let dueMs = this.#dueMs.get(id);
    if (dueMs === undefined) {
      dueMs = nowMs + Math.min(withinMs, Math.max(0, atMs - wallMs));
      this.#dueMs.set(id, dueMs);
    }
    return dueMs;
  }

  #forget(messages: readonly AgentMessage[], timers: readonly Timer[]): void {
    if (this.#dueMs.size > timers.length) {
      const set = new Set(timers.map(({ id }) => id));
      for (const id of this.#dueMs.keys()) if (!set.has(id)) this.#dueMs.delete(id);
    }
    if (this.#attempts.size <= messages.length && this.#answers.size <= messages.length) return;
    const there = new Set(messages.map(({ id }) => id));
    for (const id of this.#attempts.keys()) if (!there.has(id)) this.#attempts.delete(id);
    for (const id of this.#answers.keys()) if (!there.has(id)) this.#answers.delete(id);
  }

  /** Forgets all messages in flight and their outcomes: the mailbox is empty, or this node is no longer the host. */
  clear(): void {
    this.#ownFrom = undefined;
    this.#marks.clear();
    this.#undelivered.clear();
    for (const kept of this.#deliveryState) if (kept.size > 0) kept.clear();
  }
}

const errorCodeIn = (reply: Uint8Array): unknown =>
  (parseExactly(fromBytes(reply)) as { error?: { code?: unknown } }).error?.code;

/** Whether the attempt that has this error may have reached the receiver. */
const mayHaveArrived = ({ code, details }: ErrorBody): boolean =>
  !refusals.has(code) || details['mayHaveHappened'] === true;

/** Turns a refusal into `outcomeUnknown`. The text keeps the cause and drops "Nothing was changed". */
function unknownAfter({ message: refused }: ErrorBody, { to }: AgentMessage): Outcome<'task'> {
  const { error } = refusal(errors.outcomeUnknown({ what: `message to "${to}"` }));
  const [cause] = refused.split('. ');
  return { ok: false, error: { ...error, message: `${cause}. ${error.message}` } };
}

function expired({ id, to, time }: AgentMessage): Outcome<'task'> {
  const what = `Task "${id}" of agent "${to}"`;
  return refusal(errors.deadlineExceeded({ what, ttlMs: time?.ttlMs ?? 0 }));
}

function replyOf(outcome: Outcome<'task'>): object {
  if (!outcome.ok) return { ok: false, error: { code: outcome.error.code, message: outcome.error.message } };
  // The runner of the agent that asked reads the blob.
  const blob = blobOfResult(outcome.result.value);
  if (blob !== undefined) return { ok: true, [resultBlobField]: blob };
  try {
    const result = parseExactly(fromBytes(outcome.result.value));
    const why = whyNotJson(result, Object.prototype);
    if (why !== undefined)
      return { ok: false, error: { code: 'internal', message: `Its result${why}. The task was done.` } };
    return { ok: true, result };
  } catch {
    return { ok: false, error: { code: 'internal', message: 'Its result is not JSON. The task was done.' } };
  }
}

import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { AgentMessage } from '../model/mailbox.ts';
import { readMessageId } from '../model/task.ts';
import type { Address } from './agent-outputs.ts';

/**
 * Dropped messages that are reported per agent and host within a minute. The first report after that minute says how
 * many others there were.
 */
export const dropsReportedMax = 8;
const spanMs = 60_000;

/** A message that no agent will handle, and for whose answer nobody waits. */
interface Dropped {
  /** Id of the message, if it was already in progress. */
  task?: string;
  to: Address;
  /** Error code, as in `errors`. */
  code: string;
  message: string;
}

/**
 * Reports an agent's dropped messages to operators. The agent itself asked for no answers, so it does not learn of
 * them.
 */
export class MessageDrops {
  readonly #context: Context;
  readonly #agent: string;
  #sinceMs = Number.NEGATIVE_INFINITY;
  #reportedCount = 0;
  #unreportedCount = 0;

  constructor(context: Context, agent: string) {
    this.#context = context;
    this.#agent = agent;
  }

  report({ task, to, code, message }: Dropped): void {
    const { nowMs } = this.#context;
    if (nowMs - this.#sinceMs >= spanMs) {
      this.#sinceMs = nowMs;
      this.#reportedCount = 0;
    }
    if (this.#reportedCount >= dropsReportedMax) {
      this.#unreportedCount += 1;
      return;
    }
    this.#reportedCount += 1;
    const text = `a message from ${this.#agent} to ${nameOf(to)} was dropped: ${message}`;
    const more = this.#unreportedCount > 0 ? { untold: this.#unreportedCount } : {};
    this.#unreportedCount = 0;
    reportLocally(this.#context, 'letterDropped', text, {
      agent: this.#agent,
      to: nameOf(to),
      code,
      ...(task !== undefined && { task }),
      ...more,
    });
  }
}

function nameOf(to: Address): string {
  if (typeof to === 'string') return to;
  if ('topic' in to) return `topic ${to.topic}`;
  if (!('type' in to)) return 'container' in to ? `container ${to.container}` : 'all containers';
  return to.key === undefined ? `type ${to.type}` : `type ${to.type}, key ${to.key}`;
}

/** The lowest step with unsettled messages, by sender and then by the receiver's name, as of step `sequence`. */
interface Marks {
  sequence: number;
  lowest: ReadonlyMap<string, ReadonlyMap<string, number>>;
}

/**
 * The low-water marks of an agent's unsettled messages. Each message carries the mark to its receiver, which retains
 * results until they are below it. A mark advances only once the settling step is durable, so a new host never resends
 * a message that was declared settled.
 */
export class LowWaterMarks {
  readonly #sender: string;
  readonly #receiverOf: (name: string) => string;
  #currentMarks: Marks = { sequence: 0, lowest: new Map() };
  #nextMarks: Marks | undefined;

  /** `receiverOf`: one name for all names of an agent, which keeps only one mark for each sender. */
  constructor(sender: string, receiverOf: (name: string) => string) {
    this.#sender = sender;
    this.#receiverOf = receiverOf;
  }

  /** Records the unsettled messages as of step `sequence`. */
  look(messages: readonly AgentMessage[], sequence: number, durableSequence: number): void {
    if (this.#nextMarks === undefined) this.#nextMarks = { sequence, lowest: this.#lowestOf(messages) };
    if (this.#nextMarks.sequence > durableSequence) return;
    this.#currentMarks = this.#nextMarks;
    this.#nextMarks = undefined;
  }

  /** The step below which all messages from this message's sender to its receiver have settled. */
  below(message: AgentMessage): number {
    const { sender, step } = this.#nameOf(message);
    const { lowest, sequence } = this.#currentMarks;
    // The names are compared only now: what a name means may have changed since the marks were taken.
    const receiver = this.#receiverOf(message.to);
    let known: number | undefined;
    for (const [to, first] of lowest.get(sender) ?? []) {
      if (this.#receiverOf(to) === receiver) known = Math.min(first, known ?? first);
    }
    // A branch sent its messages in its own steps, of which this history knows only the unsettled messages.
    return Math.min(step, known ?? (sender === this.#sender ? sequence + 1 : 0));
  }

  #lowestOf(messages: readonly AgentMessage[]): Marks['lowest'] {
    const bySender = new Map<string, Map<string, number>>();
    for (const message of messages) {
      const { sender, step } = this.#nameOf(message);
      const lowest = bySender.get(sender) ?? new Map<string, number>();
      bySender.set(sender, lowest.set(message.to, Math.min(step, lowest.get(message.to) ?? step)));
    }
    return bySender;
  }

  #nameOf({ id }: AgentMessage): { sender: string; step: number } {
    return readMessageId(id) ?? { sender: '', step: 0 };
  }

  /** Discards the pending mark: a step that is not durable may not become part of the history. */
  clear(): void {
    this.#nextMarks = undefined;
  }
}

/**
 * Messages that found no receiver or that a site refused, until the step that takes them out of their lanes is durable.
 * A host that takes over before that step sends them again, and they may be accepted then. So later messages have to
 * wait.
 */
export class UndeliveredMessages {
  /** By message id. `goneAt`: a step after which the message is no longer in its lane. */
  readonly #messages = new Map<string, { message: AgentMessage; goneAt?: number }>();
  readonly #lanes = new Set<string>();
  readonly #laneOf: (message: AgentMessage) => string;

  constructor(laneOf: (message: AgentMessage) => string) {
    this.#laneOf = laneOf;
  }

  add(message: AgentMessage): void {
    this.#messages.set(message.id, { message });
    this.#lanes.add(this.#laneOf(message));
  }

  /** Records the messages that are in the mailbox after the step `sequence`. */
  look(messages: readonly AgentMessage[], sequence: number, durableSequence: number): void {
    if (this.#messages.size === 0) return;
    const addressed = new Set(messages.flatMap(({ id, to }) => (to === '' ? [] : id)));
    this.#lanes.clear();
    for (const [id, undelivered] of this.#messages) {
      if (!addressed.has(id)) undelivered.goneAt ??= sequence;
      if (undelivered.goneAt !== undefined && undelivered.goneAt <= durableSequence) this.#messages.delete(id);
      else this.#lanes.add(this.#laneOf(undelivered.message));
    }
  }

  /** Whether a message has to wait behind an undelivered one. */
  holdsUp(message: AgentMessage): boolean {
    return this.#lanes.size > 0 && this.#lanes.has(this.#laneOf(message));
  }

  clear(): void {
    if (this.#messages.size === 0) return;
    this.#messages.clear();
    this.#lanes.clear();
  }
}

interface Sender {
  sendMail(): void;
}

/** Tracks answered messages and the earliest timer of a node's agents, so that neither waits for the next tick. */
export class MailWakeups {
  /** When the first timer is due that was seen since `forgetTimers`, ms. */
  timerMs = Number.POSITIVE_INFINITY;
  #answered = new Set<Sender>();

  onTimer(dueMs: number): void {
    this.timerMs = Math.min(this.timerMs, dueMs);
  }

  /** Call it before a tick, which sees all timers again. */
  forgetTimers(): void {
    this.timerMs = Number.POSITIVE_INFINITY;
  }

  onAnswer(sender: Sender): void {
    this.#answered.add(sender);
  }

  /** Makes one pass over each mailbox with new answers. An answer itself may come in the middle of its receiver's step. */
  flush(): void {
    const answered = this.#answered;
    if (answered.size === 0) return;
    this.#answered = new Set();
    for (const sender of answered) sender.sendMail();
  }
}

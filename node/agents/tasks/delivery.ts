import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { Address, AgentMessage } from '../model/mailbox.ts';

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

/** Counts reports, and says how many it has held back. */
class ReportQuota {
  #sinceMs = Number.NEGATIVE_INFINITY;
  #reportedCount = 0;
  #unreportedCount = 0;

  /** The details that the next report adds; undefined if it is one too many. */
  take(nowMs: number): { untold?: number } | undefined {
    if (nowMs - this.#sinceMs >= spanMs) {
      this.#sinceMs = nowMs;
      this.#reportedCount = 0;
    }
    if (this.#reportedCount >= dropsReportedMax) {
      this.#unreportedCount += 1;
      return undefined;
    }
    const untold = this.#unreportedCount;
    this.#reportedCount += 1;
    this.#unreportedCount = 0;
    return untold > 0 ? { untold } : {};
  }
}

/** Reports an agent's messages that have failed to operators. */
export class MessageDrops {
  readonly #context: Context;
  readonly #agent: string;
  readonly #dropped = new ReportQuota();
  readonly #deadLettered = new ReportQuota();

  constructor(context: Context, agent: string) {
    this.#context = context;
    this.#agent = agent;
  }

  /** The agent itself asked for no answer, so it does not learn of the failure. */
  report({ task, to, code, message }: Dropped): void {
    const more = this.#dropped.take(this.#context.nowMs);
    if (more === undefined) return;
    const fate = code === 'deadlineExceeded' ? 'has expired' : 'has failed';
    const text = `a message from ${this.#agent} to ${nameOfAddress(to)} ${fate}: ${message}`;
    reportLocally(this.#context, 'letterDropped', text, {
      agent: this.#agent,
      to: nameOfAddress(to),
      code,
      ...(task !== undefined && { task }),
      ...more,
    });
  }

  /** The message has become a dead letter of its sender. */
  reportDeadLetter(message: Pick<AgentMessage, 'id' | 'to'>, reason: string): void {
    const more = this.#deadLettered.take(this.#context.nowMs);
    if (more === undefined) return;
    const details = { agent: this.#agent, task: message.id, tries: 0, reason, to: message.to };
    const text = `message ${message.id} of ${this.#agent} was dead-lettered: ${reason}`;
    reportLocally(this.#context, 'taskSetAside', text, { ...details, ...more });
  }
}

export function nameOfAddress(to: Address): string {
  if (typeof to === 'string') return to;
  if ('topic' in to) return `topic ${to.topic}`;
  if (!('type' in to)) return 'container' in to ? `container ${to.container}` : 'all containers';
  return to.key === undefined ? `type ${to.type}` : `type ${to.type}, key ${to.key}`;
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

  /** Lets each sender with new answers send its next messages. An answer itself may come in the middle of its receiver's step. */
  flush(): void {
    const answered = this.#answered;
    if (answered.size === 0) return;
    this.#answered = new Set();
    for (const sender of answered) sender.sendMail();
  }
}

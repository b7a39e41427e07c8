import { limits, type Settings } from '../../kernel/model/settings.ts';
import { type RefusalCause, toBytes } from '../../lib/text.ts';
import { type AgentMessage, encodeMailbox, type Mailbox, whyOverLimit } from '../model/mailbox.ts';

const retryAfterMs = 1_000;

/** The retryable refusal of a client's task whose messages do not fit in the mailbox until others are settled. */
export class MailboxFull {
  /** The reason, for tasks whose sender cannot be told to retry. */
  readonly why: string;
  /** For other tasks: the limit that was reached, its maximum, and when to retry. */
  readonly full: { full: string; fullMax: number; retryAfterMs: number };

  constructor(full: string, fullMax: number) {
    this.why = `there is no room now for its messages to other agents: ${full}, at most ${fullMax}`;
    this.full = { full, fullMax, retryAfterMs };
  }

  get cause(): RefusalCause {
    return { code: 'backlogFull', what: this.full.full, max: this.full.fullMax, retryAfterMs };
  }
}

interface Outgoing {
  /** The mailbox without the messages and timers that ended with the task. */
  left: Mailbox;
  /** The messages and timers that the task adds. */
  own: Mailbox;
  after: Mailbox;
  /**
   * Whether a client sent the task. A client can retry. Tasks from agents and timers cannot, and may be what drains the
   * mailbox.
   */
  isClients: boolean;
  /** Whether the client is a container that sends no message of its own, but at most answers one. */
  isAnswer: boolean;
}

/**
 * Which limit the mailbox would exceed; undefined if none. A string is terminal, `MailboxFull` is retryable. Clients'
 * tasks get half of the capacity. The rest is reserved for messages between agents, which could otherwise deadlock on
 * each other's full mailboxes. A container's answers may use half of that reserve, so that its own messages to a
 * stalled receiver do not keep it from serving other senders.
 */
export function whyMailboxFull(
  { left, own, after, isClients, isAnswer }: Outgoing,
  { messagesMax, quotas = limits }: Settings,
): string | MailboxFull | undefined {
  const { payloadBytesMax } = limits;
  const { clientsMailboxBytesMax, mailboxBytesMax = limits.mailboxBytesMax } = quotas;
  const count = own.letters.length;
  if (count > messagesMax) return `it would have ${count} messages to other agents, at most ${messagesMax} at once`;
  const bytes = bytesOf(after);
  if (bytes > payloadBytesMax && own.letters.some(isTooLarge)) {
    return `a message to another agent is larger than ${payloadBytesMax} bytes`;
  }
  if (!isClients) return whyOverLimit(after, bytes, mailboxBytesMax);
  const bytesMax = isAnswer ? Math.floor((clientsMailboxBytesMax + mailboxBytesMax) / 2) : clientsMailboxBytesMax;
  const isCrowded = !isAnswer && count > 0 && left.letters.length >= messagesMax;
  if (bytes <= bytesMax && !isCrowded) return whyOverLimit(after, bytes, bytesMax);
  // Cancelling or resetting a timer does not grow the mailbox, so only the number of timers counts.
  if (count === 0 && bytes <= bytesOf(left)) return whyOverLimit(after, bytes, bytes);
  // Messages and one-shot timers free their capacity eventually. Repeating timers never do.
  const timers = after.timers.filter((timer) => timer.everyMs !== undefined || own.timers.includes(timer));
  const never = whyOverLimit(after, bytesOf({ letters: own.letters, timers }), bytesMax);
  if (never !== undefined) return never;
  if (isCrowded) return new MailboxFull('messages to other agents', messagesMax);
  return new MailboxFull('bytes of its messages and timers', bytesMax);
}

const isTooLarge = ({ task }: AgentMessage): boolean =>
  toBytes(JSON.stringify(task)).byteLength > limits.payloadBytesMax;
const bytesOf = (mailbox: Mailbox): number => encodeMailbox(mailbox).byteLength;

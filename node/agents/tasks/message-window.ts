import type { Outcome } from '../../kernel/interface/operation.ts';
import { type MessageName, readMessageId } from '../model/task.ts';
import { type MailReader, type StoredMessage, stemOf } from './mail-table.ts';

/** Messages in memory for one receiver: the first number while an agent has fewer than `allMax`, else the second. */
const queueMax = 256;
const queueMin = 16;
const allMax = 4_096;

/** A message in memory, without its payload. */
export interface Entry extends MessageName {
  message: StoredMessage;
  readonly queue: Queue;
  /** When it could first be sent, and the earliest next attempt, ms. */
  seenMs?: number;
  notBeforeMs?: number;
  isInFlight?: boolean;
  /** Whether an attempt of this instance may have reached the receiver. */
  mayHaveArrived?: boolean;
  answer?: Outcome<'task'>;
  /** The answer says that its `ttlMs` is over. */
  hasExpired?: true;
  /** The payload of the queued task that brings the answer. */
  reply?: Uint8Array;
  /**
   * It found no receiver, or a site refused it. A host that takes over before step `lanePassesAt` is durable sends it
   * again, and it may be accepted then. So later messages have to wait.
   */
  lanePassesAt?: number;
  /** The step that took it out of its queue. It is in the window until that step is durable. */
  goneAt?: number;
}

/** The front of the queue of one name. */
export interface Queue {
  readonly to: string;
  /** By position. Those after `readThrough` have expired. */
  entries: Entry[];
  /** All messages up to this position are entries; infinite if the rows have no others. */
  readThrough: number;
  /** Entries that are not gone, and those in flight. */
  size: number;
  inFlight: number;
}

/** The id after which the task that brings a message's answer is named. A retried message has had an answer before. */
export const requestOf = ({ id, isRetried }: Pick<StoredMessage, 'id' | 'isRetried'>): string =>
  isRetried ? `${id}.1` : id;

const byPosition = (a: Entry, b: Entry): number => a.message.position - b.message.position;

/** The first messages of each of an agent's queues. Memory grows with the number of receivers, not with their backlog. */
export class MessageWindow {
  readonly #table: MailReader;
  readonly #queues = new Map<string, Queue>();
  readonly #byStem = new Map<string, Set<Queue>>();
  /** The entries that are not gone, by `requestOf`. */
  readonly #entries = new Map<string, Entry>();

  constructor(table: MailReader) {
    this.#table = table;
    if (table.counts.messages > 0) for (const to of table.receivers()) this.#create(to, 0);
    for (const queue of this.#queues.values()) this.refill(queue);
  }

  queues(): Iterable<Queue> {
    return this.#queues.values();
  }

  get(request: string): Entry | undefined {
    return this.#entries.get(request);
  }

  /** The number of messages that wait here for a receiver. A backlog in the rows counts as one more window. */
  unsent(to: string): number {
    const queue = this.#queues.get(to);
    if (queue === undefined) return 0;
    const waiting = queue.entries.filter(({ isInFlight, answer, goneAt }) => !isInFlight && !answer && !goneAt);
    return waiting.length + (queue.readThrough === Number.POSITIVE_INFINITY ? 0 : queueMax);
  }

  /** The queues whose names may mean the same receiver as that of this one, which is among them. */
  alike({ to }: Queue): Queue[] {
    return [...(this.#byStem.get(stemOf(to)) ?? [])];
  }

  /** The entries of some queues by position, in a list of the caller's own. */
  merged(queues: readonly Queue[]): Entry[] {
    const entries = queues.flatMap((queue) => queue.entries);
    return queues.length > 1 ? entries.sort(byPosition) : entries;
  }

  get #queueMax(): number {
    return this.#entries.size < allMax ? queueMax : queueMin;
  }

  #create(to: string, readThrough: number): Queue {
    const queue: Queue = { to, entries: [], readThrough, size: 0, inFlight: 0 };
    this.#queues.set(to, queue);
    this.#byStem.getOrInsertComputed(stemOf(to), () => new Set()).add(queue);
    return queue;
  }

  /** Follows the rows. Returns the queue if the message is in its window. */
  onQueued(message: StoredMessage): Queue | undefined {
    const queue = this.#queues.get(message.to) ?? this.#create(message.to, Number.POSITIVE_INFINITY);
    if (message.position > queue.readThrough) return undefined;
    this.pull(message);
    // A retried message goes before others, so the last one makes room, unless it is under way.
    const last = queue.entries.findLast(({ goneAt }) => goneAt === undefined) as Entry;
    const isIdle = !last.isInFlight && !last.mayHaveArrived && last.answer === undefined;
    if (queue.size <= this.#queueMax || !isIdle) return queue;
    queue.entries.splice(queue.entries.lastIndexOf(last), 1);
    queue.readThrough = Math.min(queue.readThrough, last.message.position - 1);
    this.#forget(last);
    return last.message === message ? undefined : queue;
  }

  /** The entry of a queued message, wherever it is in its queue. */
  pull(message: StoredMessage): Entry {
    const known = this.#entries.get(requestOf(message));
    if (known !== undefined) return known;
    const queue = this.#queues.get(message.to) ?? this.#create(message.to, 0);
    const { sender = '', step = 0 } = readMessageId(message.id) ?? {};
    const entry = { message, queue, sender, step };
    const before = queue.entries.findLastIndex((other) => other.message.position < message.position);
    queue.entries.splice(before + 1, 0, entry);
    queue.size += 1;
    this.#entries.set(requestOf(message), entry);
    return entry;
  }

  refill(queue: Queue): void {
    const wanted = this.#queueMax - queue.size;
    if (queue.readThrough === Number.POSITIVE_INFINITY || wanted <= 0) return;
    const messages = this.#table.queue(queue.to, queue.readThrough).take(wanted).toArray();
    for (const message of messages) this.pull(message);
    queue.readThrough = messages[wanted - 1]?.position ?? Number.POSITIVE_INFINITY;
  }

  /** The message leaves its queue with step `sequence`. */
  onGone(entry: Entry, sequence: number): void {
    entry.goneAt = sequence;
    this.#forget(entry);
  }

  #forget({ message, queue }: Entry): void {
    queue.size -= 1;
    this.#entries.delete(requestOf(message));
  }

  /** Drops the entries that are gone for good, and the queue if nothing is left of it. */
  purge(queue: Queue, durableSequence: number): void {
    if (queue.entries.length > queue.size)
      queue.entries = queue.entries.filter(({ goneAt }) => goneAt === undefined || goneAt > durableSequence);
    if (queue.entries.length > 0 || queue.readThrough !== Number.POSITIVE_INFINITY) return;
    const alike = this.#byStem.get(stemOf(queue.to));
    this.#queues.delete(queue.to);
    alike?.delete(queue);
    if (alike?.size === 0) this.#byStem.delete(stemOf(queue.to));
  }
}

import { isObject, parseExactly } from '../../lib/json.ts';
import {
  after,
  type KeyRange,
  prefixed,
  type Row,
  type RowKey,
  type Rows,
  type WritableRows,
} from '../../lib/rows/rows.ts';
import { extending, partsOf, tuple } from '../../lib/rows/tuple.ts';
import { fromBytes, jsonBytes, noBytes, toBytes } from '../../lib/text.ts';
import { type AgentMessage, type AwaitedAnswer, type Mailbox, readTimerId, type Timer } from '../model/mailbox.ts';
import { spaces } from '../model/row-spaces.ts';
import { readMessageId } from '../model/task.ts';

/** The key ranges within `spaces.mailbox`. This is a stored format. Users' JSON has rows of its own, so heads are small. */
const at = {
  /** By message id: the `reply` of a message that its receiver dead-lettered. */
  awaited: `${spaces.mailbox}a`,
  /** By message id: a `StoredMessage` that has expired or found no receiver. */
  deadLetter: `${spaces.mailbox}d`,
  /** By `dueMs` and message id: the message's key in its queue. */
  expiry: `${spaces.mailbox}e`,
  /** By `stemOf` the receiver, sender, step and message id: an empty row for each dead letter without an `address`. */
  deadStep: `${spaces.mailbox}k`,
  /** By name: a `StoredTimer`. */
  timer: `${spaces.mailbox}n`,
  /** By the `set` of a timer's id: its name. */
  timerName: `${spaces.mailbox}o`,
  /** By message id. */
  payload: `${spaces.mailbox}p`,
  /** By receiver and position: a `StoredMessage`. */
  queue: `${spaces.mailbox}q`,
  /** By message id. */
  reply: `${spaces.mailbox}r`,
  summary: `${spaces.mailbox}s`,
  /** By name. */
  timerPayload: `${spaces.mailbox}t`,
  /** By `dueMs` and name: an empty row for each timer with `withinMs`. */
  byClock: `${spaces.mailbox}u`,
  /** The same for timers of a time of day. */
  byWall: `${spaces.mailbox}w`,
} as const;

export type MessageHead = Omit<AgentMessage, 'task' | 'reply'>;
export type TimerHead = Omit<Timer, 'task'>;

export interface StoredMessage extends MessageHead {
  /** Orders the messages of all queues. */
  position: number;
  /** Size of the payload. */
  bytes: number;
  wantsReply?: true;
  /** The end of `time`, by `MailTable.clockMs`. */
  dueMs?: number;
  /** It found no receiver, and stays only until its reply has run. */
  isUndeliverable?: true;
  /** An operator has retried it. */
  isRetried?: true;
  /** Of a dead letter: why it is one. */
  reason?: string;
}

export interface StoredTimer extends TimerHead {
  /** With `withinMs` by `MailTable.clockMs`, otherwise by the wall clock. */
  dueMs: number;
  /** The step that has set `dueMs`. */
  sequence: number;
}

export interface MailCounts {
  /** Messages in queues, and the size of their payloads. */
  readonly messages: number;
  readonly bytes: number;
  readonly timers: number;
  readonly awaited: number;
  readonly deadLetters: number;
}

interface Summary extends MailCounts {
  readonly lastPosition: number;
  /** The agent's clock and its host's wall clock when the row was written. */
  readonly clockMs: number;
  readonly wallMs: number;
}

export interface Clocks {
  readonly nowMs: number;
  readonly wallMs: number;
}

/** The orders in which timers come due. */
export const timerOrders = ['byClock', 'byWall'] as const;
export type TimerOrder = (typeof timerOrders)[number];

/** Hears of the writes that may bring work forward. */
export interface MailWatcher {
  onQueued(message: StoredMessage): void;
  onTimerSet(order: TimerOrder, dueMs: number): void;
}

const none: Summary = {
  messages: 0,
  bytes: 0,
  timers: 0,
  awaited: 0,
  deadLetters: 0,
  lastPosition: 0,
  clockMs: 0,
  wallMs: 0,
};

const headIn = <T>(value: Uint8Array): T => JSON.parse(fromBytes(value)) as T;
const valueIn = (value: Uint8Array | undefined): unknown => (value ? parseExactly(fromBytes(value)) : null);

/** What all names share that may ever mean the same receiver: a site's name may come before that of its agent. */
export const stemOf = (receiver: string): string => receiver.slice(receiver.lastIndexOf(':') + 1);

type Place = Pick<StoredMessage, 'to' | 'position'>;
const queueKey = ({ to, position }: Place): RowKey => at.queue + tuple(to, position);
const expiryKey = ({ id, time, dueMs }: StoredMessage): RowKey | undefined =>
  time?.isChosen === true && dueMs !== undefined ? at.expiry + tuple(dueMs, id) : undefined;
export const orderOf = ({ withinMs }: TimerHead): TimerOrder => (withinMs === undefined ? 'byWall' : 'byClock');
const dueKey = (timer: StoredTimer): RowKey => at[orderOf(timer)] + tuple(timer.dueMs, timer.name);

function deadStepKey({ id, to }: StoredMessage): RowKey {
  const { sender = '', step = 0 } = readMessageId(id) ?? {};
  return at.deadStep + tuple(stemOf(to), sender, step, id);
}

const rest = (prefix: RowKey, last: RowKey | undefined): KeyRange => ({
  from: last === undefined ? prefix : after(prefix + last),
  to: prefixed(prefix).to,
});

const withHeads = [at.deadLetter, at.expiry, at.timer, at.queue, at.summary];
const withTuples = [at.expiry, at.deadStep, at.queue, at.byClock, at.byWall];
const withValues = [at.awaited, at.payload, at.reply, at.timerPayload];

/** Throws if a row from outside the cluster is one that a `MailReader` would fail to decode. */
export function checkMailRow({ key, value }: Row): void {
  if (key[0] !== spaces.mailbox) return;
  const isIn = (prefixes: readonly RowKey[]): boolean => prefixes.some((prefix) => key.startsWith(prefix));
  if (isIn(withTuples)) partsOf(key, at.queue.length);
  if (isIn(withValues)) valueIn(value);
  if (isIn(withHeads) && !isObject(headIn(value))) throw new RangeError('a row of the mailbox is malformed');
}

/** Reads the outgoing messages, timers and awaited answers in an agent's rows. Iterators are lazy, as those of `Rows`. */
export class MailReader {
  readonly #rows: Rows;
  protected summary: Summary;

  constructor(rows: Rows) {
    const stored = rows.get(at.summary);
    this.#rows = rows;
    this.summary = stored === undefined ? none : headIn(stored);
  }

  get counts(): MailCounts {
    return this.summary;
  }

  /** The names that have a queue, at one read each. */
  *receivers(): Generator<string, void> {
    const range = { ...prefixed(at.queue) };
    for (;;) {
      const [first] = this.#rows.scan(range);
      if (first === undefined) return;
      const to = partsOf(first.key, at.queue.length)[0] as string;
      range.from = extending(at.queue + tuple(to)).to;
      yield to;
    }
  }

  /** The messages to one receiver after a position, oldest first. */
  queue(to: string, position = 0): IteratorObject<StoredMessage, void> {
    const range = { from: after(queueKey({ to, position })), to: extending(at.queue + tuple(to)).to };
    return this.#rows.scan(range).map(({ value }) => headIn<StoredMessage>(value));
  }

  /** All queues, by the names of their receivers. */
  messages(last?: Place): IteratorObject<StoredMessage, void> {
    const range = rest(at.queue, last && tuple(last.to, last.position));
    return this.#rows.scan(range).map(({ value }) => headIn<StoredMessage>(value));
  }

  /** The queued messages whose senders chose a deadline, the earliest first. */
  expiring(last?: StoredMessage): IteratorObject<StoredMessage, void> {
    const range = rest(at.expiry, last && tuple(last.dueMs ?? 0, last.id));
    return this.#rows.scan(range).flatMap(({ value }) => {
      const head = this.#rows.get(queueKey(headIn(value)));
      return head === undefined ? [] : [headIn<StoredMessage>(head)];
    });
  }

  /** The task of a message that is queued or a dead letter, as JSON. */
  payloadOf(id: string): Uint8Array | undefined {
    return this.#rows.get(at.payload + id);
  }

  replyOf(id: string): Uint8Array | undefined {
    return this.#rows.get(at.reply + id);
  }

  /** The message with its `reply`, and with its task or `null`. */
  whole(stored: StoredMessage, hasTask = true): AgentMessage {
    const { id, sequence, to, address, priority, key, time, trace, created } = stored;
    return {
      id,
      sequence,
      to: stored.isUndeliverable ? '' : to,
      task: hasTask ? valueIn(this.payloadOf(id)) : null,
      priority,
      key,
      ...(address && { address }),
      ...(time && { time }),
      ...(stored.wantsReply && { reply: valueIn(this.replyOf(id)) }),
      ...(trace && { trace }),
      ...(created !== undefined && { created }),
    };
  }

  deadLetter(id: string): StoredMessage | undefined {
    const value = this.summary.deadLetters === 0 ? undefined : this.#rows.get(at.deadLetter + id);
    return value && headIn(value);
  }

  /** In the order of their ids. */
  deadLetters(lastId?: string): IteratorObject<StoredMessage, void> {
    return this.#rows.scan(rest(at.deadLetter, lastId)).map(({ value }) => headIn<StoredMessage>(value));
  }

  /** The first step of a sender of which a message to this receiver may be a dead letter; infinite if there is none. */
  lowestDeadStep(to: string, sender: string): number {
    if (this.summary.deadLetters === 0) return Number.POSITIVE_INFINITY;
    const [first] = this.#rows.scan(extending(at.deadStep + tuple(stemOf(to), sender)));
    return first === undefined ? Number.POSITIVE_INFINITY : (partsOf(first.key, at.deadStep.length)[2] as number);
  }

  /** The `reply` of a message that its receiver dead-lettered, as JSON. */
  awaitedReplyOf(id: string): Uint8Array | undefined {
    return this.summary.awaited === 0 ? undefined : this.#rows.get(at.awaited + id);
  }

  /** In the order of their ids. */
  awaited(lastId?: string): IteratorObject<AwaitedAnswer, void> {
    const rows = this.#rows.scan(rest(at.awaited, lastId));
    return rows.map(({ key, value }) => ({ id: key.slice(at.awaited.length), reply: valueIn(value) }));
  }

  timer(name: string): StoredTimer | undefined {
    const value = this.summary.timers === 0 ? undefined : this.#rows.get(at.timer + name);
    return value && headIn(value);
  }

  /** The timer whose next task has this id. */
  timerOfTask(id: string): StoredTimer | undefined {
    const name = this.#rows.get(at.timerName + readTimerId(id).set);
    const timer = name && this.timer(fromBytes(name));
    return timer?.id === id ? timer : undefined;
  }

  /** In the order of their names. */
  timers(): IteratorObject<StoredTimer, void> {
    return this.#rows.scan(prefixed(at.timer)).map(({ value }) => headIn<StoredTimer>(value));
  }

  /** The timers of one order, the earliest first. */
  due(
    order: TimerOrder,
    last?: { dueMs: number; name: string },
  ): IteratorObject<{ dueMs: number; name: string }, void> {
    return this.#rows.scan(rest(at[order], last && tuple(last.dueMs, last.name))).map(({ key }) => {
      const [dueMs, name] = partsOf(key, at[order].length) as [number, string];
      return { dueMs, name };
    });
  }

  timerPayloadOf(name: string): Uint8Array | undefined {
    return this.#rows.get(at.timerPayload + name);
  }

  /** The timer with its task or `null`. */
  wholeTimer({ dueMs: _due, sequence: _sequence, ...head }: StoredTimer, hasTask = true): Timer {
    return { ...head, task: hasTask ? valueIn(this.timerPayloadOf(head.name)) : null };
  }
}

/**
 * The transactional outbox of an agent: one queue for each receiver, its dead letters, the timers, and
 * the answers that it awaits. Writes become part of the next step. No method's cost depends on how much is stored.
 */
export class MailTable extends MailReader {
  watcher: MailWatcher | undefined;
  readonly #rows: WritableRows;
  readonly #clocks: Clocks | undefined;
  /** The agent's clock minus this host's. */
  readonly #offsetMs: number;

  /** Without `clocks`, as in a migration, deadlines are taken to be right by the wall clock. */
  constructor(rows: WritableRows, clocks?: Clocks) {
    super(rows);
    this.#rows = rows;
    this.#clocks = clocks;
    const { clockMs, wallMs } = this.summary;
    this.#offsetMs = clocks === undefined ? 0 : clockMs + Math.max(0, clocks.wallMs - wallMs) - clocks.nowMs;
  }

  /**
   * The clock by which delays are indexed, ms. On one host it is monotonic. Across hosts the wall clocks tell how much time
   * has passed, but it never goes back, so no host waits longer than the whole delay.
   */
  get clockMs(): number {
    return this.#clocks === undefined ? this.summary.clockMs : this.#clocks.nowMs + this.#offsetMs;
  }

  #dueMsOf(atMs: number, withinMs: number): number {
    if (this.#clocks === undefined) return this.clockMs + atMs - this.summary.wallMs;
    return this.clockMs + Math.min(withinMs, Math.max(0, atMs - this.#clocks.wallMs));
  }

  #count(changes: Partial<MailCounts>, lastPosition = this.summary.lastPosition): void {
    const { summary, clockMs } = this;
    const sum = (name: keyof MailCounts): number => summary[name] + (changes[name] ?? 0);
    this.summary = {
      messages: sum('messages'),
      bytes: sum('bytes'),
      timers: sum('timers'),
      awaited: sum('awaited'),
      deadLetters: sum('deadLetters'),
      lastPosition,
      clockMs,
      wallMs: this.#clocks?.wallMs ?? summary.wallMs,
    };
    this.#rows.put(at.summary, jsonBytes(this.summary));
  }

  // ---- messages ----

  /** Appends a message to its queue. The messages of one sender have to come in the order of that sender's steps. */
  add({ task, reply, ...head }: AgentMessage): void {
    this.addEncoded(head, jsonBytes(task), reply === undefined ? undefined : jsonBytes(reply));
  }

  addEncoded(head: MessageHead, payload: Uint8Array, reply: Uint8Array | undefined): void {
    const { id, time } = head;
    this.#rows.put(at.payload + id, payload);
    if (reply !== undefined) this.#rows.put(at.reply + id, reply);
    this.#enqueue({
      ...head,
      position: this.summary.lastPosition + 1,
      bytes: payload.length,
      ...(reply && { wantsReply: true }),
      ...(time && { dueMs: this.#dueMsOf(time.untilMs, time.ttlMs) }),
    });
  }

  #enqueue(message: StoredMessage): void {
    const { to, position, bytes } = message;
    const expiry = expiryKey(message);
    this.#rows.put(queueKey(message), jsonBytes(message));
    if (expiry !== undefined) this.#rows.put(expiry, jsonBytes({ to, position }));
    this.#count({ messages: 1, bytes }, Math.max(position, this.summary.lastPosition));
    this.watcher?.onQueued(message);
  }

  #dequeue(message: StoredMessage): void {
    const expiry = expiryKey(message);
    this.#rows.delete(queueKey(message));
    if (expiry !== undefined) this.#rows.delete(expiry);
    this.#count({ messages: -1, bytes: -message.bytes });
  }

  #deleteContent({ id, wantsReply }: StoredMessage): void {
    this.#rows.delete(at.payload + id);
    if (wantsReply) this.#rows.delete(at.reply + id);
  }

  /** Removes a message from its queue for good. */
  remove(message: StoredMessage): void {
    this.#dequeue(message);
    this.#deleteContent(message);
  }

  markUndeliverable(message: StoredMessage): StoredMessage {
    const marked = { ...message, isUndeliverable: true as const };
    this.#rows.put(queueKey(message), jsonBytes(marked));
    return marked;
  }

  /** Turns a queued message into a dead letter. */
  setAside(message: StoredMessage, reason: string): void {
    this.#dequeue(message);
    this.#rows.put(at.deadLetter + message.id, jsonBytes({ ...message, reason }));
    if (message.address === undefined) this.#rows.put(deadStepKey(message), noBytes);
    this.#count({ deadLetters: 1 });
  }

  /** Puts a dead letter back in its old place, under its old id and without a deadline. It leaves after step `sequence`. */
  retry(deadLetter: StoredMessage, sequence: number): void {
    const { time: _time, dueMs: _due, reason: _reason, ...message } = deadLetter;
    this.#deleteDeadLetter(deadLetter);
    this.#enqueue({ ...message, sequence, isRetried: true });
  }

  cancel(deadLetter: StoredMessage): void {
    this.#deleteDeadLetter(deadLetter);
    this.#deleteContent(deadLetter);
  }

  #deleteDeadLetter(deadLetter: StoredMessage): void {
    this.#rows.delete(at.deadLetter + deadLetter.id);
    this.#rows.delete(deadStepKey(deadLetter));
    this.#count({ deadLetters: -1 });
  }

  await(id: string, reply: Uint8Array): void {
    if (this.awaitedReplyOf(id) === undefined) this.#count({ awaited: 1 });
    this.#rows.put(at.awaited + id, reply);
  }

  stopAwaiting(id: string): void {
    if (this.awaitedReplyOf(id) === undefined) return;
    this.#rows.delete(at.awaited + id);
    this.#count({ awaited: -1 });
  }

  // ---- timers ----

  /** Sets a timer in step `sequence`, in place of one with its name. */
  setTimer({ task, ...head }: Timer, sequence: number): void {
    this.setEncodedTimer(head, jsonBytes(task), sequence);
  }

  setEncodedTimer(head: TimerHead, payload: Uint8Array, sequence: number): void {
    this.removeTimer(head.name);
    this.#rows.put(at.timerPayload + head.name, payload);
    this.#rows.put(at.timerName + readTimerId(head.id).set, toBytes(head.name));
    this.#file(head, sequence);
    this.#count({ timers: 1 });
  }

  /** Gives a timer another time or its next id. `inMs`: the time until it is due, unless `next` tells. */
  moveTimer(timer: StoredTimer, next: TimerHead, sequence: number, inMs?: number): void {
    this.#rows.delete(dueKey(timer));
    this.#file(next, sequence, inMs);
    this.#count({});
  }

  #file(head: TimerHead, sequence: number, inMs?: number): void {
    const { atMs, withinMs } = head;
    const byHead = withinMs === undefined ? atMs : this.#dueMsOf(atMs, withinMs);
    const timer = { ...head, dueMs: inMs === undefined ? byHead : this.clockMs + inMs, sequence };
    this.#rows.put(at.timer + head.name, jsonBytes(timer));
    this.#rows.put(dueKey(timer), noBytes);
    this.watcher?.onTimerSet(orderOf(timer), timer.dueMs);
  }

  removeTimer(name: string): void {
    const timer = this.timer(name);
    if (timer === undefined) return;
    for (const key of [
      at.timer + name,
      at.timerPayload + name,
      at.timerName + readTimerId(timer.id).set,
      dueKey(timer),
    ])
      this.#rows.delete(key);
    this.#count({ timers: -1 });
  }
}

const ofTimers = [at.timer, at.timerName, at.timerPayload, at.byClock, at.byWall];

/**
 * The value of an agent's row in a copy under another name; undefined if the copy lacks it. Messages stay with the
 * original: a copy would tell their receivers that they are settled while the original still waits for the answers.
 */
export function rowOfCopy({ key, value }: Row): Uint8Array | undefined {
  if (key !== at.summary)
    return key[0] !== spaces.mailbox || ofTimers.some((prefix) => key.startsWith(prefix)) ? value : undefined;
  return jsonBytes({ ...headIn<Summary>(value), messages: 0, bytes: 0, awaited: 0, deadLetters: 0 });
}

/** Adds a whole mailbox to an agent's rows. Equal input gives equal rows. */
export function writeMailbox(rows: WritableRows, { letters, timers, awaited = [] }: Mailbox): void {
  const table = new MailTable(rows);
  for (const message of letters) table.add(message);
  for (const timer of timers) table.setTimer(timer, 0);
  for (const { id, reply } of awaited) table.await(id, jsonBytes(reply));
}

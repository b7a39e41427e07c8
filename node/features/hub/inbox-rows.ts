import { prefixed, type RowKey, type WritableRows } from '../../lib/rows/rows.ts';
import { partsOf, tuple } from '../../lib/rows/tuple.ts';
import { fromBytes, jsonBytes, noBytes } from '../../lib/text.ts';
import {
  type Answer,
  type Counts,
  type Fingerprint,
  madeMsOf,
  type Priority,
  type PublicKey,
  priorities,
  type SentName,
  type Waiting,
} from './protocol.ts';

/** The first byte of a row's key. This is a stored format. */
const spaces = {
  /** One row. */
  head: 'h',
  /** Accepted messages by id and sender, each followed by its answers by receiver. Ids sort by their time. */
  sent: 's',
  /** Messages for the container, by priority and receipt. */
  waiting: 'w',
  /** An index of those by expiry, without values. */
  expiry: 'x',
} as const;

export interface Head {
  counts: Counts;
  /** The latest receipt. */
  receipt: number;
  /** Number of messages for the container, with those whose expiry is not swept yet. */
  waiting: number;
  /** When the timer of the sweep is due, ms since 1970. */
  sweepMs?: number | undefined;
  key?: PublicKey | undefined;
  /** Ids up to this time are refused: an earlier release may have accepted and forgotten them. */
  forgottenThroughMs?: number;
}

/** A message for the container, and where its answer goes. */
export interface Entry extends Waiting {
  /** The agent or inbox that waits for the answer, and what it wants back with it. */
  asker?: { agent: string; reply: unknown; created?: number | undefined } | undefined;
  /** The `identityOf` the agent that has sent the message, to which it returns if it expires. */
  created?: number | undefined;
  /** The sender's inbox, if this inbox is the message's home and so keeps the answer itself. */
  sender?: string | undefined;
}

export interface SentRow extends Fingerprint {
  expiresMs: number;
  receivers: string[];
}

const decode = <T>(bytes: Uint8Array | undefined): T | undefined => bytes && (JSON.parse(fromBytes(bytes)) as T);

const sentKey = ({ id, sender }: SentName): RowKey => spaces.sent + tuple(id, sender);
const rankOf = (priority: Priority): number => priorities.length - priorities.indexOf(priority);
/** Most messages have the default priority. */
const likelyRanks = (['normal', 'high', 'low', 'critical'] as const).map(rankOf);
const waitingKey = (rank: number, receipt: number): RowKey => spaces.waiting + tuple(rank, receipt);
const expiryKey = (entry: Waiting): RowKey =>
  spaces.expiry + tuple(entry.message.expiresMs, rankOf(entry.message.priority), entry.receipt);

/** What one inbox stores. Only the head is in memory. */
export class InboxRows {
  readonly head: Head;
  readonly #rows: WritableRows;

  constructor(rows: WritableRows) {
    this.#rows = rows;
    const counts = { sent: 0, routed: 0, received: 0, failed: 0, expired: 0 };
    this.head = decode<Head>(rows.get(spaces.head)) ?? { counts, receipt: 0, waiting: 0 };
  }

  storeHead(): void {
    this.#rows.put(spaces.head, jsonBytes(this.head));
  }

  // ---- messages for the container ----

  add(entry: Entry): void {
    this.#rows.put(waitingKey(rankOf(entry.message.priority), entry.receipt), jsonBytes(entry));
    this.#rows.put(expiryKey(entry), noBytes);
    this.head.waiting += 1;
  }

  remove(entry: Entry): void {
    this.#rows.delete(waitingKey(rankOf(entry.message.priority), entry.receipt));
    this.#rows.delete(expiryKey(entry));
    this.head.waiting -= 1;
  }

  /** A few reads cost less than an index by receipt, which each message would have to write and delete. */
  entry(receipt: number): Entry | undefined {
    for (const rank of likelyRanks) {
      const value = this.#rows.get(waitingKey(rank, receipt));
      if (value !== undefined) return decode<Entry>(value);
    }
    return undefined;
  }

  /** The highest priority first, then the oldest. */
  entries(): IteratorObject<{ entry: Entry; bytes: number }, void> {
    return this.#rows
      .scan(prefixed(spaces.waiting))
      .map(({ value }) => ({ entry: decode<Entry>(value) as Entry, bytes: value.byteLength }));
  }

  /** In the order of their expiry. */
  expiries(): IteratorObject<{ expiresMs: number; receipt: number }, void> {
    return this.#rows.scan(prefixed(spaces.expiry)).map(({ key }) => {
      const [expiresMs, , receipt] = partsOf(key, 1) as [number, number, number];
      return { expiresMs, receipt };
    });
  }

  // ---- accepted messages ----

  sent(name: SentName): SentRow | undefined {
    return decode<SentRow>(this.#rows.get(sentKey(name)));
  }

  putSent(name: SentName, sent: SentRow): void {
    this.#rows.put(sentKey(name), jsonBytes(sent));
  }

  answer(name: SentName, to: string): { answer: Answer; bytes: number } | undefined {
    const value = this.#rows.get(sentKey(name) + tuple(to));
    return value && { answer: decode<Answer>(value) as Answer, bytes: value.byteLength };
  }

  hasAnswer(name: SentName, to: string): boolean {
    return this.#rows.get(sentKey(name) + tuple(to)) !== undefined;
  }

  putAnswer(name: SentName, to: string, answer: Answer): void {
    this.#rows.put(sentKey(name) + tuple(to), jsonBytes(answer));
  }

  /** The time in the oldest id; infinite if there is none. */
  get oldestSentMs(): number {
    const [first] = this.#rows.scan(prefixed(spaces.sent));
    return first === undefined ? Number.POSITIVE_INFINITY : madeMsOf(partsOf(first.key, 1)[0] as string);
  }

  /** Deletes the messages whose ids have an earlier time, with their answers. */
  deleteSentBefore(ms: number): void {
    this.#rows.deleteRange({ from: spaces.sent, to: spaces.sent + tuple(String(Math.floor(ms)).padStart(13, '0')) });
  }
}

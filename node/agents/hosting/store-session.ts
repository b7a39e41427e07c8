import { BatchWriter } from '../../lib/rows/batch.ts';
import type { Row } from '../../lib/rows/rows.ts';
import { joined } from '../../lib/text.ts';
import { behind, type RowsQuery, rangeOf, rowKeyOf, rowOf, type StoreValue, storeLimits } from '../model/store-rows.ts';
import { decodeAnswer, encodeCall, type Page, queriesOfCallMax, type StoreAnswer } from './store-calls.ts';

/** The task of the calls that `init`, `migrate` and `rollback` make. No task has this id. */
export const startTask = '';

/** Gets the rows of a read, or why the host refuses it. Must not throw. */
type ReadDone = (outcome: Page | string) => void;

interface Read {
  /** The writes between the previous read and this one, until they are sent. */
  writes: Uint8Array | undefined;
  /** What is left of the query. */
  query: RowsQuery;
  rows: Row[];
  bytesLeft: number;
  done: ReadDone;
}

/** The way from one start of an agent's code to its host, which all its tasks share. */
export class StoreLink {
  readonly #send: (task: string, call: Uint8Array) => void;
  readonly #waiting = new Map<number, (answer: StoreAnswer) => void>();
  #lastId = 0;

  constructor(send: (task: string, call: Uint8Array) => void) {
    this.#send = send;
  }

  /** Returns a function that makes the link ignore the answer. */
  call(task: string, writes: Uint8Array, queries: RowsQuery[], done: (answer: StoreAnswer) => void): () => void {
    const id = ++this.#lastId;
    this.#waiting.set(id, done);
    this.#send(task, encodeCall({ id, writes, queries }));
    return () => void this.#waiting.delete(id);
  }

  /** Must not be called from within `send`. */
  onAnswer(message: Uint8Array): void {
    const answer = decodeAnswer(message);
    const done = this.#waiting.get(answer.id);
    this.#waiting.delete(answer.id);
    done?.(answer);
  }
}

export const whyTooMuch = (writes: number, bytes: number): string | undefined =>
  writes <= storeLimits.writesMax && bytes <= storeLimits.writtenBytesMax
    ? undefined
    : `one task may write ${storeLimits.writesMax} times and ${storeLimits.writtenBytesMax} bytes to its store, and ` +
      'this one writes more. Divide the work among several tasks, for example with a timer';

/**
 * The `store` of one task, or of the start, at the runner's side. Writes are collected, and travel with the next read or
 * with the task's result: a task that only writes makes no round trip. The host merges them with its rows, so no runner
 * needs that logic. Reads and writes take effect in the order of their calls, and one call is in flight at a time.
 *
 * The methods throw `TypeError` or `RangeError` with a text for the author of the agent, and then change nothing.
 */
export class StoreSession {
  readonly #link: StoreLink;
  readonly #task: string;
  readonly #writer = new BatchWriter();
  #reads: Read[] = [];
  /** Set while a call is in flight. */
  #abandon: (() => void) | undefined;
  #writeCount = 0;
  #writtenBytes = 0;
  #hasEnded = false;

  constructor(link: StoreLink, task: string) {
    this.#link = link;
    this.#task = task;
  }

  put(key: unknown, value: StoreValue): void {
    const row = rowOf(key, value);
    this.#count(row.key.length + row.value.length);
    this.#writer.put(row.key, row.value);
  }

  delete(key: unknown): void {
    const rowKey = rowKeyOf(key);
    this.#count(rowKey.length);
    this.#writer.delete(rowKey);
  }

  deleteRange(given: unknown): void {
    const range = rangeOf(given);
    this.#count(range.from.length + range.to.length);
    this.#writer.deleteRange(range);
  }

  /** Reads pages until the query is answered, or the rows have `bytesWanted` bytes. */
  read(query: RowsQuery, bytesWanted: number, done: ReadDone): void {
    this.#checkOpen();
    const { readsMax } = storeLimits;
    if (this.#reads.length >= readsMax)
      throw new RangeError(`${readsMax} reads of the store wait already. Await them, or list a range`);
    this.#reads.push({ writes: this.#takeWrites(), query, rows: [], bytesLeft: bytesWanted, done });
    this.#callNext();
  }

  /** Returns the writes that the host lacks. Reads that still wait are never answered. */
  end(): Uint8Array | undefined {
    const unsent = [...this.#reads.map(({ writes }) => writes), this.#takeWrites()].filter(
      (each) => each !== undefined,
    );
    this.#hasEnded = true;
    this.#reads = [];
    this.#abandon?.();
    return unsent.length <= 1 ? unsent[0] : joined(unsent);
  }

  #takeWrites(): Uint8Array | undefined {
    return this.#writer.length === 0 ? undefined : this.#writer.take();
  }

  #checkOpen(): void {
    if (!this.#hasEnded) return;
    const owner = this.#task === startTask ? 'the start of the agent' : `task ${this.#task}`;
    throw new TypeError(`this store belongs to ${owner}, which has ended. Use the store of the running task`);
  }

  #count(bytes: number): void {
    this.#checkOpen();
    const why = whyTooMuch(this.#writeCount + 1, this.#writtenBytes + bytes);
    if (why !== undefined) throw new RangeError(why);
    this.#writeCount += 1;
    this.#writtenBytes += bytes;
  }

  #callNext(): void {
    const [first] = this.#reads;
    if (first === undefined || this.#abandon !== undefined) return;
    const { writes = new Uint8Array() } = first;
    first.writes = undefined;
    const reads = this.#reads.slice(0, queriesOfCallMax);
    const afterWrite = reads.findIndex((read) => read.writes !== undefined);
    const queries = (afterWrite === -1 ? reads : reads.slice(0, afterWrite)).map(({ query }) => query);
    this.#abandon = this.#link.call(this.#task, writes, queries, (answer) => this.#onAnswer(answer));
  }

  /** Only the last page of an answer can have more, so the reads end in their order. */
  #onAnswer({ pages, refusal }: StoreAnswer): void {
    const ended: [Read, Page | string][] = [];
    for (const [at, { rows, hasMore }] of pages.entries()) {
      const read = this.#reads[at] as Read;
      for (const row of rows) {
        read.rows.push(row);
        read.bytesLeft -= row.key.length + row.value.length;
      }
      const last = rows.at(-1);
      if (!hasMore || read.bytesLeft <= 0) ended.push([read, { rows: read.rows, hasMore }]);
      else if (last !== undefined)
        read.query = { ...behind(read.query, last.key), limit: read.query.limit - rows.length };
    }
    if (refusal !== undefined) ended.push([this.#reads[0] as Read, refusal]);
    this.#reads.splice(0, ended.length);
    this.#abandon = undefined;
    this.#callNext();
    for (const [{ done }, outcome] of ended) if (!this.#hasEnded) done(outcome);
  }
}

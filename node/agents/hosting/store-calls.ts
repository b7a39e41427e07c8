import { isObject, isWhole } from '../../lib/json.ts';
import { BatchReader, BatchWriter } from '../../lib/rows/batch.ts';
import { after, type Row, type Rows } from '../../lib/rows/rows.ts';
import { fromBytes, joined, toBytes } from '../../lib/text.ts';
import { type RowsQuery, storeLimits } from '../model/store-rows.ts';

// The messages between the `store` of an agent's code and its host. They are bytes, so the channels between the two need
// not know them: the length of a JSON head, the head, and a batch.

/** Sent when the code reads. It takes along the writes since the last call, which the reads have to see. */
export interface StoreCall {
  /** Unique for one start of the code, whichever task calls. */
  id: number;
  writes: Uint8Array;
  queries: readonly RowsQuery[];
}

export interface Page {
  rows: Row[];
  /** Whether the query has further rows, within its limit. */
  hasMore: boolean;
}

/** Pages for the first queries of a call, at least one; or why the host serves none. */
export interface StoreAnswer {
  id: number;
  pages: readonly Page[];
  refusal?: string | undefined;
}

export const queriesOfCallMax = 256;
const lengthBytes = 4;
/** JSON takes up to six bytes for each byte of a key. */
const headBytesMax = queriesOfCallMax * (12 * storeLimits.keyBytesMax + 128);
/** The largest batch of a task: each write has a kind and two lengths. */
export const batchBytesMax = storeLimits.writtenBytesMax + 8 * storeLimits.writesMax;
export const callBytesMax = lengthBytes + headBytesMax + batchBytesMax;

function encode(head: object, batch: Uint8Array): Uint8Array {
  const json = toBytes(JSON.stringify(head));
  const message = joined([new Uint8Array(lengthBytes), json, batch]);
  new DataView(message.buffer).setUint32(0, json.length);
  return message;
}

function decode(message: Uint8Array): { head: unknown; batch: Uint8Array } {
  const length = new DataView(message.buffer, message.byteOffset, message.length).getUint32(0);
  if (length > headBytesMax) throw new RangeError('the head of a message is too long');
  const end = lengthBytes + length;
  return { head: JSON.parse(fromBytes(message.subarray(lengthBytes, end))), batch: message.subarray(end) };
}

export const encodeCall = ({ writes, ...head }: StoreCall): Uint8Array => encode(head, writes);

/** An end of a range. Its characters are bytes. */
export const isBound = (key: unknown): boolean =>
  typeof key === 'string' && key.length <= storeLimits.keyBytesMax + 1 && !/[\u0100-\uffff]/.test(key);

function isQuery(query: unknown): query is RowsQuery {
  if (!isObject(query)) return false;
  const { from, to, reverse, limit } = query;
  return isBound(from) && isBound(to) && typeof reverse === 'boolean' && isWhole(limit, 0, Number.MAX_SAFE_INTEGER);
}

/** Undefined if the bytes are no call. Its writes are not checked. */
export function decodeCall(message: Uint8Array): StoreCall | undefined {
  try {
    const { head, batch: writes } = decode(message);
    const { id, queries } = head as Record<string, unknown>;
    const isValid = Array.isArray(queries) && queries.length <= queriesOfCallMax && queries.every(isQuery);
    return isValid && Number.isSafeInteger(id) ? { id: Number(id), writes, queries } : undefined;
  } catch {
    return undefined;
  }
}

export function encodeAnswer({ id, pages, refusal }: StoreAnswer): Uint8Array {
  const puts = new BatchWriter();
  for (const { rows } of pages) for (const { key, value } of rows) puts.put(key, value);
  return encode({ id, refusal, pages: pages.map(({ rows, hasMore }) => [rows.length, hasMore]) }, puts.take());
}

/** The values are views of the message. */
export function decodeAnswer(message: Uint8Array): StoreAnswer {
  const { head, batch } = decode(message);
  const { id, refusal, pages } = head as { id: number; refusal?: string; pages: [number, boolean][] };
  const reader = new BatchReader(batch);
  const next = (): Row => {
    reader.next();
    return { key: reader.key, value: reader.value };
  };
  return { id, refusal, pages: pages.map(([length, hasMore]) => ({ rows: Array.from({ length }, next), hasMore })) };
}

/** Answers queries in order, until their pages together are as large as one may be. */
export function pagesOf(rows: Rows, queries: readonly RowsQuery[]): Page[] {
  const pages: Page[] = [];
  let bytes = 0;
  let count = 0;
  const isFull = (): boolean => bytes >= storeLimits.pageBytes || count >= storeLimits.pageRowsMax;
  for (const query of queries) {
    if (isFull()) break;
    const page: Page = { rows: [], hasMore: false };
    pages.push(page);
    for (const row of rowsOf(rows, query).take(query.limit)) {
      page.hasMore = isFull();
      if (page.hasMore) break;
      page.rows.push(row);
      bytes += row.key.length + row.value.length;
      count += 1;
    }
  }
  return pages;
}

function rowsOf(rows: Rows, query: RowsQuery): IteratorObject<Row, void> {
  const { from: key, to, reverse } = query;
  if (key >= to) return [].values();
  if (to !== after(key)) return rows.scan(query, reverse);
  const value = rows.get(key);
  return (value === undefined ? [] : [{ key, value }]).values();
}

import { after, allKeys, type KeyRange, prefixed, type Row, type RowKey } from '../../lib/rows/rows.ts';
import { extending, type KeyPart, partsOf, tuple } from '../../lib/rows/tuple.ts';

// How the keys, values and ranges of an agent's `store` are rows. This is a stored format.

const mib = 1024 * 1024;

export const storeLimits = {
  /** A number takes 9 bytes, and a string 2 more than its UTF-8. */
  keyBytesMax: 1_024,
  valueBytesMax: 16 * mib,
  /** The writes of one task or one start. The host applies them in one turn of its event loop. */
  writesMax: 50_000,
  writtenBytesMax: 32 * mib,
  /** What one `list` of an agent's code returns. */
  listBytesMax: 64 * mib,
  /** A page of rows ends with the row that brings it to this size, or to this number. */
  pageBytes: 256 * 1024,
  pageRowsMax: 2_000,
  /** Reads of one task that wait for their answers. */
  readsMax: 10_000,
} as const;

/** A string is the same key as the tuple that has only this string. */
export type StoreKey = string | readonly KeyPart[];

/** The keys that meet all given conditions. */
export interface StoreRange {
  /** A tuple: the keys that begin with these parts. A string: the keys whose first part begins with this text. */
  prefix?: StoreKey | undefined;
  /** The least key. */
  start?: StoreKey | undefined;
  /** The least key that is left out. */
  end?: StoreKey | undefined;
}

export interface StoreListOptions extends StoreRange {
  /** From the greatest key to the least. */
  reverse?: boolean | undefined;
  /** The most rows; all when omitted. */
  limit?: number | undefined;
  /** The last key of the previous page: the list continues behind it, in its direction. */
  after?: StoreKey | undefined;
}

/** A value as it travels: JSON text, or any bytes. */
export interface StoreValue {
  isBytes: boolean;
  bytes: Uint8Array;
}

export interface StoreRow extends StoreValue {
  /** In the form in which it was last written. */
  key: StoreKey;
}

/** A read of the first `limit` rows of a range. */
export interface RowsQuery extends KeyRange {
  reverse: boolean;
  limit: number;
}

/** Bits of the byte before each value. */
const flags = { isBytes: 1, isKeyString: 2 } as const;

function checkedPart(part: unknown, name: string): KeyPart {
  if (typeof part === 'number' && Number.isFinite(part)) return part;
  if (typeof part === 'string' && part.isWellFormed()) return part;
  if (typeof part === 'string')
    throw new TypeError(`${name} has a lone surrogate, which is no character. Use toWellFormed(), or encode the text`);
  const kind = typeof part === 'object' ? 'an object' : `a ${typeof part}`;
  const what = typeof part === 'number' || part === undefined || part === null ? String(part) : kind;
  throw new TypeError(`${name} is ${what}. A key is a string, or a list of strings and finite numbers`);
}

function encoded(key: unknown, name: string): RowKey {
  if (typeof key !== 'string' && !Array.isArray(key))
    throw new TypeError(`${name} is neither a string nor a list of strings and numbers. Put a number into a list`);
  const parts: KeyPart[] = [];
  let length = 0;
  // By index, so that a hole counts as undefined. The length is checked first, since encoding has a limit of its own.
  for (let at = 0; at < (typeof key === 'string' ? 1 : key.length) && length <= storeLimits.keyBytesMax; at++) {
    const part = typeof key === 'string' ? checkedPart(key, name) : checkedPart(key[at], `${name}[${at}]`);
    length += 1 + (typeof part === 'string' ? part.length : 0);
    parts.push(part);
  }
  const bytes = length > storeLimits.keyBytesMax ? undefined : tuple(...parts);
  if (bytes !== undefined && bytes.length <= storeLimits.keyBytesMax) return bytes;
  throw new RangeError(
    `${name} is longer than ${storeLimits.keyBytesMax} bytes. Use a hash as the key, and keep the text in the value`,
  );
}

/** Throws `TypeError` or `RangeError` with a text for the author of the agent, as do all functions that take `unknown`. */
export function rowKeyOf(key: unknown): RowKey {
  const rowKey = encoded(key, 'key');
  if (rowKey === '') throw new TypeError('key is an empty list. A key has at least one part');
  return rowKey;
}

export function rowOf(key: unknown, { isBytes, bytes }: StoreValue): Row {
  const rowKey = rowKeyOf(key);
  const { valueBytesMax } = storeLimits;
  if (bytes.length > valueBytesMax)
    throw new RangeError(`value has ${bytes.length} bytes, at most ${valueBytesMax} are kept. Split it into rows`);
  const value = new Uint8Array(1 + bytes.length);
  value[0] = (isBytes ? flags.isBytes : 0) | (typeof key === 'string' ? flags.isKeyString : 0);
  value.set(bytes, 1);
  return { key: rowKey, value };
}

/** The reverse of `rowOf`. The bytes are a view of the row. */
export function storeRowOf({ key, value }: Row): StoreRow {
  const parts = partsOf(key);
  const [bits = 0] = value;
  const isString = (bits & flags.isKeyString) !== 0 && parts.length === 1 && typeof parts[0] === 'string';
  return { key: isString ? String(parts[0]) : parts, isBytes: (bits & flags.isBytes) !== 0, bytes: value.subarray(1) };
}

/** Whether `storeRowOf` can read a row that comes from a runner. Its JSON is not parsed. */
export function isStoreRow({ key, value }: Row): boolean {
  if (key.length > storeLimits.keyBytesMax || value.length < 1 || value.length > 1 + storeLimits.valueBytesMax)
    return false;
  try {
    return partsOf(key).length > 0;
  } catch {
    return false;
  }
}

function optionsOf(given: unknown, names: readonly string[]): Record<string, unknown> {
  const advice = `Give an object with any of: ${names.join(', ')}`;
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw new TypeError(`the range is no object. ${advice}`);
  const unknown = Object.keys(given).find((name) => !names.includes(name));
  if (unknown !== undefined) throw new TypeError(`the range has the unknown option "${unknown}". ${advice}`);
  return given as Record<string, unknown>;
}

const within = (range: KeyRange, { from = range.from, to = range.to }: Partial<KeyRange>): KeyRange => ({
  from: from > range.from ? from : range.from,
  to: to < range.to ? to : range.to,
});

function boundsOf({ prefix, start, end }: Record<string, unknown>): KeyRange {
  let range = allKeys;
  // Without the byte that ends the string.
  if (typeof prefix === 'string') range = prefixed(encoded(prefix, 'prefix').slice(0, -1));
  else if (prefix !== undefined) range = extending(encoded(prefix, 'prefix'));
  if (start !== undefined) range = within(range, { from: encoded(start, 'start') });
  return end === undefined ? range : within(range, { to: encoded(end, 'end') });
}

/** Reads a `StoreRange` to delete. One without a condition is more often a mistake than meant. */
export function rangeOf(given: unknown): KeyRange {
  const options = optionsOf(given, ['prefix', 'start', 'end']);
  if (Object.values(options).every((value) => value === undefined))
    throw new TypeError('the range has no prefix, start or end. To delete all rows, give an empty list as the prefix');
  return boundsOf(options);
}

/** Reads `StoreListOptions`. */
export function queryOf(given: unknown = {}): RowsQuery {
  const options = optionsOf(given, ['prefix', 'start', 'end', 'after', 'reverse', 'limit']);
  const { after: last, reverse = false, limit = Number.MAX_SAFE_INTEGER } = options;
  if (typeof reverse !== 'boolean') throw new TypeError('reverse is neither true nor false');
  if (!Number.isSafeInteger(limit) || Number(limit) < 0) throw new RangeError('limit is no whole number from 0 on');
  const query = { ...boundsOf(options), reverse, limit: Number(limit) };
  return last === undefined ? query : behind(query, encoded(last, 'after'));
}

export function queryOfKey(key: unknown): RowsQuery {
  const from = rowKeyOf(key);
  return { from, to: after(from), reverse: false, limit: 1 };
}

/** The rest of a query behind a key, in its direction. */
export const behind = (query: RowsQuery, key: RowKey): RowsQuery => ({
  ...query,
  ...within(query, query.reverse ? { to: key } : { from: after(key) }),
});

/**
 * The key of a row: bytes, one in each character. Such strings compare like their bytes, and a `Map` takes them as they
 * are. A key begins with a byte below 0xff.
 */
export type RowKey = string;

export interface Row {
  readonly key: RowKey;
  /** Shared with the store: never to be changed, and to be copied if it is kept for long. */
  readonly value: Uint8Array;
}

/** The keys from `from` up to, but without, `to`. */
export interface KeyRange {
  readonly from: RowKey;
  readonly to: RowKey;
}

/** An ordered map of rows. Reads are synchronous. */
export interface Rows {
  get(key: RowKey): Uint8Array | undefined;
  /** Reads lazily. The iterator is valid only in this turn of the event loop, and may miss writes that follow the call. */
  scan(range: KeyRange, reverse?: boolean): IteratorObject<Row, void>;
}

/** Takes writes. A value must not change after `put`. */
export interface RowWriter {
  put(key: RowKey, value: Uint8Array): void;
  delete(key: RowKey): void;
  deleteRange(range: KeyRange): void;
}

export type WritableRows = Rows & RowWriter;

/** A read met rows that are not what was written, or are missing from the disk. */
export class RowsDamaged extends Error {
  override readonly name = 'RowsDamaged';
}

/** The result of `read`; undefined if it throws `RowsDamaged`. */
export function unlessDamaged<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof RowsDamaged) return undefined;
    throw error;
  }
}

export const allKeys: KeyRange = { from: '', to: '\xff' };

export const noRows: Rows = { get: () => undefined, scan: () => [].values() };

/** The least key after `key`. */
export const after = (key: RowKey): RowKey => `${key}\0`;

/** All keys that begin with `prefix`. */
export function prefixed(prefix: RowKey): KeyRange {
  const last = prefix.replace(/\xff+$/, '');
  if (last === '') return allKeys;
  return { from: prefix, to: last.slice(0, -1) + String.fromCharCode(last.charCodeAt(last.length - 1) + 1) };
}

const under = (prefix: RowKey, { from, to }: KeyRange): KeyRange => ({ from: prefix + from, to: prefix + to });

/** The rows whose keys begin with `prefix`, under keys without it. */
export function rowsUnder(rows: Rows, prefix: RowKey): Rows {
  return {
    get: (key) => rows.get(prefix + key),
    scan: (range, reverse) =>
      rows.scan(under(prefix, range), reverse).map(({ key, value }) => ({ key: key.slice(prefix.length), value })),
  };
}

/** Writes with `prefix` before every key. */
export function writerUnder(writer: RowWriter, prefix: RowKey): RowWriter {
  return {
    put: (key, value) => writer.put(prefix + key, value),
    delete: (key) => writer.delete(prefix + key),
    deleteRange: (range) => writer.deleteRange(under(prefix, range)),
  };
}

export function keyOfBytes(bytes: Uint8Array, from = 0, to = bytes.length): RowKey {
  // V8 spreads an array several times as fast as a view of bytes.
  const codes = new Array<number>(to - from);
  for (let at = from; at < to; at++) codes[at - from] = bytes[at] as number;
  return String.fromCharCode(...codes);
}

export function bytesOfKey(key: RowKey): Uint8Array {
  const bytes = new Uint8Array(key.length);
  for (let at = 0; at < key.length; at++) bytes[at] = key.charCodeAt(at);
  return bytes;
}

import { after, type KeyRange, keyOfBytes, type RowKey, type Rows, type RowWriter } from './rows.ts';

// A batch is a list of writes as bytes: for each a kind, a key and a value, both behind their lengths as varints. The
// value of `deleteRange` is the end of the range. Two batches in a row are a batch.
//
// No write depends on what it replaces. So a batch may be applied again, also to rows that have some of its writes.

const kinds = { put: 1, delete: 2, deleteRange: 3 } as const;
/** The kind, and two varints. */
const headBytesMax = 11;
/** Far above what any user of rows makes, and far below what `keyOfBytes` takes. */
const keyBytesMax = 16 * 1024;

export class BatchWriter implements RowWriter {
  #bytes: Uint8Array;
  #length = 0;

  constructor(expectedBytes = 256) {
    this.#bytes = new Uint8Array(expectedBytes);
  }

  get length(): number {
    return this.#length;
  }

  put(key: RowKey, value: Uint8Array): void {
    this.#begin(kinds.put, key, value.length);
    this.append(value);
  }

  delete(key: RowKey): void {
    this.#begin(kinds.delete, key, 0);
  }

  deleteRange({ from, to }: KeyRange): void {
    this.#begin(kinds.deleteRange, from, to.length);
    this.#key(to);
  }

  /** Adds writes that are encoded already. */
  append(writes: Uint8Array): void {
    this.#reserve(writes.length);
    this.#bytes.set(writes, this.#length);
    this.#length += writes.length;
  }

  /** Returns the batch, and begins the next one. */
  take(): Uint8Array {
    const batch = this.#bytes.slice(0, this.#length);
    this.#length = 0;
    return batch;
  }

  #begin(kind: number, key: RowKey, valueLength: number): void {
    this.#reserve(headBytesMax + key.length + valueLength);
    this.#bytes[this.#length++] = kind;
    this.#varint(key.length);
    this.#key(key);
    this.#varint(valueLength);
  }

  #key(key: RowKey): void {
    for (let at = 0; at < key.length; at++) this.#bytes[this.#length++] = key.charCodeAt(at);
  }

  #varint(value: number): void {
    for (; value >= 0x80; value >>>= 7) this.#bytes[this.#length++] = value | 0x80;
    this.#bytes[this.#length++] = value;
  }

  #reserve(more: number): void {
    if (this.#length + more <= this.#bytes.length) return;
    const bytes = new Uint8Array(Math.max(this.#length + more, 2 * this.#bytes.length));
    bytes.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = bytes;
  }
}

/** A cursor over the writes of a batch, which decodes a key only on demand. */
export class BatchReader {
  readonly #bytes: Uint8Array;
  /** Where the present write begins and ends. */
  start = 0;
  end = 0;
  #keyAt = 0;
  #keyEnd = 0;
  #valueAt = 0;

  constructor(batch: Uint8Array) {
    this.#bytes = batch;
  }

  /** Moves to the next write; false at the end. Throws `RangeError` if the bytes are no batch. */
  next(): boolean {
    this.start = this.end;
    if (this.start >= this.#bytes.length) return false;
    this.end += 1;
    const keyLength = this.#varint();
    this.#keyAt = this.end;
    this.#keyEnd = this.end += keyLength;
    const valueLength = this.#varint();
    this.#valueAt = this.end;
    this.end += valueLength;
    const isTooLong = keyLength > keyBytesMax || (this.#kind === kinds.deleteRange && valueLength > keyBytesMax);
    if (this.end > this.#bytes.length || isTooLong) throw malformed();
    return true;
  }

  get #kind(): number | undefined {
    return this.#bytes[this.start];
  }

  get key(): RowKey {
    return keyOfBytes(this.#bytes, this.#keyAt, this.#keyEnd);
  }

  /** A view of the batch. */
  get value(): Uint8Array {
    return this.#bytes.subarray(this.#valueAt, this.end);
  }

  /** Negative if the key of the present write is before `key`, 0 if it is `key`. */
  compare(key: RowKey): number {
    const length = this.#keyEnd - this.#keyAt;
    for (let at = 0; at < length && at < key.length; at++) {
      const difference = (this.#bytes[this.#keyAt + at] as number) - key.charCodeAt(at);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  applyTo(writer: RowWriter): void {
    if (this.#kind === kinds.put) writer.put(this.key, this.value);
    else if (this.#kind === kinds.delete) writer.delete(this.key);
    else if (this.#kind === kinds.deleteRange) writer.deleteRange({ from: this.key, to: keyOfBytes(this.value) });
    else throw malformed();
  }

  #varint(): number {
    let value = 0;
    for (let shift = 0; shift <= 28; shift += 7) {
      const byte = this.#bytes[this.end++];
      if (byte === undefined) break;
      value = (value | ((byte & 0x7f) << shift)) >>> 0;
      if (byte < 0x80) return value;
    }
    throw malformed();
  }
}

const malformed = (): RangeError => new RangeError('the bytes are no batch of rows');

/** The values that the writer gets are views of the batch. Throws `RangeError` if the bytes are no batch. */
export function applyBatch(batch: Uint8Array, writer: RowWriter): void {
  for (const reader = new BatchReader(batch); reader.next();) reader.applyTo(writer);
}

/** The first rows of a range, as a batch of puts. */
export interface RowSlice {
  readonly puts: Uint8Array;
  /** The batch has all rows of the range before this key. It is the end of the range if no row is left. */
  readonly to: RowKey;
}

/** Reads rows until they have `bytesWanted` bytes. Equal rows give equal bytes, wherever they are stored. */
export function sliceOf(rows: Rows, range: KeyRange, bytesWanted: number): RowSlice {
  const writer = new BatchWriter();
  let last: RowKey | undefined;
  for (const { key, value } of rows.scan(range)) {
    if (last !== undefined && writer.length >= bytesWanted) return { puts: writer.take(), to: after(last) };
    writer.put(key, value);
    last = key;
  }
  return { puts: writer.take(), to: range.to };
}

/** A hash of 32 bits, in the manner of MurmurHash3, that continues from `seed`. It finds mistakes, not manipulation. */
export function hashOfBatch(batch: Uint8Array, seed: number): number {
  if (batch.length === 0) return seed;
  const view = new DataView(batch.buffer, batch.byteOffset, batch.length);
  let hash = seed ^ batch.length;
  let at = 0;
  for (; at + 4 <= batch.length; at += 4) hash = mixed(hash, view.getInt32(at, true));
  for (; at < batch.length; at++) hash = mixed(hash, view.getUint8(at));
  return mixed(hash, hash >>> 16) >>> 0;
}

function mixed(hash: number, word: number): number {
  const spread = Math.imul(hash ^ word, 0xcc9e2d51);
  const again = Math.imul(spread ^ (spread >>> 15), 0x85ebca6b);
  return again ^ (again >>> 13);
}

/** 53 bits by which two nodes compare rows without sending them. */
export const digestOf = (puts: Uint8Array): number =>
  (hashOfBatch(puts, 0x9e3779b9) >>> 11) * 2 ** 32 + hashOfBatch(puts, 1);

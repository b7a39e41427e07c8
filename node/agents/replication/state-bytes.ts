import { joined } from '../../lib/bytes.ts';
import type { StateChange, StatePart } from '../model/state-change.ts';

export type { StatePart };

/** Multiplier of the polynomial hash over the bytes, modulo 2^32: odd, with bits all over. */
const base = 0x01000193;

/**
 * An agent's state as a list of parts that never change. A splice makes a new state that shares the parts it does not
 * touch, so it costs as much as the change and not as the state. It joins neighbours that fit into one part, so there
 * are at most twice as many parts as necessary.
 */
export class StateBytes {
  readonly parts: readonly StatePart[];
  readonly length: number;
  readonly #partBytesMax: number;
  #checksum: number | undefined;

  private constructor(parts: readonly StatePart[], partBytesMax: number) {
    this.parts = parts;
    this.#partBytesMax = partBytesMax;
    this.length = parts.reduce((sum, { bytes }) => sum + bytes.byteLength, 0);
  }

  /** Makes a state from a copy of the bytes, which may be a view of a larger buffer. */
  static of(bytes: Uint8Array, partBytesMax: number): StateBytes {
    return new StateBytes(cut(bytes, partBytesMax), partBytesMax);
  }

  /** Makes a state from parts as another state had them. They are not cut anew. */
  static ofParts(parts: readonly StatePart[], partBytesMax: number): StateBytes {
    return new StateBytes(parts, partBytesMax);
  }

  /**
   * Checksum of all bytes, however they are cut into parts: equal states have equal checksums. It finds mistakes, not
   * manipulation.
   */
  get checksum(): number {
    this.#checksum ??= checksumOf(this.parts);
    return this.#checksum;
  }

  /** The state after a change. The caller has checked that the change fits. */
  splice({ offset, removed, inserted }: StateChange): StateBytes {
    const end = offset + removed;
    const [only] = this.parts;
    const length = this.length - removed + inserted.byteLength;
    if (only !== undefined && this.parts.length === 1 && length > 0 && length <= this.#partBytesMax) {
      // Most states are that small and change with every task.
      const bytes = new Uint8Array(length);
      bytes.set(only.bytes.subarray(0, offset));
      bytes.set(inserted, offset);
      bytes.set(only.bytes.subarray(end), offset + inserted.byteLength);
      return new StateBytes([partOf(bytes)], this.#partBytesMax);
    }
    const before: StatePart[] = [];
    const middle: Uint8Array[] = [];
    const after: StatePart[] = [];
    const tail: Uint8Array[] = [];
    let at = 0;
    for (const part of this.parts) {
      const { bytes } = part;
      const next = at + bytes.byteLength;
      if (next <= offset) before.push(part);
      else if (at >= end) after.push(part);
      else {
        if (at < offset) middle.push(bytes.subarray(0, offset - at));
        if (next > end) tail.push(bytes.subarray(end - at));
      }
      at = next;
    }
    const touched = joined([...middle, inserted, ...tail]);
    return new StateBytes(this.#knit(before, touched, after), this.#partBytesMax);
  }

  /** Joins the touched bytes with their neighbours while the result fits into one part. */
  #knit(before: StatePart[], touched: Uint8Array, after: StatePart[]): StatePart[] {
    const max = this.#partBytesMax;
    let between = touched;
    let left = before.pop();
    while (left !== undefined && left.bytes.byteLength + between.byteLength <= max) {
      between = joined([left.bytes, between]);
      left = before.pop();
    }
    if (left !== undefined) before.push(left);
    let skipped = 0;
    for (const { bytes } of after) {
      if (bytes.byteLength + between.byteLength > max) break;
      between = joined([between, bytes]);
      skipped += 1;
    }
    return [...before, ...cut(between, max), ...after.slice(skipped)];
  }

  /**
   * The state with parts inserted at an offset. The inserted parts stay as they are; only the part at that offset is
   * cut.
   */
  insert(offset: number, pieces: readonly StatePart[]): StateBytes {
    const before: StatePart[] = [];
    const after: StatePart[] = [];
    let at = 0;
    for (const part of this.parts) {
      const { bytes } = part;
      const next = at + bytes.byteLength;
      if (next <= offset) before.push(part);
      else if (at >= offset) after.push(part);
      else {
        before.push(partOf(bytes.slice(0, offset - at)));
        after.push(partOf(bytes.slice(offset - at)));
      }
      at = next;
    }
    return new StateBytes([...before, ...pieces, ...after], this.#partBytesMax);
  }

  /** All bytes, copied into one array. */
  bytes(): Uint8Array {
    return joined(this.parts.map(({ bytes }) => bytes));
  }

  /** The bytes of a range, as views of the parts. */
  *views(from: number, to: number): Generator<Uint8Array> {
    let at = 0;
    for (const { bytes } of this.parts) {
      const next = at + bytes.byteLength;
      if (at >= from && next <= to) yield bytes;
      else if (next > from && at < to) {
        yield bytes.subarray(Math.max(0, from - at), Math.min(bytes.byteLength, to - at));
      }
      if (next >= to) return;
      at = next;
    }
  }

  /** The bytes of a range, copied into one array. */
  slice(from: number, to: number): Uint8Array {
    return joined([...this.views(from, to)]);
  }
}

/** Checksum of the state that these parts form in this order. */
export function checksumOf(parts: readonly Pick<StatePart, 'hash' | 'power'>[]): number {
  return parts.reduce((sum, { hash, power }) => (Math.imul(sum, power) + hash) >>> 0, 0);
}

/**
 * Hashes the bytes of a part. The array is kept and not copied. The hashes are signed, so that V8 stores them in the
 * object and not in boxes: under Node 24.21 a part once had the hashes of the next one, presumably by a shared box.
 */
export function partOf(bytes: Uint8Array): StatePart {
  let hash = 0;
  let digest = 0x811c9dc5 | 0;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] as number;
    hash = (Math.imul(hash, base) + byte + 1) | 0;
    // FNV-1a: Fowler, Noll, Vo.
    digest = Math.imul(digest ^ byte, 0x01000193);
  }
  return { bytes, hash, digest, power: powerOf(bytes.length) };
}

/** The factor by which a checksum is multiplied when this many bytes follow. */
export function powerOf(exponent: number): number {
  let power = 1;
  for (let square = base, rest = exponent; rest > 0; rest >>>= 1) {
    if (rest & 1) power = Math.imul(power, square);
    square = Math.imul(square, square);
  }
  return power;
}

/** Cuts bytes into parts of nearly the same size, each with its own copy. */
export function cut(bytes: Uint8Array, partBytesMax: number): StatePart[] {
  const count = Math.ceil(bytes.byteLength / partBytesMax);
  const parts: StatePart[] = [];
  for (let i = 0; i < count; i++) {
    const from = Math.floor((bytes.byteLength * i) / count);
    parts.push(partOf(bytes.slice(from, Math.floor((bytes.byteLength * (i + 1)) / count))));
  }
  return parts;
}

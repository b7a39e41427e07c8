import { limits, replicatedBytesMax } from '../../kernel/model/settings.ts';
import { joined } from '../../lib/text.ts';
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
function checksumOf(parts: readonly Pick<StatePart, 'hash' | 'power'>[]): number {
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
function powerOf(exponent: number): number {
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

/** Identifies a part of a state without its bytes. */
export type PartName = Pick<StatePart, 'hash' | 'digest' | 'power'> & { length: number };

const nameBytes = 12;

/** Encoded manifests, each kept as long as its state: a state is offered to all its replicas. */
const encoded = new WeakMap<StateBytes, Uint8Array>();

/** Encodes the manifest of a state: the length, hash and digest of each part, four bytes each. */
export function encodeManifest(state: StateBytes): Uint8Array {
  const known = encoded.get(state) ?? encodeParts(state);
  encoded.set(state, known);
  return known;
}

function encodeParts({ parts }: StateBytes): Uint8Array {
  const bytes = new Uint8Array(parts.length * nameBytes);
  const view = new DataView(bytes.buffer);
  for (const [i, { bytes: of, hash, digest }] of parts.entries()) {
    view.setUint32(i * nameBytes, of.byteLength);
    view.setInt32(i * nameBytes + 4, hash);
    view.setInt32(i * nameBytes + 8, digest);
  }
  return bytes;
}

/** Number of parts in a manifest, if the bytes are one. */
export const partsIn = (manifest: Uint8Array): number => Math.ceil(manifest.byteLength / nameBytes);

/**
 * Decodes a manifest. Undefined when it is malformed, exceeds the limits of a state, or does not match the checksum.
 */
export function decodeManifest(bytes: Uint8Array, checksum: number): PartName[] | undefined {
  if (bytes.byteLength === 0 || bytes.byteLength % nameBytes !== 0) return undefined;
  if (bytes.byteLength / nameBytes > limits.statePartsMax) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const names: PartName[] = [];
  let sum = 0;
  // Nearly all parts have the same length, so the last factor is reused.
  let last = { length: 0, power: powerOf(0) };
  for (let at = 0; at < bytes.byteLength; at += nameBytes) {
    const length = view.getUint32(at);
    sum += length;
    if (length === 0 || length > limits.statePartBytesMax || sum > replicatedBytesMax) return undefined;
    if (length !== last.length) last = { length, power: powerOf(length) };
    names.push({ length, hash: view.getInt32(at + 4), digest: view.getInt32(at + 8), power: last.power });
  }
  return checksumOf(names) === checksum ? names : undefined;
}

/** Whether a part matches an entry of a manifest. */
export const isNamed = ({ length, hash, digest }: PartName, part: StatePart): boolean =>
  part.hash === hash && part.digest === digest && part.bytes.byteLength === length;

/** An index of parts by their manifest entries. */
class NamedParts {
  readonly #byHash = new Map<number, StatePart[]>();

  /** Of equal parts the first is kept. */
  constructor(parts: Iterable<StatePart>) {
    for (const part of parts) {
      const alike = this.#byHash.get(part.hash);
      if (alike === undefined) this.#byHash.set(part.hash, [part]);
      else if (!alike.some(({ digest, bytes }) => digest === part.digest && bytes.byteLength === part.bytes.byteLength))
        alike.push(part);
    }
  }

  get(name: PartName): StatePart | undefined {
    return this.#byHash.get(name.hash)?.find((part) => isNamed(name, part));
  }
}

/**
 * The parts of a state that are here already, at their indexes. `lists`: known parts; earlier lists are preferred. Two
 * versions of a state have most parts in common, in the same order from the beginning or from the end. These are found
 * by comparing positions, without an index.
 */
export function partsHere(
  names: readonly PartName[],
  lists: readonly (readonly StatePart[])[],
): (StatePart | undefined)[] {
  const here = new Array<StatePart | undefined>(names.length).fill(undefined);
  let missing = names.length;
  const fill = (place: number, part: StatePart | undefined): void => {
    const name = names[place];
    if (name === undefined || part === undefined || here[place] !== undefined || !isNamed(name, part)) return;
    here[place] = part;
    missing -= 1;
  };
  for (const list of lists) {
    if (list.length === 0) continue;
    const shift = list.length - names.length;
    for (let place = 0; place < names.length && missing > 0; place++) fill(place, list[place]);
    for (let place = 0; place < names.length && missing > 0 && shift !== 0; place++) fill(place, list[place + shift]);
    if (missing === 0) continue;
    const named = new NamedParts(list);
    for (const [place, name] of names.entries()) if (here[place] === undefined) fill(place, named.get(name));
  }
  return here;
}

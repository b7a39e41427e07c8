import type { PbfReader } from 'pbf';

/** Larger arrays get a buffer of their own. */
export const briefBytesMax = 4 * 1024;
const sharedBytes = 64 * 1024;

const encoder = new TextEncoder();

let shared = new ArrayBuffer(sharedBytes);
let used = 0;

/**
 * Allocates bytes for short-lived data. Small arrays share one buffer, since allocating and freeing a buffer for each
 * costs more than filling it. Keeping one of them keeps the whole buffer in memory.
 */
export function briefBytes(byteLength: number): Uint8Array {
  if (byteLength > briefBytesMax) return new Uint8Array(byteLength);
  if (used + byteLength > sharedBytes) {
    shared = new ArrayBuffer(sharedBytes);
    used = 0;
  }
  used += byteLength;
  return new Uint8Array(shared, used - byteLength, byteLength);
}

/** Encodes a text for a short time, like `briefBytes`: `TextEncoder.encode` makes a buffer for each text. */
export function briefText(text: string): Uint8Array {
  const bytes = briefBytes(text.length);
  // Only ASCII has as many bytes as characters.
  return encoder.encodeInto(text, bytes).read === text.length ? bytes : encoder.encode(text);
}

/** A peer id has 52 characters. */
const lengthMax = 64;
/** A power of two. */
const slots = 1_024;

/** ASCII texts by the hash of their bytes. A new text replaces the one in its slot. */
const recent: string[] = Array.from({ length: slots }, () => '');

/**
 * Reads a text like `reader.readString`. The ids of the cluster, of nodes and of agents recur in nearly every message. A
 * string that is reused needs no decoding and no memory, and V8 has its hash for the maps in which it is looked up.
 */
export function readText(reader: PbfReader): string {
  const { buf: bytes, pos } = reader;
  // A length up to `lengthMax` is a varint of one byte.
  const length = bytes[pos] ?? 0;
  const from = pos + 1;
  if (length > lengthMax || from + length > bytes.length) return reader.readString();
  let hash = 0;
  for (let at = from; at < from + length; at++) {
    const byte = bytes[at] as number;
    if (byte > 0x7f) return reader.readString();
    hash = (Math.imul(hash, 31) + byte) | 0;
  }
  const slot = hash & (slots - 1);
  const known = recent[slot] as string;
  if (known.length !== length || !isAt(known, bytes, from)) return (recent[slot] = reader.readString());
  reader.pos = from + length;
  return known;
}

function isAt(text: string, bytes: Uint8Array, from: number): boolean {
  for (let at = 0; at < text.length; at++) if (text.charCodeAt(at) !== bytes[from + at]) return false;
  return true;
}

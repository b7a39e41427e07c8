import { crc32 } from 'node:zlib';

/**
 * Format of a stored record: version (1 byte), CRC-32 (4), sequence (8), link (8), value. The checksum covers the key
 * and everything after the checksum, so a value under another key or from another batch is detected.
 *
 * The version of a store is that of its head, which every batch writes anew. Raise it when the previous program would
 * misread any value: that program then refuses the store from the first batch of this one on.
 */
export const recordVersion = 3;
const headerBytes = 21;

/** Digests have 52 bits, so that their sums are exact in a JavaScript number. */
const digestsEnd = 2 ** 52;

/** The digest of a record in sums and links. It depends on every bit of the key, sequence, link and value. */
export type Digest = number;

/** The batch that wrote a record. */
export interface Origin {
  /** Number of the batch; the first is 1. */
  sequence: number;
  /** Digest of the previous batch's head; 0 for the first batch. */
  link: Digest;
}

export interface Sealed {
  record: Buffer;
  digest: Digest;
}

/** Encodes a value as the record that is stored. */
export function seal(key: string, value: Uint8Array, { sequence, link }: Origin): Sealed {
  const record = Buffer.allocUnsafe(headerBytes + value.byteLength);
  record[0] = recordVersion;
  record.writeDoubleBE(sequence, 5);
  record.writeDoubleBE(link, 13);
  record.set(value, headerBytes);
  const keyCrc = crc32(key, recordVersion);
  const crc = crc32(record.subarray(5), keyCrc);
  record.writeUInt32BE(crc, 1);
  return { record, digest: digestOf(keyCrc, crc, sequence) };
}

export interface Unsealed extends Origin {
  value: Uint8Array;
  digest: Digest;
}

/** Returns the value in a record, without a copy. */
export const valueIn = (record: Buffer): Uint8Array =>
  new Uint8Array(record.buffer, record.byteOffset + headerBytes, record.byteLength - headerBytes);

/** Decodes a record. Returns undefined if it differs from what was written under this key. */
export function unseal(key: string, record: Buffer): Unsealed | undefined {
  if (record.byteLength < headerBytes) return undefined;
  const keyCrc = crc32(key, record[0]);
  const crc = crc32(record.subarray(5), keyCrc);
  if (crc !== record.readUInt32BE(1)) return undefined;
  const sequence = record.readDoubleBE(5);
  const digest = digestOf(keyCrc, crc, sequence);
  return { sequence, link: record.readDoubleBE(13), value: valueIn(record), digest };
}

/** Adds two digests modulo 2^52, so that their order does not matter. */
export function plus(a: Digest, b: Digest): Digest {
  const sum = a + b;
  return sum < digestsEnd ? sum : sum - digestsEnd;
}

/** Subtracts a digest from a sum modulo 2^52. */
export function minus(a: Digest, b: Digest): Digest {
  return a < b ? a - b + digestsEnd : a - b;
}

/**
 * Combines two hashes, of the key with the sequence and of the checksum, so that two batches of one key differ even if
 * their checksums are equal.
 */
function digestOf(keyCrc: number, crc: number, sequence: number): Digest {
  const high = scatter(keyCrc ^ Math.imul(sequence, 0x9e3779b1)) >>> 12;
  return high * 2 ** 32 + scatter(crc);
}

/** The finalizer of MurmurHash3. Checksums are linear: without it, related errors could cancel out in their sums. */
function scatter(word: number): number {
  let h = word;
  h = Math.imul(h ^ (h >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return (h ^ (h >>> 16)) >>> 0;
}

import { joined } from '../../lib/text.ts';

/** A part of a blob. The payload of the task that stores it and its record in the state have the same bytes. */
export interface PartHeader {
  /** SHA-256 of the whole blob, in hexadecimal. */
  hash: string;
  /** Size of the whole blob. */
  size: number;
  index: number;
}

/** Part of the stored format. Three parts fit into the changes that a host keeps for holders that lag. */
export const partBytes = 128 * 1024;
const hashBytes = 32;
export const headerBytes = hashBytes + 8;

/** The empty blob has one part, too. */
export const partCount = (size: number): number => Math.max(1, Math.ceil(size / partBytes));

/** The room that a whole blob takes in a shard. */
export const storedBytes = (size: number): number => size + partCount(size) * headerBytes;

export const recordBytes = ({ size, index }: PartHeader): number =>
  headerBytes + Math.min(partBytes, size - index * partBytes);

export function recordOf(hash: string, blob: Uint8Array, index: number): Uint8Array {
  const header = new DataView(new ArrayBuffer(headerBytes));
  for (let at = 0; at < hashBytes; at++) header.setUint8(at, Number.parseInt(hash.slice(2 * at, 2 * at + 2), 16));
  header.setUint32(hashBytes, blob.byteLength);
  header.setUint32(hashBytes + 4, index);
  return joined([new Uint8Array(header.buffer), blob.subarray(index * partBytes, (index + 1) * partBytes)]);
}

/** Reads the beginning of a record; undefined if the bytes are too few, or name a part beyond the blob's end. */
export function headerOf(record: Uint8Array): PartHeader | undefined {
  if (record.byteLength < headerBytes) return undefined;
  const view = new DataView(record.buffer, record.byteOffset, headerBytes);
  const hash = Array.from(record.subarray(0, hashBytes), (byte) => byte.toString(16).padStart(2, '0')).join('');
  const header = { hash, size: view.getUint32(hashBytes), index: view.getUint32(hashBytes + 4) };
  return header.index < partCount(header.size) ? header : undefined;
}

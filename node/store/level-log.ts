import { crc32c, flippedByte, hasPrefixWith, masked } from './crc32c.ts';

const blockBytes = 32 * 1024;
const headerBytes = 7;
/** A batch begins with the sequence number of its first operation (8 bytes) and its number of operations (4). */
const batchHeaderBytes = 12;
/** Size of a sector: the smallest unit that a disk writes completely or not at all. */
const sectorBytes = 512;
const types = { full: 1, first: 2, middle: 3, last: 4 };

/** A record of a LevelDB log differs from what was written. */
export class LogDamaged extends Error {
  override readonly name = 'LogDamaged';
}

/**
 * Reads and checks a LevelDB log (doc/log_format.md of LevelDB) and returns its complete records. LevelDB
 * itself skips damaged records without an error. A torn tail is dropped: a power failure during a write can truncate
 * the last record or leave any part of it unwritten. Throws `LogDamaged` for any other damage.
 *
 * Some damage to the last batch cannot be told from a torn write: a truncated log, a zeroed sector, or several wrong
 * bits in a fragment that has a sector of zeros. Unless the mark names that batch already, it is dropped although it
 * may have been acknowledged, and the node keeps its identity.
 */
export const readLog = (file: Uint8Array): Uint8Array[] => scanLog(file, 'log').records;

/** Reads a log or a manifest as `readLog` does, and also returns its length without a torn tail. */
export function scanLog(file: Uint8Array, kind: 'log' | 'manifest'): { records: Uint8Array[]; intactBytes: number } {
  const records: Uint8Array[] = [];
  let intactBytes = 0;
  let parts: Uint8Array[] = [];
  for (let at = 0; at < file.length;) {
    const blockEnd = at - (at % blockBytes) + blockBytes;
    if (blockEnd - at < headerBytes) {
      at = blockEnd;
      continue;
    }
    const fragment = readFragment(file, at, blockEnd, kind === 'log' ? records.at(-1) : undefined);
    if (fragment === undefined) break;
    const { type, data } = fragment;
    const begins = type === types.full || type === types.first;
    if (type < types.full || type > types.last || begins !== (parts.length === 0)) {
      throw new LogDamaged(`a fragment of type ${type} at byte ${at} is out of place`);
    }
    parts.push(data);
    if (type === types.full || type === types.last) {
      records.push(Buffer.concat(parts));
      parts = [];
    }
    at += headerBytes + data.length;
    if (parts.length === 0) intactBytes = at;
  }
  return { records, intactBytes };
}

/** Reads the fragment at an offset, behind the last complete batch if there is one. Returns undefined for a torn tail. */
function readFragment(
  file: Uint8Array,
  at: number,
  blockEnd: number,
  before: Uint8Array | undefined,
): { type: number; data: Uint8Array } | undefined {
  if (at + headerBytes > file.length || isZero(file, at)) return undefined;
  const view = new DataView(file.buffer, file.byteOffset + at, headerBytes);
  const crc = view.getUint32(0, true);
  const length = view.getUint16(4, true);
  const end = at + headerBytes + length;
  if (crc === 0 && length === 0 && isLastRecord(file, at, before)) return undefined;
  if (end > blockEnd) throw new LogDamaged(`the length at byte ${at} does not fit its block`);
  if (end > file.length) {
    if (hasRecordBehind(file, at, crc, before))
      throw new LogDamaged(`the length at byte ${at} is not what was written`);
    return undefined;
  }
  const body = file.subarray(at + 6, end);
  if (masked(crc32c(body)) !== crc) {
    // The checksum does not cover the length. If it fits another length, the record is whole, whatever follows it.
    if (hasPrefixWith(file.subarray(at + 6, blockEnd), crc))
      throw new LogDamaged(`the length at byte ${at} is not what was written`);
    const looksTorn = isUnwritten(file, end) || (hasHole(file, at, end) && isInLastBatch(file, at, end, before));
    if (looksTorn && !hasFlippedBit(file, at, end, crc)) return undefined;
    throw new LogDamaged(`the checksum at byte ${at} is wrong`);
  }
  return { type: body[0] as number, data: body.subarray(1) };
}

/**
 * Whether a record whose length exceeds the file is damaged and not torn: a torn record is the last one, and the rest
 * of the file does not match its checksum.
 */
const hasRecordBehind = (file: Uint8Array, from: number, crc: number, before: Uint8Array | undefined): boolean =>
  masked(crc32c(file.subarray(from + 6))) === crc || !isLastRecord(file, from, before);

/**
 * Whether the file ends with zeros that begin before `end`: the file had grown, but its data was not on the disk yet.
 * The records of this store do not end with a zero (`ledger.ts`), so a complete record is not mistaken for a torn
 * one.
 */
function isUnwritten(file: Uint8Array, end: number): boolean {
  return file[end - 1] === 0 && isZero(file, end);
}

function isZero(file: Uint8Array, from: number, to = file.length): boolean {
  for (let at = from; at < to; at++) if (file[at] !== 0) return false;
  return true;
}

/** Whether the range has only zeros within one of its sectors: that sector may not have been written to the disk. */
function hasHole(file: Uint8Array, from: number, to: number): boolean {
  for (let at = from - (from % sectorBytes); at < to; at += sectorBytes) {
    if (isZero(file, Math.max(at, from), Math.min(at + sectorBytes, to))) return true;
  }
  return false;
}

/**
 * Whether no later batch follows a fragment. A batch is begun only when the one before it is durable, so any byte behind
 * the end of a batch proves that. Only an intact header tells where that end is.
 */
function isInLastBatch(file: Uint8Array, at: number, end: number, before: Uint8Array | undefined): boolean {
  const type = file[at + 6];
  const endsBatch = (type === types.full || type === types.last) && !hasHole(file, at, at + headerBytes);
  return endsBatch ? isZero(file, end) : isLastRecord(file, end, before);
}

/**
 * Whether one bit outside the holes of a fragment explains its wrong checksum. The fragment was written completely then,
 * and its zeros are part of its values.
 */
function hasFlippedBit(file: Uint8Array, at: number, end: number, crc: number): boolean {
  const body = file.subarray(at + 6, end);
  const difference = masked(crc32c(body)) ^ crc;
  const isInChecksum = (difference & (difference - 1)) === 0;
  const offset = isInChecksum ? (31 - Math.clz32(difference)) >> 3 : flippedByte(body, crc);
  if (offset === undefined) return false;
  const flipped = at + offset + (isInChecksum ? 0 : 6);
  const sector = flipped - (flipped % sectorBytes);
  return !isZero(file, Math.max(sector, at), Math.min(sector + sectorBytes, end));
}

/** Whether no complete record begins at or after an offset. The remaining bytes then belong to the record before it. */
function isLastRecord(file: Uint8Array, from: number, before: Uint8Array | undefined): boolean {
  for (let at = from; at + headerBytes <= file.length; at++) {
    const type = file[at + 6];
    if (type !== types.full && type !== types.first) continue;
    const end = at + headerBytes + (file[at + 4] as number) + 256 * (file[at + 5] as number);
    if (end > Math.min(file.length, at - (at % blockBytes) + blockBytes)) continue;
    if (!canFollow(file.subarray(at + headerBytes, end), before, file.length)) continue;
    const crc = new DataView(file.buffer, file.byteOffset + at, 4).getUint32(0, true);
    if (masked(crc32c(file.subarray(at + 6, end))) === crc) return false;
  }
  return true;
}

/**
 * Whether a record can be a later batch of this log, and not only part of a value that contains another log. LevelDB
 * numbers operations without gaps, and each takes at least a byte. The unreadable batch has the number that follows
 * `before`, so a later one has a higher number. Where a number is unknown, the record counts as a later batch.
 */
function canFollow(record: Uint8Array, before: Uint8Array | undefined, fileBytes: number): boolean {
  if (before === undefined || Math.min(before.length, record.length) < batchHeaderBytes) return true;
  const viewOf = (batch: Uint8Array): DataView => new DataView(batch.buffer, batch.byteOffset, batchHeaderBytes);
  const next = viewOf(before).getBigUint64(0, true) + BigInt(viewOf(before).getUint32(8, true));
  const skipped = viewOf(record).getBigUint64(0, true) - next;
  return skipped > 0 && skipped <= fileBytes;
}

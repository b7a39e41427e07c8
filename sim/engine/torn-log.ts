import type { Write } from '../../node/kernel/interface/effect.ts';
import { crc32c, masked } from '../../node/store/crc32c.ts';
import { Ledger, type Operation } from '../../node/store/ledger.ts';
import { readLog } from '../../node/store/level-log.ts';
import type { Random } from './random.ts';

const blockBytes = 32 * 1024;
const headerBytes = 7;
const pageBytes = 4_096;
const sectorBytes = 512;

const varint = (value: number): number[] => (value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...varint(value >>> 7)]);

/** Encodes a batch as LevelDB does (db/write_batch.cc of LevelDB). */
function encodeBatch(operations: readonly Operation[], sequence: number): Buffer {
  const header = Buffer.alloc(12);
  header.writeBigUInt64LE(BigInt(sequence), 0);
  header.writeUInt32LE(operations.length, 8);
  const parts: Uint8Array[] = [header];
  for (const operation of operations) {
    const key = Buffer.from(operation.key);
    parts.push(Uint8Array.from([operation.type === 'put' ? 1 : 0, ...varint(key.length)]), key);
    if (operation.type === 'put') parts.push(Uint8Array.from(varint(operation.value.length)), operation.value);
  }
  return Buffer.concat(parts);
}

/** Encodes batches as a log of LevelDB: in blocks, with a checksum for each fragment (doc/log_format.md of LevelDB). */
export function encodeLog(batches: readonly (readonly Operation[])[], firstSequence = 1): Buffer {
  const parts: Uint8Array[] = [];
  let size = 0;
  const add = (bytes: Uint8Array): void => {
    parts.push(bytes);
    size += bytes.length;
  };
  let sequence = firstSequence;
  for (const batch of batches) {
    let rest = encodeBatch(batch, sequence);
    sequence += batch.length;
    for (let isFirst = true; isFirst || rest.length > 0; isFirst = false) {
      const left = blockBytes - (size % blockBytes);
      if (left < headerBytes) add(Buffer.alloc(left));
      const room = blockBytes - (size % blockBytes) - headerBytes;
      const body = rest.subarray(0, room);
      rest = rest.subarray(room);
      const type = isFirst ? (rest.length === 0 ? 1 : 2) : rest.length === 0 ? 4 : 3;
      const header = Buffer.alloc(headerBytes);
      header.writeUInt32LE(masked(crc32c(Uint8Array.of(type), body)), 0);
      header.writeUInt16LE(body.length, 4);
      header[6] = type;
      add(header);
      add(body);
    }
  }
  return Buffer.concat(parts);
}

/**
 * Returns a log as a power failure leaves it while its end, from byte `from` on, is being written: cut off, or with
 * its new length but without some of its pages or sectors.
 */
export function tear(log: Buffer, from: number, random: Random): Buffer {
  if (random.chance(0.5)) return log.subarray(0, from + random.below(log.length - from));
  const torn = Buffer.from(log);
  const unitBytes = random.pick([pageBytes, sectorBytes]);
  const first = Math.floor(from / unitBytes);
  const units = Array.from({ length: Math.ceil(log.length / unitBytes) - first }, (_, unit) => first + unit);
  // Among many missing sectors there is nearly always a whole page, or the end of the log.
  const count = random.chance(0.5) ? 1 : 1 + random.below(units.length);
  for (const unit of random.shuffle(units).slice(0, count))
    torn.fill(0, Math.max(unit * unitBytes, from), Math.min((unit + 1) * unitBytes, log.length));
  return torn;
}

/**
 * Returns a log of these batches with one flipped bit, and the offset of its byte. The damage is always such that no
 * torn write could explain it. Returns undefined if the log is empty.
 */
export function rottenLog(
  batches: readonly (readonly Write[])[],
  random: Random,
): { log: Buffer; at: number } | undefined {
  const ledger = new Ledger();
  const encoded = batches.map((batch) => ledger.add(batch));
  const log = encodeLog(encoded);
  const starts = encoded.map((_, count) => encodeLog(encoded.slice(0, count)).length);
  if (log.length === 0) return undefined;
  // Headers are a small part of a log, and most of what its reader decides depends on them.
  const isInHeader = random.chance(0.5);
  const drawn = isInHeader ? random.pick(starts) + random.below(headerBytes) : random.below(log.length);
  // The last bytes of a block may be padding, which is never read.
  const at = blockBytes - (drawn % blockBytes) < headerBytes ? drawn - headerBytes : drawn;
  const flipped = (log[at] as number) ^ (1 << random.below(8));
  // Clearing the only bit of a byte may leave a sector of the last batch as a torn write does, so another bit is set.
  log[at] = flipped === 0 && at >= (starts.at(-1) ?? 0) ? (log[at] as number) | (log[at] === 1 ? 2 : 1) : flipped;
  return { log, at };
}

/**
 * Tears the write of a batch behind another one, and reads the log with the production code. Returns what is wrong,
 * unless only the torn batch is missing.
 */
export function misreadTornWrite(batch: readonly Write[], random: Random): string | undefined {
  const torn = new Ledger().add(batch);
  // The batch crosses the end of a page, because otherwise no part of it could be written alone.
  const onFirstPage = random.below(Math.min(encodeLog([torn]).length, pageBytes / 2));
  const before: Operation = { type: 'put', key: 'before', value: Buffer.alloc(pageBytes - onFirstPage - 40, 1) };
  const whole = encodeLog([[before], torn]);
  const log = tear(whole, encodeLog([[before]]).length, random);
  // Nothing is missing if the unwritten parts would have been zeros anyway.
  if (log.equals(whole)) return undefined;
  try {
    const { length } = readLog(log);
    return length === 1 ? undefined : `${length} batches were read instead of the one before it`;
  } catch (error) {
    return `the log was called damaged: ${(error as Error).message}`;
  }
}

import type { Write } from '../../node/kernel/interface/effect.ts';
import { crc32c, masked } from '../../node/store/crc32c.ts';
import { Ledger, type Operation } from '../../node/store/ledger.ts';
import { LogDamaged, readLog } from '../../node/store/level-log.ts';
import { MarkSlots, markBytes } from '../../node/store/mark.ts';
import { Violation } from './checker.ts';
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
      const freeBytes = blockBytes - (size % blockBytes) - headerBytes;
      const body = rest.subarray(0, freeBytes);
      rest = rest.subarray(freeBytes);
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
function rottenLog(batches: readonly (readonly Write[])[], random: Random): { log: Buffer; at: number } | undefined {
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

/** Name of the checker that compares what a start reads with what was written. */
export const damageFound = 'anytime-damage-found';

/** What the other process of a copy writes. */
const otherKey = 'meta/other';
/** Probability that a disk loses only overwrites. */
const overwrittenChance = 0.4;

/**
 * The files of a node's store: a database of sealed records, and the mark beside it. The production code writes and
 * checks them; faults change them.
 *
 * Checks `anytime-damage-found`: a start reads exactly what was written last, or finds the damage; a torn write is no
 * damage, a flipped bit in the database's log is, and a mark with a flipped bit is ignored.
 */
export class StoreFiles {
  /** Records as they are stored, with their checksums. */
  #database = new Map<string, Buffer>();
  #markFile = Buffer.alloc(markBytes);
  /** The link of each batch whose mark was written, by its sequence. */
  #markedLinks = new Map<number, number>();
  /** The database's log of its last batches. It is encoded only when a fault changes it, since that takes time. */
  #rottenLog: { log: Buffer; at: number } | undefined;
  /** The values that were written last, whatever faults did to the database since. */
  values: ReadonlyMap<string, Uint8Array> = new Map();
  /** The earlier version of the record that was overwritten last. */
  #overwritten: { key: string; record: Buffer } | undefined;
  /** What the running process knows of its store. */
  #ledger = new Ledger();
  #marks = new MarkSlots();

  /** Returns an independent copy. */
  copy(): StoreFiles {
    const copy = new StoreFiles();
    copy.#database = new Map(this.#database);
    copy.#markFile = Buffer.from(this.#markFile);
    copy.#markedLinks = new Map(this.#markedLinks);
    copy.#rottenLog = this.#rottenLog;
    copy.values = this.values;
    return copy;
  }

  /** Reads and checks the files for a new process. Returns the records, or a string that describes the damage. */
  open(): Map<string, Uint8Array> | string {
    if (this.#rottenLog !== undefined) return damageIn(this.#rottenLog);
    this.#ledger = new Ledger();
    this.#marks = new MarkSlots(this.#markFile);
    const { latest } = this.#marks;
    if (latest !== undefined && this.#markedLinks.get(latest.sequence) !== latest.link)
      throw new Violation(damageFound, `a start read a mark of batch ${latest.sequence} that was never written`);
    return this.#ledger.restore(this.#database, latest);
  }

  /** Writes all changes since the last call, as one batch. Each changed value must be another object. */
  write(values: ReadonlyMap<string, Uint8Array>): void {
    const batch: Write[] = [];
    for (const key of this.values.keys()) if (!values.has(key)) batch.push({ key, value: undefined });
    for (const [key, value] of values) if (this.values.get(key) !== value) batch.push({ key, value });
    for (const { key } of batch) {
      const record = this.#database.get(key);
      if (record !== undefined && values.has(key)) this.#overwritten = { key, record };
    }
    for (const operation of this.#ledger.add(batch)) {
      if (operation.type === 'put') this.#database.set(operation.key, operation.value);
      else this.#database.delete(operation.key);
    }
    this.values = new Map(values);
  }

  /** Checks a copy in which one record has its earlier version. While the record exists, only the sum over all shows that. */
  tryOlderRecord(): void {
    if (this.#overwritten === undefined) return;
    const { key, record } = this.#overwritten;
    const read = new Ledger().restore(new Map(this.#database).set(key, record), undefined);
    if (typeof read !== 'string') throw new Violation(damageFound, `a start accepted an earlier version of "${key}"`);
  }

  /** Writes the mark of the last batch, of which only `length` bytes reach the disk. */
  writeMark(length = markBytes): void {
    const mark = this.#ledger.mark();
    if (mark.sequence <= (this.#marks.latest?.sequence ?? 0)) return;
    const { bytes, at } = this.#marks.encode(mark);
    bytes.copy(this.#markFile, at, 0, length);
    this.#marks.wrote(mark);
    this.#markedLinks.set(mark.sequence, mark.link);
  }

  /** Flips one bit of a record. Returns its key, or undefined if there is none. */
  flipBit(random: Random): string | undefined {
    if (this.#database.size === 0) return undefined;
    const [key, stored] = random.pick([...this.#database]);
    const record = Buffer.from(stored);
    const at = random.below(record.byteLength);
    record[at] = (record[at] as number) ^ (1 << random.below(8));
    this.#database.set(key, record);
    return key;
  }

  /** Flips one bit in the log of these batches. Returns the offset of its byte, or undefined if there is none. */
  flipBitOfLog(batches: readonly (readonly Write[])[], random: Random): number | undefined {
    this.#rottenLog ??= rottenLog(batches, random);
    return this.#rottenLog?.at;
  }

  /** Flips one bit in the text of a mark. A start has to ignore that mark, and may not refuse the store for it. */
  flipBitOfMark(random: Random): void {
    const written = [...this.#markFile.keys()].filter((at) => this.#markFile[at] !== 0);
    if (written.length === 0) return;
    const at = random.pick(written);
    this.#markFile[at] = (this.#markFile[at] as number) ^ (1 << random.below(8));
  }

  /**
   * Undoes changes that were made since a copy, each with a probability of `share`, as a disk does that confirms writes
   * and loses them. In some cases only overwritten records are affected, so that their number stays the same. Returns
   * the number of changed records.
   */
  undo(before: StoreFiles, share: number, random: Random): number {
    const onlyOverwritten = random.chance(overwrittenChance);
    let count = 0;
    for (const key of new Set([...this.#database.keys(), ...before.#database.keys()])) {
      const record = before.#database.get(key);
      if (record === this.#database.get(key) || !random.chance(share)) continue;
      if (onlyOverwritten && (record === undefined || !this.#database.has(key))) continue;
      count += 1;
      if (record === undefined) this.#database.delete(key);
      else this.#database.set(key, record);
    }
    return count;
  }

  /**
   * Replaces the records, but not the mark, with those of a copy on which another process has written as many batches
   * since. Returns whether there were any.
   */
  takeOver(copy: StoreFiles): boolean {
    const other = copy.copy();
    const batches = typeof other.open() === 'string' ? 0 : this.#ledger.mark().sequence - other.#ledger.mark().sequence;
    for (let i = 0; i < batches; i++) other.write(new Map(other.values).set(otherKey, new Uint8Array([i])));
    if (batches > 0) this.#database = other.#database;
    return batches > 0;
  }
}

/** Returns what the production code says about a log with a flipped bit. LevelDB itself would skip the batch. */
function damageIn({ log, at }: { log: Buffer; at: number }): string {
  try {
    readLog(log);
  } catch (error) {
    if (error instanceof LogDamaged) return `its log: ${error.message}`;
    throw error;
  }
  throw new Violation(
    damageFound,
    `a start did not find the flipped bit in byte ${at} of a log of ${log.length} bytes`,
  );
}

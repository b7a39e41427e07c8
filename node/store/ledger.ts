import type { Write } from '../kernel/interface/effect.ts';
import type { Mark } from './mark.ts';
import { type Digest, minus, type Origin, plus, seal, unseal } from './record.ts';

/** An operation of the database in which the records are stored. Those of a batch must take effect all or not at all. */
export type Operation = { type: 'put'; key: string; value: Buffer } | { type: 'del'; key: string };

/** Prefix of the keys that the store reserves for itself. */
export const reservedPrefix = '!store/';
export const headKey = `${reservedPrefix}head`;

/**
 * The last byte of every batch, and so of LevelDB's log. Zeros at the end of the log were therefore never written,
 * which `level-log.ts` relies on.
 */
const headEnd = 0xff;
const headBytes = 17;

/** The totals in a head, over all live records. */
interface Totals {
  /** Sum of the digests of all live records. */
  sum: Digest;
  /** Number of live records. */
  count: number;
}

/**
 * Keeps the digests of all live records, their sum, and the position in the chain of batches.
 *
 * Every batch writes a head with the sum and the number of all live records, and with its own sequence and link. The
 * sum changes if a record is missing, was deleted and reappears, is an older version of itself or belongs to another
 * history. The link of a head is the digest of the head before it, which covers everything that was stored then.
 * Keeping the earlier heads would detect nothing more: the records that they cover were either overwritten or are in
 * the sum.
 */
export class Ledger {
  readonly #digests = new Map<string, Digest>();
  #sum: Digest = 0;
  /** Sequence and digest of the last head, to which the next batch links. */
  #sequence = 0;
  #link: Digest = 0;

  /** Returns the sequence and digest of the last batch in the ledger. */
  mark(): Mark {
    return { sequence: this.#sequence, link: this.#link };
  }

  /** Adds a batch, or its last part. Returns the operations that store it; the last one writes its head. */
  add(batch: readonly Write[]): Operation[] {
    const operations = this.addPart(batch);
    operations.push({ type: 'put', key: headKey, value: this.#close(this.#origin) });
    return operations;
  }

  /** Adds a part of a batch that `add` completes. The operations of all parts must take effect together. */
  addPart(writes: readonly Write[]): Operation[] {
    const origin = this.#origin;
    const operations: Operation[] = [];
    for (const { key, value } of writes) {
      if (value === undefined) {
        this.#remove(key);
        operations.push({ type: 'del', key });
        continue;
      }
      const { record, digest } = seal(key, value, origin);
      this.#put(key, digest);
      operations.push({ type: 'put', key, value: record });
    }
    return operations;
  }

  /** The origin of the records of the next batch. */
  get #origin(): Origin {
    return { sequence: this.#sequence + 1, link: this.#link };
  }

  #put(key: string, digest: Digest): void {
    this.#sum = minus(plus(this.#sum, digest), this.#digests.get(key) ?? 0);
    this.#digests.set(key, digest);
  }

  #remove(key: string): void {
    this.#sum = minus(this.#sum, this.#digests.get(key) ?? 0);
    this.#digests.delete(key);
  }

  /** Completes a batch and returns its head. */
  #close(origin: Origin): Buffer {
    const value = Buffer.alloc(headBytes, headEnd);
    value.writeDoubleBE(this.#sum, 0);
    value.writeDoubleBE(this.#digests.size, 8);
    const { record, digest } = seal(headKey, value, origin);
    this.#sequence = origin.sequence;
    this.#link = digest;
    return record;
  }

  /**
   * Restores the ledger from the records on disk, which include the head, and checks them against each other and
   * against the store's mark. Returns their values without the head, or a string that describes the damage. After
   * damage the ledger must not be used.
   */
  restore(found: Iterable<[string, Buffer]>, mark: Mark | undefined): Map<string, Uint8Array> | string {
    const records = new Map<string, Uint8Array>();
    let head: (Origin & Totals) | undefined;
    let last: Origin = { sequence: 0, link: 0 };
    for (const [key, record] of found) {
      const unsealed = unseal(key, record);
      if (unsealed === undefined) return `the record "${key}" is not what was written`;
      const { sequence, link, value, digest } = unsealed;
      if (key === headKey) {
        head = { sequence, link, ...readTotals(value) };
        this.#sequence = sequence;
        this.#link = digest;
        continue;
      }
      if (sequence > last.sequence) last = { sequence, link };
      records.set(key, value);
      this.#put(key, digest);
    }
    return this.#damageIn(head, last) ?? this.#lossSince(mark) ?? records;
  }

  /** Describes the loss of acknowledged batches: the store ends before its mark, or with another batch than the marked one. */
  #lossSince(mark: Mark | undefined): string | undefined {
    if (mark === undefined || this.#sequence > mark.sequence) return undefined;
    if (this.#sequence < mark.sequence)
      return `it ends with batch ${this.#sequence}, but batch ${mark.sequence} was acknowledged`;
    return this.#link === mark.link ? undefined : `its batch ${this.#sequence} is not the one that was acknowledged`;
  }

  #damageIn(head: (Origin & Totals) | undefined, last: Origin): string | undefined {
    const count = this.#digests.size;
    if (head === undefined)
      return count === 0 ? undefined : `there are ${count} records but no head that vouches for them`;
    if (last.sequence > head.sequence) {
      return `a record is of batch ${last.sequence}, but the head ends with batch ${head.sequence}`;
    }
    if (last.sequence === head.sequence && last.link !== head.link) {
      return `the records of batch ${last.sequence} do not follow batch ${last.sequence - 1}`;
    }
    if (count !== head.count) return `there are ${count} records where batch ${head.sequence} left ${head.count}`;
    if (this.#sum !== head.sum) return `a record is not the one that was there after batch ${head.sequence}`;
    return undefined;
  }
}

function readTotals(value: Uint8Array): Totals {
  const view = new DataView(value.buffer, value.byteOffset, value.byteLength);
  // A valid head of another length comes from another program. These totals match no store.
  if (value.byteLength !== headBytes) return { sum: -1, count: -1 };
  return { sum: view.getFloat64(0), count: view.getFloat64(8) };
}

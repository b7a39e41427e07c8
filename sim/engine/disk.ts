import type { Write } from '../../node/kernel/interface/effect.ts';
import type { DiskSample } from '../../node/kernel/interface/event.ts';
import { briefBytes } from '../../node/kernel/wire/pools.ts';
import { allKeys, noRows, unlessDamaged } from '../../node/lib/rows/rows.ts';
import { markBytes } from '../../node/store/mark.ts';
import { MemoryRows } from '../../node/store/memory-rows.ts';
import { names, type Step, whyMissing } from '../../node/store/quarantine.ts';
import { Violation } from './checker.ts';
import type { Random } from './random.ts';
import { type ReplicaChange, ReplicaLogs } from './replica-logs.ts';
import { damageFound, misreadTornWrite, StoreFiles } from './store-files.ts';

export interface DiskSettings {
  /** Duration of a sync, ms. */
  syncMsMin: number;
  syncMsMax: number;
  /** Probability that a sync stalls, for up to `stallMsMax`. */
  stallChance: number;
  stallMsMax: number;
}

export const defaultDisk: DiskSettings = { syncMsMin: 0.2, syncMsMax: 1.5, stallChance: 0.005, stallMsMax: 80 };

/** Current fault of a disk: every write fails, the disk is full, or no sync ends. */
export type DiskTrouble = 'error' | 'full' | 'hung';

/** Fate of the batch that was being written when the process or the power failed. */
export type Unsynced = 'none' | 'kept' | 'lost' | 'torn';

/** Copy of a disk's durable content at one moment. */
export interface DiskCopy {
  readonly store: StoreFiles;
  readonly rows: MemoryRows;
  readonly batch: number;
}

/** The production store found that its records are not what was written: no node may start. */
export class DiskDamaged extends Error {
  override readonly name = 'DiskDamaged';
}

function copyOf(bytes: Uint8Array): Uint8Array {
  const copy = briefBytes(bytes.byteLength);
  copy.set(bytes);
  return copy;
}

const bytesOf = (writes: readonly Write[]): number => writes.reduce((sum, { value }) => sum + (value?.length ?? 0), 0);

/** Small, so that the few rows of a run fill several pages. */
const rowPageBytes = 512;
/** Far more than the agents of a run write while they take no new work. */
export const reserveBytes = 50_000_000;
/** Speed of a disk: 200 MB a second. */
const bytesPerMs = 200_000;
/** Number of bytes of a mark that reach the disk if a crash interrupts the write. */
const markTornBytes = 20;
/** Probability that the start of an intact store is also tried with damage that costs the node nothing. */
const trialChance = 0.25;
/** Number of batches in the database's log; older ones count as moved into its tables. */
const loggedBatchesMax = 8;

/**
 * The disk of a machine: the files of the node's store, and the one batch in the page cache that is being written. The
 * disk outlives the process.
 */
export class Disk {
  readonly #random: Random;
  readonly #settings: DiskSettings;
  /** Draws how writes are torn, so that this changes no other draw. */
  readonly #tears: Random;
  readonly #trials: Random;
  #store = new StoreFiles();
  /** The last durable batches, oldest first. */
  #loggedBatches: Write[][] = [];
  /** Number of the last batch in the files of the store. */
  #storedBatch = 0;
  /** The values that were written last: what a start has to read from the store, unless it finds damage. */
  #written = new Map<string, Uint8Array>();
  /** What else is in the data directory, and whether the store is. */
  readonly #names = new Set<string>();
  #pageCache: Write[] | undefined;
  /** The durable tables of rows. */
  rows = new MemoryRows(rowPageBytes);
  readonly replicas = new ReplicaLogs(() => this.rows);
  /** What the last durable batch did to the replicas. */
  replicaChanges: readonly ReplicaChange[] = [];
  /** The tables that a fault has changed, until they are seen to be repaired. */
  readonly damagedTables = new Set<string>();
  trouble: DiskTrouble | undefined;
  /** Number of the last durable batch, counted as in the production store. */
  batch = 0;
  /** An older copy has replaced the content: acknowledged writes are missing. */
  isOlder = false;
  /** A fault changed the stored records, which the next start has to find. */
  isDamaged = false;
  /** Factor by which syncs take longer. */
  slowness = 1;
  /** Least time that a sync takes, ms. */
  syncMsLeast = 0;
  /** The space that other programs leave to the node; without limit when undefined. */
  capacityBytes: number | undefined;

  constructor(random: Random, settings: DiskSettings) {
    this.#random = random;
    this.#tears = random.fork('tears');
    this.#trials = random.fork('trials');
    this.#settings = settings;
  }

  /** Returns copies of all records, as a starting process reads and checks them. Throws `DiskDamaged`. */
  load(): Map<string, Uint8Array> {
    const missing = whyMissing({ store: this.#names.has(names.store), identity: this.#names.has(names.identity) });
    if (missing !== undefined) throw new DiskDamaged(missing);
    const store = this.#stored();
    // The last process may have ended before, during or after the write of a mark.
    store.writeMark(this.#tears.pick([0, markTornBytes, markBytes]));
    // Only the mark shows some kinds of damage, so nothing is guaranteed if it fails as well.
    if (!this.isDamaged && this.#trials.chance(trialChance)) this.#tryDamage(store);
    const records = store.open();
    if (typeof records === 'string') {
      if (this.isDamaged) throw new DiskDamaged(records);
      throw new Violation(damageFound, `a start refused an intact disk: ${records}`);
    }
    if (!isSame(records, this.#written)) {
      throw new Violation(damageFound, 'a start found no damage, but read other records than were written last');
    }
    this.#names.add(names.store).add(names.identity);
    return new Map(this.#written.entries().map(([key, value]) => [key, value.slice()]));
  }

  /** Flips a bit of the mark, which must do no harm, and damages copies of the store, since few runs may lose a disk. */
  #tryDamage(store: StoreFiles): void {
    store.flipBitOfMark(this.#trials);
    store.tryOlderRecord();
    const copy = new StoreFiles();
    if (copy.flipBitOfLog(this.#loggedBatches, this.#trials) !== undefined) copy.open();
  }

  /** Returns the store with all durable batches. They are added only here, because most are never read from the files. */
  #stored(): StoreFiles {
    if (this.#storedBatch < this.batch) this.#store.write(this.#written);
    this.#storedBatch = this.batch;
    return this.#store;
  }

  /** Copies the durable content, also while the process runs. */
  copy(): DiskCopy {
    return { store: this.#stored().copy(), rows: this.rows.copy(), batch: this.batch };
  }

  /** Replaces the content with a copy, as an operator would. Only while no process runs on this disk. */
  putBack({ store, rows, batch }: DiskCopy): void {
    this.rows = rows.copy();
    this.isOlder = batch < this.batch;
    this.isDamaged = false;
    this.batch = batch;
    this.#storedBatch = batch;
    this.#store = store.copy();
    this.#loggedBatches = [];
    this.#written = new Map(store.values);
    this.replicas.reset(this.#written);
  }

  /** Whether a damaged store was quarantined: the next node must not found a cluster. */
  get isRejoining(): boolean {
    return this.#names.has(names.note);
  }

  /** Carries out a step of the quarantine of a damaged store. */
  carryOut(step: Step): void {
    if (step.type === 'write') this.#names.add(step.name);
    else this.#names.delete(step.from);
    if (this.#names.has(names.store)) return;
    this.putBack({ store: new StoreFiles(), rows: new MemoryRows(rowPageBytes), batch: 0 });
    this.isOlder = false;
  }

  /** Whether a fault has damaged the rows of a replica, and they are not repaired yet. The node need not know it. */
  hasDamagedRows(agent: string): boolean {
    if (!this.damagedTables.has(agent)) return false;
    const { epoch = 0, isComplete = true } = this.replicas.get(agent) ?? {};
    const rows = epoch === 0 ? noRows : this.replicas.rows(agent);
    if (!isComplete || rows === undefined || unlessDamaged(() => rows.scan(allKeys).toArray()) === undefined)
      return true;
    this.damagedTables.delete(agent);
    return false;
  }

  /** Returns the durable value of a key. */
  read(key: string): Uint8Array | undefined {
    return this.#written.get(key);
  }

  /** Returns the keys of durable records that begin with `prefix`. */
  keys(prefix: string): string[] {
    return [...this.#written.keys()].filter((key) => key.startsWith(prefix));
  }

  get size(): number {
    return this.#written.size;
  }

  get #usedBytes(): number {
    const values = [...this.#written.values(), ...this.rows.pages.records.entries().map(([, page]) => page)];
    return values.reduce((sum, { length }) => sum + length, 0);
  }

  /** Lets another program take all space but `freeBytes`. */
  fill(freeBytes: number): void {
    this.capacityBytes = this.#usedBytes + freeBytes;
  }

  /** What the host measures; undefined for a disk without a limit. */
  sample(): DiskSample | undefined {
    if (this.capacityBytes === undefined) return undefined;
    return { freeBytes: Math.max(0, this.capacityBytes - this.#usedBytes), reserveBytes };
  }

  /** Puts a batch into the page cache and returns how long its sync takes, ms. Only one batch can be in progress. */
  begin(writes: readonly Write[]): number {
    if (this.#pageCache !== undefined) throw new Error('a batch is on its way already: effects ran out of order');
    this.#pageCache = writes.map(({ key, value }) => ({ key, value: value && copyOf(value) }));
    const { syncMsMin, syncMsMax, stallChance, stallMsMax } = this.#settings;
    const stalls = this.#random.chance(stallChance);
    const tookMs = stalls ? this.#random.between(syncMsMax, stallMsMax) : this.#random.between(syncMsMin, syncMsMax);
    // Whole milliseconds, so that a few more bytes in a record do not change the course of every stored plan.
    const transferMs = Math.floor(bytesOf(writes) / bytesPerMs);
    return Math.max((tookMs + transferMs) * this.slowness, this.syncMsLeast);
  }

  /**
   * Ends the sync. Returns the batch that is now durable, or undefined when the disk has a fault and the sync failed.
   */
  sync(): Write[] | undefined {
    if (this.trouble !== undefined) return undefined;
    return this.#keep();
  }

  #keep(): Write[] {
    const batch = this.#pageCache ?? [];
    this.#pageCache = undefined;
    this.replicaChanges = this.replicas.add(batch);
    if (batch.length === 0) return batch;
    this.batch += 1;
    if (this.#loggedBatches.push(batch) > loggedBatchesMax) this.#loggedBatches.shift();
    for (const { key, value } of batch) {
      if (value === undefined) this.#written.delete(key);
      else this.#written.set(key, value);
    }
    return batch;
  }

  /**
   * The process or the power failed. A random draw decides whether the batch in progress was written whole, lost, or
   * torn and therefore dropped.
   */
  crash(): { written: Write[]; unsynced: Unsynced } {
    if (this.#pageCache === undefined) return { written: [], unsynced: 'none' };
    const draw = this.#random.next();
    if (draw < 0.5) return { written: this.#keep(), unsynced: 'kept' };
    const batch = this.#pageCache;
    this.#pageCache = undefined;
    if (draw < 0.75) return { written: [], unsynced: 'lost' };
    const misread = misreadTornWrite(batch, this.#tears);
    if (misread !== undefined) throw new Violation(damageFound, `after a torn write, ${misread}`);
    return { written: [], unsynced: 'torn' };
  }

  /** Flips one bit of a stored record (bit rot). Returns the key of the record, or undefined when the disk has none. */
  rot(random: Random): string | undefined {
    const key = this.#stored().flipBit(random);
    if (key !== undefined) this.isDamaged = true;
    return key;
  }

  /** Flips one bit in the database's log. Returns the offset of its byte, or undefined when the disk has no log. */
  rotLog(random: Random): number | undefined {
    const at = this.#stored().flipBitOfLog(this.#loggedBatches, random);
    if (at !== undefined) this.isDamaged = true;
    return at;
  }

  /**
   * Loses writes that were confirmed after a copy, each record with a probability of `share`. Returns their number. The
   * mark is newer than the copy: the store cannot notice the loss of all batches after its mark.
   */
  lose(since: DiskCopy, share: number, random: Random): number {
    const store = this.#stored();
    store.writeMark();
    const count = store.undo(since.store, share, random);
    if (count > 0) this.isDamaged = true;
    return count;
  }

  /**
   * Replaces the records, but not the mark, with those of a copy on which another process has gone on. Returns false if
   * the copy is not older.
   */
  mixWith(copy: DiskCopy): boolean {
    const store = this.#stored();
    store.writeMark();
    const isMixed = store.takeOver(copy.store);
    if (isMixed) this.isDamaged = true;
    return isMixed;
  }
}

const isSame = (records: ReadonlyMap<string, Uint8Array>, written: ReadonlyMap<string, Uint8Array>): boolean =>
  records.size === written.size &&
  records.entries().every(([key, value]) => {
    const expected = written.get(key);
    return expected !== undefined && Buffer.compare(value, expected) === 0;
  });

import { type FileHandle, open, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as later } from 'node:timers';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Level } from 'level';
import type { Write } from '../../kernel/interface/effect.ts';
import { migratedStoreVersions } from '../../migrations/store.ts';
import { headKey, Ledger, type Operation, reservedPrefix } from '../../store/ledger.ts';
import { type Mark, MarkSlots, markBytes } from '../../store/mark.ts';
import { recordVersion } from '../../store/record.ts';
import type { Store } from '../runner/ports.ts';
import { checkLevelFiles } from './level-files.ts';
import {
  causeOf,
  diskError,
  isCorruption,
  isLockHeld,
  StoreBusy,
  StoreDamaged,
  StoreOutdated,
  StoreWriteFailed,
} from './store-errors.ts';
import { withStoreLocked } from './store-lock.ts';

const fileName = 'mark';

/**
 * The high-water mark of a store: a small file beside LevelDB's files, which periodically records the last batch known
 * to be durable. LevelDB's log alone cannot tell a torn last write from the loss of acknowledged batches; a store that
 * ends before its mark has lost some.
 */
export class MarkFile {
  readonly #path: string;
  #file: FileHandle | undefined;
  #slots = new MarkSlots();

  private constructor(path: string) {
    this.#path = path;
  }

  /** Opens and reads the mark of a directory. Changes nothing. */
  static async open(directory: string): Promise<MarkFile> {
    const marks = new MarkFile(join(directory, fileName));
    try {
      marks.#file = await open(marks.#path, 'r+');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      return marks;
    }
    await marks.#read(marks.#file);
    return marks;
  }

  /** The latest mark; undefined if there is none or it is unreadable. */
  get latest(): Mark | undefined {
    return this.#slots.latest;
  }

  async #read(file: FileHandle): Promise<void> {
    const bytes = Buffer.alloc(markBytes);
    await file.read(bytes, 0, bytes.length, 0);
    this.#slots = new MarkSlots(bytes);
  }

  /** Writes and syncs a mark. Its batch must be durable in the store already. Calls must not overlap. */
  async write(mark: Mark): Promise<void> {
    if (mark.sequence === this.latest?.sequence) return;
    this.#file ??= await open(this.#path, 'w+', 0o600);
    const { bytes, at } = this.#slots.encode(mark);
    await this.#file.write(bytes, 0, bytes.length, at);
    await this.#file.datasync();
    this.#slots.wrote(mark);
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }
}

export { storeExitCode } from './store-errors.ts';

/** The methods of LevelDB that the store uses. */
export type Database = Pick<Level<string, Buffer>, 'open' | 'close' | 'batch' | 'iterator'> & {
  compactRange(from: string, to: string): Promise<void>;
};

interface Opened {
  ledger: Ledger;
  records: Map<string, Uint8Array>;
  marks: MarkFile;
}

/** Delay until a durable batch is recorded in the mark. */
const markDelayMs = 1_000;
/** Deleted data is purged from the files after this time, ms, unless that would take more than `purgeShareMax` of it. */
export const purgeAfterMs = 20_000;
const purgeShareMax = 0.05;
const readAtOnce = 1_000;
/** A longer batch, such as the removal of a whole log, is put together in several turns of the event loop. */
const writesAtOnce = 4_096;
/**
 * Bytes written until the database is reopened. By then LevelDB's list of tables has grown by some 13 MB, and its own
 * log by twice that.
 */
const reopenAfterBytesDefault = 128 * 1024 ** 3;

/**
 * Durable records on LevelDB. Each batch is atomic and synced, ends with a head (`Ledger`) and is recorded in a mark
 * (`MarkFile`) within a second.
 *
 * A store that opens holds exactly the state after one of its batches:
 * - After a killed process or a power failure, that is the last acknowledged batch or the one that was being written.
 * - After its end was truncated or an older copy of LevelDB's files was restored, it is no batch before the mark.
 *   Batches of the last second before a crash can be missing, because LevelDB's log cannot tell such a loss from a torn
 *   last write. A store that was closed has its mark at its last batch.
 *
 * Any other state does not open. A disk alone cannot show that an older copy of the whole directory was restored, with
 * its mark. Other nodes detect that, because they remember the number of the disk's last batch (`KnownDisks`).
 */
class LevelStore implements Store {
  readonly #directory: string;
  readonly #database: Database;
  readonly #ledger: Ledger;
  readonly #marks: MarkFile;
  #records: Map<string, Uint8Array> | undefined;
  #failure: Error | undefined;
  #last: Promise<void> = Promise.resolve();
  #markTimer: NodeJS.Timeout | undefined;
  #lastMark: Promise<void> = Promise.resolve();
  /** Whether the batch that is being written deletes a record. */
  #hasDeleted = false;
  #purgeTimer: NodeJS.Timeout | undefined;
  readonly #purgeAfterMs: number;
  /** How long the last purge took, ms; undefined before the first. */
  #purgeMs: number | undefined;
  #lastPurge: Promise<void> = Promise.resolve();
  #durable: Mark;
  readonly #reopenAfterBytes: number;
  /** Bytes written since LevelDB was opened. */
  #bytes = 0;

  constructor(directory: string, database: Database, opened: Opened, options: StoreOptions) {
    const { ledger, records, marks } = opened;
    this.#directory = directory;
    this.#reopenAfterBytes = options.reopenAfterBytes ?? reopenAfterBytesDefault;
    this.#purgeAfterMs = options.purgeAfterMs ?? purgeAfterMs;
    this.#database = database;
    this.#ledger = ledger;
    this.#records = records;
    this.#marks = marks;
    this.#durable = ledger.mark();
    this.#markSoon();
    // The last process may have ended before its purge.
    if (records.size > 0) this.#purgeSoon();
  }

  /**
   * Returns the records that were stored when the store was opened. Works only once, because the store keeps no copy.
   */
  async load(): Promise<Map<string, Uint8Array>> {
    const records = this.#records;
    if (records === undefined) throw new Error('The records were handed over before. Nothing was read. Open it again.');
    this.#records = undefined;
    return records;
  }

  get batch(): number {
    return this.#durable.sequence;
  }

  write(batch: readonly Write[]): Promise<void> {
    const reserved = batch.find(({ key }) => key.startsWith(reservedPrefix));
    if (reserved !== undefined) {
      const text = `The key "${reserved.key}" belongs to the store itself. Nothing was written. Use another key.`;
      return Promise.reject(new RangeError(text));
    }
    this.#last = this.#last.then(() => this.#write(batch));
    return this.#last;
  }

  async #write(batch: readonly Write[]): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    if (batch.length === 0) return;
    try {
      if (this.#bytes > this.#reopenAfterBytes) await this.#reopen();
      if (batch.length > writesAtOnce) await this.#writeLong(batch);
      else await this.#database.batch(this.#counted(this.#ledger.add(batch)), { sync: true });
    } catch (error) {
      // After a failed sync it is unknown what is on the disk, so the store fails for the rest of this process.
      this.#failure ??= diskError(this.#directory, error, StoreWriteFailed);
      throw this.#failure;
    }
    this.#durable = this.#ledger.mark();
    this.#markSoon();
    if (this.#hasDeleted) this.#purgeSoon();
    this.#hasDeleted = false;
  }

  #purgeSoon(): void {
    const afterMs = Math.max(this.#purgeAfterMs, (this.#purgeMs ?? 0) / purgeShareMax);
    this.#purgeTimer ??= later(() => {
      this.#purgeTimer = undefined;
      this.#lastPurge = this.#lastPurge.then(() => this.#purge()).catch((error: unknown) => this.#fail(error));
    }, afterMs).unref();
  }

  /**
   * LevelDB keeps a deleted record until a compaction happens to reach it. It merges a new table only into older ones, so
   * the very first table needs a second pass, behind another write.
   */
  async #purge(): Promise<void> {
    const startMs = performance.now();
    await this.#database.compactRange('\0', '\x7f');
    const isFirst = this.#purgeMs === undefined;
    this.#purgeMs = performance.now() - startMs;
    if (isFirst)
      this.#last = this.#last.then(() => this.#write([{ key: `${reservedPrefix}purged`, value: undefined }]));
    this.#last.catch(() => {});
  }

  #fail(error: unknown): void {
    this.#failure ??= diskError(this.#directory, error, StoreWriteFailed);
  }

  /** Writes one atomic batch as well: LevelDB sees none of it before the last part. */
  async #writeLong(batch: readonly Write[]): Promise<void> {
    const chained = this.#database.batch();
    for (let from = 0; from < batch.length; from += writesAtOnce) {
      await nextTurn();
      const part = batch.slice(from, from + writesAtOnce);
      const isLast = from + writesAtOnce >= batch.length;
      for (const operation of this.#counted(isLast ? this.#ledger.add(part) : this.#ledger.addPart(part))) {
        if (operation.type === 'put') chained.put(operation.key, operation.value);
        else chained.del(operation.key);
      }
    }
    await chained.write({ sync: true });
  }

  #counted(operations: Operation[]): Operation[] {
    for (const operation of operations) {
      if (operation.type === 'put') this.#bytes += operation.value.byteLength;
      else this.#hasDeleted = true;
    }
    return operations;
  }

  /**
   * Reopens the database. Only then does LevelDB start its list of tables, which each start reads, and its own log
   * afresh.
   */
  async #reopen(): Promise<void> {
    const reopened = this.#lastPurge.then(() => this.#database.close()).then(() => this.#database.open());
    this.#lastPurge = reopened.catch(() => {});
    await reopened;
    this.#bytes = 0;
  }

  #markSoon(): void {
    this.#markTimer ??= later(() => this.#mark(), markDelayMs).unref();
  }

  /** Records the last durable batch in the mark. If that fails, the next write fails. */
  #mark(): void {
    this.#markTimer = undefined;
    this.#lastMark = this.#lastMark
      .then(() => this.#marks.write(this.#durable))
      .catch((error: unknown) => this.#fail(error));
  }

  async close(): Promise<void> {
    clearTimeout(this.#purgeTimer);
    await this.#lastPurge;
    await this.#last.catch(() => {});
    clearTimeout(this.#purgeTimer);
    clearTimeout(this.#markTimer);
    if (this.#failure === undefined) this.#mark();
    await this.#lastMark;
    await this.#marks.close();
    await this.#database.close();
  }
}

export interface StoreOptions {
  /** Size at which LevelDB moves its log into a table, bytes. */
  writeBufferBytes?: number;
  /** Bytes written until the database is closed and reopened. Writes wait meanwhile. */
  reopenAfterBytes?: number;
  /** Replaces `purgeAfterMs`. */
  purgeAfterMs?: number;
  /** Creates a replacement for LevelDB, so that tests can cause failures. */
  createDatabase?(directory: string): Database;
}

/**
 * Opens the store of a directory, or creates it, and checks everything in it. Throws `StoreDamaged`, `StoreBusy`,
 * `StoreOutdated`, `StoreFull` or `StoreUnavailable`; stored records are not changed then.
 */
export async function openStore(directory: string, options: StoreOptions = {}): Promise<Store> {
  // The check comes first, because a new `Level` starts to open itself and to change files.
  await checkFiles(directory);
  const database = options.createDatabase?.(directory) ?? createLevel(directory, options);
  try {
    await database.open();
  } catch (error) {
    const cause = causeOf(error);
    if (isLockHeld(cause)) throw new StoreBusy(directory);
    if (isCorruption(cause)) throw new StoreDamaged(directory, cause);
    throw diskError(directory, error);
  }
  try {
    return new LevelStore(directory, database, await readAll(directory, database), options);
  } catch (error) {
    await database.close();
    throw error;
  }
}

/**
 * Checks the database files. Files that another process is writing can look damaged, so damage is only reported after a
 * second check under the lock.
 *
 * A torn tail of the manifest is cut off, because LevelDB accepts an edit that is too short, but not one with unwritten
 * parts. LevelDB deletes the files that an edit replaces only when the edit is durable. So either those files are still
 * there with all their records, or the check misses them.
 */
async function checkFiles(directory: string): Promise<void> {
  try {
    if ((await checkLevelFiles(directory)) === undefined) return;
  } catch (error) {
    if (!(error instanceof StoreDamaged)) throw error;
  }
  const judged = await withStoreLocked(directory, async () => {
    const cut = await checkLevelFiles(directory);
    if (cut !== undefined)
      await truncate(cut.path, cut.bytes).catch((error) => Promise.reject(diskError(directory, error)));
    return true;
  });
  if (judged === undefined) throw new StoreBusy(directory);
}

function createLevel(directory: string, { writeBufferBytes }: StoreOptions): Database {
  // `Level` is `ClassicLevel` on Node, but its type is that of browsers as well, which cannot compact.
  return new Level<string, Buffer>(directory, {
    keyEncoding: 'utf8',
    valueEncoding: 'buffer',
    // The check before opening (`checkLevelFiles`) reads uncompressed tables only.
    compression: false,
    ...(writeBufferBytes !== undefined && { writeBufferSize: writeBufferBytes }),
  } as ConstructorParameters<typeof Level<string, Buffer>>[1]) as unknown as Database;
}

async function readAll(directory: string, database: Database): Promise<Opened> {
  let marks: MarkFile | undefined;
  try {
    marks = await MarkFile.open(directory);
    const found = await readEntries(database);
    const version = versionOf(found);
    if (version !== recordVersion && !migratedStoreVersions.includes(version))
      throw new StoreOutdated(directory, version, recordVersion);
    const ledger = new Ledger();
    const records = ledger.restore(found, marks.latest);
    if (typeof records === 'string') throw new StoreDamaged(directory, records);
    // Written now, so that a full disk is noticed at the start. Later marks need no further space.
    if (marks.latest === undefined) await marks.write(ledger.mark());
    return { ledger, records, marks };
  } catch (error) {
    await marks?.close();
    if (error instanceof StoreDamaged || error instanceof StoreOutdated) throw error;
    const cause = causeOf(error);
    throw isCorruption(cause) ? new StoreDamaged(directory, cause) : diskError(directory, error);
  }
}

async function readEntries(database: Database): Promise<[string, Buffer][]> {
  const found: [string, Buffer][] = [];
  await using iterator = database.iterator();
  for (;;) {
    const entries = await iterator.nextv(readAtOnce);
    if (entries.length === 0) return found;
    for (const entry of entries) found.push(entry);
  }
}

/** Returns the version of the record format, from the head; the present one for a store without a head. */
function versionOf(found: readonly [string, Buffer][]): number {
  const [, head] = found.find(([key]) => key === headKey) ?? [];
  return head?.[0] ?? recordVersion;
}

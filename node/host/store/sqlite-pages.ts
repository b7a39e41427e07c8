import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { type KeyRange, RowsDamaged } from '../../lib/rows/rows.ts';
import type { PageRecord, PageWriter } from '../../store/row-tables.ts';

export const rowsFileName = 'rows.sqlite';
/** A file with this suffix tells the next start that the writer has found the database damaged. */
export const damagedMark = '.is-damaged';

/**
 * The index repeats the checksum with which each record begins. SQLite stores the index apart from the records, so a
 * write that the disk has lost leaves the two at odds, and an older version of a record is not believed.
 */
const schema = `
  PRAGMA auto_vacuum = INCREMENTAL;
  PRAGMA journal_mode = WAL;
  CREATE TABLE IF NOT EXISTS pages (key BLOB NOT NULL, checksum INTEGER NOT NULL, bytes BLOB NOT NULL);
  CREATE INDEX IF NOT EXISTS pages_by_key ON pages (key, checksum);`;

/** `secure_delete` overwrites deleted records in pages that stay in use. `reclaim` removes the other pages. */
const writerSettings = `
  PRAGMA synchronous = FULL;
  PRAGMA secure_delete = FAST;
  PRAGMA cache_size = -8192;
  PRAGMA journal_size_limit = 16777216;`;

const inRange = 'FROM pages WHERE key >= ? AND key < ?';
/** SQLITE_CORRUPT and SQLITE_NOTADB. */
const damageCodes: ReadonlySet<number> = new Set([11, 26]);
const busyWaitMs = 5_000;
/** A backup's snapshot may last for minutes, and writes must not wait for it. */
const reclaimWaitMs = 50;
const reclaimedPagesMax = 1_024;

export const isDatabaseDamaged = (error: unknown): boolean =>
  damageCodes.has(((error as { errcode?: number }).errcode ?? 0) & 0xff);

const blob = (key: string): Buffer => Buffer.from(key, 'latin1');
const bufferOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
const checksumIn = (bytes: Uint8Array): number => (bytes.length < 4 ? -1 : bufferOf(bytes).readUInt32BE());

/**
 * One connection to the database of a node's rows. It is SQLite and not LevelDB because the core scans ranges
 * synchronously, and because a deleted row has to leave the disk without a compaction of its neighbours.
 */
export class SqlitePages implements PageWriter {
  readonly #database: DatabaseSync;
  readonly #statements: Record<'before' | 'keys' | 'insert' | 'delete' | 'size', StatementSync>;

  /** A writer creates the database if there is none. */
  constructor(path: string, role: 'reader' | 'writer') {
    const database = new DatabaseSync(path, { timeout: busyWaitMs, returnArrays: true });
    this.#database = database;
    try {
      database.exec(role === 'writer' ? schema + writerSettings : 'PRAGMA query_only = ON');
      this.#statements = {
        before: database.prepare('SELECT key, checksum, bytes FROM pages WHERE key < ? ORDER BY key DESC LIMIT 1'),
        keys: database.prepare(`SELECT key ${inRange} ORDER BY key`),
        insert: database.prepare('INSERT INTO pages VALUES (?, ?, ?)'),
        delete: database.prepare(`DELETE ${inRange}`),
        size: database.prepare(`SELECT total(length(bytes)) ${inRange}`),
      };
    } catch (error) {
      database.close();
      throw error;
    }
  }

  before(end: string): PageRecord | undefined {
    const found = reading(() => this.#statements.before.get(blob(end))) as unknown[] | undefined;
    if (found === undefined) return undefined;
    const [key, checksum, bytes] = found;
    if (!(key instanceof Uint8Array && bytes instanceof Uint8Array) || checksumIn(bytes) !== checksum)
      throw new RowsDamaged('a page of rows is not the one that its index names');
    return { key: bufferOf(key).toString('latin1'), bytes };
  }

  keysIn({ from, to }: KeyRange): string[] {
    const found = reading(() => this.#statements.keys.all(blob(from), blob(to))) as unknown as [Uint8Array][];
    return found.map(([key]) => bufferOf(key).toString('latin1'));
  }

  insert(key: string, bytes: Uint8Array): void {
    this.#statements.insert.run(blob(key), checksumIn(bytes), bytes);
  }

  deleteIn(range: KeyRange): number {
    const bounds = [blob(range.from), blob(range.to)];
    const [bytes] = this.#statements.size.get(...bounds) as unknown as [number];
    this.#statements.delete.run(...bounds);
    return bytes;
  }

  /** Begins a transaction. A reader's sees the database as of now. */
  begin(): void {
    // Only a read takes the snapshot.
    this.#database.exec('BEGIN; PRAGMA schema_version');
  }

  /** Ends a reader's transaction. Unlike a commit, that also works after a read has met damage. */
  endReading(): void {
    if (this.#database.isOpen && this.#database.isTransaction) this.#database.exec('ROLLBACK');
  }

  /** A writer's transaction is durable when this returns. */
  commit(): void {
    this.#database.exec('COMMIT');
  }

  #pragma(name: string): number {
    return (this.#database.prepare(`PRAGMA ${name}`).get() as unknown as [number])[0];
  }

  get hasUnusedPages(): boolean {
    return this.#pragma('freelist_count') > 0;
  }

  /**
   * Gives some unused pages back to the file system and, when none is left, empties the write-ahead log. Both have what
   * was deleted. Returns `more` if pages are left, and `blocked` if a reader still needs the log.
   */
  reclaim(): 'done' | 'more' | 'blocked' {
    const database = this.#database;
    if (this.hasUnusedPages) database.exec(`PRAGMA incremental_vacuum(${reclaimedPagesMax})`);
    // Not left to the next call: under load, a write in between would always free another page.
    if (this.hasUnusedPages) return 'more';
    database.exec(`PRAGMA busy_timeout = ${reclaimWaitMs}`);
    const isBlocked = this.#pragma('wal_checkpoint(TRUNCATE)') !== 0;
    database.exec(`PRAGMA busy_timeout = ${busyWaitMs}`);
    return isBlocked ? 'blocked' : 'done';
  }

  close(): void {
    this.#database.close();
  }
}

function reading<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw isDatabaseDamaged(error) ? new RowsDamaged(`the database of rows is damaged: ${String(error)}`) : error;
  }
}

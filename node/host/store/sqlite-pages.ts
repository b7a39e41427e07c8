import { DatabaseSync, type StatementSync } from 'node:sqlite';
import { type KeyRange, RowsDamaged } from '../../lib/rows/rows.ts';
import type { PageRecord, PageWriter } from '../../store/row-tables.ts';

export const rowsFileName = 'rows.sqlite';
/** A file with this suffix tells the next start that the writer has found the database damaged. */
export const damagedMark = '.is-damaged';

/**
 * `pages` is the index of `records`, and repeats the checksum with which each record begins. So a write that the disk has
 * lost leaves the two at odds, and an older version of a record is not believed. `garbage` names the records that have
 * left the index and are still to be erased.
 */
const schema = `
  PRAGMA auto_vacuum = INCREMENTAL;
  PRAGMA journal_mode = WAL;
  CREATE TABLE IF NOT EXISTS records (id INTEGER PRIMARY KEY, bytes BLOB);
  CREATE TABLE IF NOT EXISTS pages (key BLOB PRIMARY KEY, checksum INTEGER, size INTEGER, id INTEGER) WITHOUT ROWID;
  CREATE TABLE IF NOT EXISTS garbage (id INTEGER PRIMARY KEY, size INTEGER);`;

/**
 * For readers as well, since the last connection to close makes a checkpoint. A plain `fsync` of macOS stops at the
 * drive's cache. The temporary directory may be small, and is no place for rows.
 */
const settings = `
  PRAGMA synchronous = FULL;
  PRAGMA fullfsync = ON;
  PRAGMA temp_store = MEMORY;`;

/** With `secure_delete = FAST`, a large record that reuses the page of a deleted one would keep the end of that page. */
const writerSettings = `
  PRAGMA secure_delete = ON;
  PRAGMA cache_size = -8192;
  PRAGMA journal_size_limit = 16777216;`;

const inRange = 'FROM pages WHERE key >= ? AND key < ?';
const queries = {
  before: 'SELECT key, checksum, bytes FROM pages LEFT JOIN records USING (id) WHERE key < ? ORDER BY key DESC LIMIT 1',
  keys: `SELECT key ${inRange} ORDER BY key`,
  size: `SELECT total(size) ${inRange}`,
  insert: 'INSERT INTO records (bytes) VALUES (?)',
  index: 'INSERT INTO pages VALUES (?, ?, ?, last_insert_rowid())',
  unindex: `DELETE ${inRange}`,
  ids: `SELECT id ${inRange}`,
  erase: 'DELETE FROM records WHERE id = ?',
  eraseLater: `INSERT OR IGNORE INTO garbage SELECT id, size ${inRange}`,
  // The newest records are near the end of the file, which `reclaim` would otherwise move before they are erased.
  takeGarbage: 'DELETE FROM garbage WHERE id = (SELECT max(id) FROM garbage) RETURNING id, size',
  hasGarbage: 'SELECT 1 FROM garbage LIMIT 1',
};
/** SQLITE_CORRUPT and SQLITE_NOTADB. */
const damageCodes: ReadonlySet<number> = new Set([11, 26]);
const busyWaitMs = 5_000;
/** Writes wait while a checkpoint waits for a reader. */
const reclaimWaitMs = 50;
/** Erasing a record puts its pages into the write-ahead log, so a transaction leaves more than this to `reclaim`. */
const erasedBytesMax = 32 * 1024 * 1024;
/** The work of one call of `reclaim`. It gives back more than it erases, since SQLite is slow with many unused pages. */
const reclaimedBytesMax = 4 * 1024 * 1024;
const reclaimedPagesMax = 2_048;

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
  readonly #statements: Record<keyof typeof queries, StatementSync>;
  /** Size of the records that the current transaction has erased. */
  #erasedBytes = 0;

  /** A writer creates the database if there is none. */
  constructor(path: string, role: 'reader' | 'writer') {
    const database = new DatabaseSync(path, { timeout: busyWaitMs, returnArrays: true });
    this.#database = database;
    try {
      database.exec(settings + (role === 'writer' ? schema + writerSettings : 'PRAGMA query_only = ON'));
      const statements = Object.entries(queries).map(([name, query]) => [name, database.prepare(query)]);
      this.#statements = Object.fromEntries(statements);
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
    this.#statements.insert.run(bytes);
    this.#statements.index.run(blob(key), checksumIn(bytes), bytes.length);
  }

  deleteIn(range: KeyRange): number {
    const { size, ids, eraseLater, unindex } = this.#statements;
    const bounds = [blob(range.from), blob(range.to)];
    const [bytes] = size.get(...bounds) as unknown as [number];
    if (this.#erasedBytes + bytes > erasedBytesMax) eraseLater.run(...bounds);
    else {
      for (const [id] of ids.all(...bounds) as unknown as [number][]) this.#statements.erase.run(id);
      this.#erasedBytes += bytes;
    }
    unindex.run(...bounds);
    return bytes;
  }

  /** Begins a reader's transaction, which sees the database as of now. */
  beginReading(): void {
    // Only a read takes the snapshot.
    this.#database.exec('BEGIN; PRAGMA schema_version');
  }

  /** Ends a reader's transaction. Unlike a commit, that also works after a read has met damage. */
  endReading(): void {
    if (this.#database.isOpen && this.#database.isTransaction) this.#database.exec('ROLLBACK');
  }

  /** Makes the writes atomic. They are durable when this returns; after an exception the connection has to be closed. */
  transaction<T>(write: () => T): T {
    // Even a reader may hold the write lock for a moment, and a transaction that has read does not wait for it.
    this.#database.exec('BEGIN IMMEDIATE');
    this.#erasedBytes = 0;
    const result = write();
    this.#database.exec('COMMIT');
    return result;
  }

  #pragma(name: string): number {
    return (this.#database.prepare(`PRAGMA ${name}`).get() as unknown as [number])[0];
  }

  /** Whether the database has records to erase, or unused pages. */
  get hasGarbage(): boolean {
    return this.#pragma('freelist_count') > 0 || this.#statements.hasGarbage.get() !== undefined;
  }

  #eraseGarbage(): void {
    while (this.#erasedBytes < reclaimedBytesMax) {
      const [id, size] = (this.#statements.takeGarbage.all()[0] ?? []) as unknown as [number?, number?];
      if (id === undefined) return;
      this.#statements.erase.run(id);
      this.#erasedBytes += size ?? 0;
    }
  }

  /**
   * Erases some garbage, gives unused pages back to the file system and, when none is left, empties the write-ahead log.
   * All three have what was deleted. Returns `more` if pages are left, and `blocked` if a reader still needs the log.
   */
  reclaim(): 'done' | 'more' | 'blocked' {
    const database = this.#database;
    if (this.hasGarbage)
      this.transaction(() => {
        this.#eraseGarbage();
        database.exec(`PRAGMA incremental_vacuum(${reclaimedPagesMax})`);
      });
    // Not left to the next call: under load, a write in between would always free another page.
    if (this.hasGarbage) return 'more';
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

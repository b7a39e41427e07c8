import { once } from 'node:events';
import { existsSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import type { RowSnapshot, TableWrite, TableWritten } from '../../kernel/interface/row-store.ts';
import { type PageReader, RowTables } from '../../store/row-tables.ts';
import type { RowDisk } from '../runner/ports.ts';
import type { WriterRequest } from './rows-writer.ts';
import { damagedMark, isDatabaseDamaged, rowsFileName, SqlitePages } from './sqlite-pages.ts';
import { purgeAfterMs } from './store.ts';
import { diskError, StoreWriteFailed } from './store-errors.ts';

/** The writer's thread takes some 10 MB, so it ends when nothing was written for this long, ms. */
const idleMsMax = 60_000;

/** Makes all reads of one turn of the event loop a transaction, so that they see the same commit of the writer. */
function turnByTurn(pages: SqlitePages): PageReader {
  let isReading = false;
  const inTurn = (): SqlitePages => {
    if (isReading) return pages;
    isReading = true;
    queueMicrotask(() => {
      isReading = false;
      pages.endReading();
    });
    pages.beginReading();
    return pages;
  };
  return { before: (key) => inTurn().before(key), keysIn: (range) => inTurn().keysIn(range) };
}

/**
 * Opens the database, or makes it. One whose own structures are damaged is moved aside: its replicas then miss their
 * tables, and are copied from the others. Returns whether deleted rows may still be in its files.
 */
function prepare(path: string): boolean {
  const mark = path + damagedMark;
  try {
    if (!existsSync(mark)) {
      const wasOpen = existsSync(`${path}-wal`);
      const pages = new SqlitePages(path, 'writer');
      const hasGarbage = wasOpen || pages.hasGarbage;
      pages.close();
      return hasGarbage;
    }
  } catch (error) {
    if (!isDatabaseDamaged(error)) throw error;
  }
  rmSync(`${path}-shm`, { force: true });
  if (existsSync(path)) rmSync(`${path}.damaged-wal`, { force: true });
  // The write-ahead log has the newest transactions, and SQLite finds it by the name of its database.
  for (const suffix of ['', '-wal'])
    if (existsSync(path + suffix)) renameSync(path + suffix, `${path}.damaged${suffix}`);
  rmSync(mark, { force: true });
  new SqlitePages(path, 'writer').close();
  return false;
}

/** The rows of a node on its disk. The node's thread reads them, and another thread writes them. */
export class DiskRows extends RowTables implements RowDisk {
  readonly #directory: string;
  readonly #path: string;
  readonly #program: URL;
  readonly #reader: SqlitePages;
  readonly #reclaimAfterMs: number;
  #writer: Worker | undefined;
  #idleTimer: NodeJS.Timeout | undefined;
  #reclaimTimer: NodeJS.Timeout | undefined;
  #last: Promise<unknown> = Promise.resolve();
  /** Requests that the writer has not answered. */
  #requests = 0;
  readonly #snapshots = new Set<SqlitePages>();
  #isClosed = false;

  /**
   * `directory`: that of the node's store, whose lock protects this database too. `program`: that of the writer. Throws
   * `StoreFull` or `StoreUnavailable`.
   */
  constructor(directory: string, program: URL, reclaimAfterMs = purgeAfterMs) {
    const path = join(directory, rowsFileName);
    let hasGarbage: boolean;
    let reader: SqlitePages;
    try {
      hasGarbage = prepare(path);
      reader = new SqlitePages(path, 'reader');
    } catch (error) {
      throw diskError(directory, error);
    }
    super(turnByTurn(reader));
    this.#directory = directory;
    this.#path = path;
    this.#program = program;
    this.#reader = reader;
    this.#reclaimAfterMs = reclaimAfterMs;
    if (hasGarbage) this.#reclaimSoon();
  }

  snapshot(): RowSnapshot {
    const pages = new SqlitePages(this.#path, 'reader');
    pages.beginReading();
    this.#snapshots.add(pages);
    return Object.assign(new RowTables(pages), { close: () => void (this.#snapshots.delete(pages) && pages.close()) });
  }

  write(writes: readonly TableWrite[]): Promise<TableWritten[]> {
    this.#reclaimSoon();
    return this.#ask(writes) as Promise<TableWritten[]>;
  }

  #reclaimSoon(): void {
    // A failure shows at the next write.
    this.#reclaimTimer ??= setTimeout(() => this.#reclaim().catch(() => {}), this.#reclaimAfterMs).unref();
  }

  /**
   * Each request is short, and writes come in between. While a snapshot is open no checkpoint gets past it, so the pages
   * that this moves would only fill the write-ahead log.
   */
  async #reclaim(): Promise<void> {
    let outcome: unknown = 'more';
    while (outcome === 'more' && !this.#isClosed)
      outcome = this.#snapshots.size > 0 ? 'blocked' : await this.#ask('reclaim');
    this.#reclaimTimer = undefined;
    if (outcome === 'blocked' || this.#requests > 0) this.#reclaimSoon();
  }

  #ask(request: WriterRequest): Promise<unknown> {
    this.#requests += 1;
    return this.#inOrder(async () => {
      clearTimeout(this.#idleTimer);
      try {
        this.#writer ??= new Worker(this.#program, { workerData: this.#path, execArgv: [] });
        this.#writer.postMessage(request);
        const [answer] = await once(this.#writer, 'message');
        this.#idleTimer = setTimeout(() => this.#inOrder(() => this.#endWriter()).catch(() => {}), idleMsMax).unref();
        return answer;
      } catch (error) {
        throw diskError(this.#directory, error, StoreWriteFailed);
      } finally {
        this.#requests -= 1;
      }
    });
  }

  /** After a failure, all later work fails as well. */
  #inOrder<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#last.then(work);
    this.#last = done;
    return done;
  }

  async #endWriter(): Promise<void> {
    const writer = this.#writer;
    this.#writer = undefined;
    writer?.postMessage('close');
    if (writer !== undefined) await once(writer, 'exit');
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#inOrder(() => this.#endWriter()).catch(() => {});
    clearTimeout(this.#idleTimer);
    clearTimeout(this.#reclaimTimer);
    this.#reader.close();
  }
}

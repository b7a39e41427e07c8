// The thread that writes rows. SQLite's calls are synchronous, and a sync of the disk must not hold up the node. An
// exception ends the thread, which rolls its transaction back and fails the store.

import { writeFileSync } from 'node:fs';
import { parentPort, workerData } from 'node:worker_threads';
import type { TableWrite } from '../../kernel/interface/row-store.ts';
import { writeTable } from '../../store/row-tables.ts';
import { damagedMark, isDatabaseDamaged, SqlitePages } from './sqlite-pages.ts';

/** `reclaim`: see `SqlitePages.reclaim`. Each request but `close` gets one answer. */
export type WriterRequest = readonly TableWrite[] | 'reclaim' | 'close';

const path = workerData as string;
const pages = new SqlitePages(path, 'writer');

function serve(request: WriterRequest): void {
  if (request === 'reclaim') return parentPort?.postMessage(pages.reclaim());
  if (request === 'close') {
    pages.close();
    return parentPort?.close();
  }
  parentPort?.postMessage(pages.transaction(() => request.map((write) => writeTable(pages, write))));
}

parentPort?.on('message', (request: WriterRequest) => {
  try {
    serve(request);
  } catch (error) {
    if (isDatabaseDamaged(error)) writeFileSync(path + damagedMark, '', { flush: true });
    throw error;
  }
});

import type { RowSnapshot, RowStore, TableWrite, TableWritten } from '../kernel/interface/row-store.ts';
import type { KeyRange } from '../lib/rows/rows.ts';
import { SortedMap } from '../lib/sorted-map.ts';
import { type PageRecord, type PageWriter, RowTables, writeTable } from './row-tables.ts';

export class MemoryPages implements PageWriter {
  /** A record is replaced, never changed, so copies share its bytes. */
  readonly records = new SortedMap<Uint8Array>();

  before(end: string): PageRecord | undefined {
    const key = this.records.lower(end);
    return key === undefined ? undefined : { key, bytes: this.records.get(key) as Uint8Array };
  }

  keysIn({ from, to }: KeyRange): string[] {
    return this.records.keysIn(from, to).toArray();
  }

  insert(key: string, bytes: Uint8Array): void {
    this.records.set(key, bytes);
  }

  deleteIn(range: KeyRange): number {
    let bytes = 0;
    for (const key of this.keysIn(range)) {
      bytes += this.records.get(key)?.length ?? 0;
      this.records.delete(key);
    }
    return bytes;
  }

  copy(): MemoryPages {
    const copy = new MemoryPages();
    for (const [key, bytes] of this.records.entries()) copy.insert(key, bytes);
    return copy;
  }
}

/** The production tables without a disk, for the simulator and for tests. */
export class MemoryRows extends RowTables implements RowStore {
  readonly pages: MemoryPages;
  readonly #pageBytes: number | undefined;

  constructor(pageBytes?: number, pages = new MemoryPages()) {
    super(pages);
    this.pages = pages;
    this.#pageBytes = pageBytes;
  }

  write(writes: readonly TableWrite[]): TableWritten[] {
    return writes.map((write) => writeTable(this.pages, write, this.#pageBytes));
  }

  copy(): MemoryRows {
    return new MemoryRows(this.#pageBytes, this.pages.copy());
  }

  snapshot(): RowSnapshot {
    return Object.assign(this.copy(), { close: () => {} });
  }
}

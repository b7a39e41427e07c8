import { SortedMap } from '../sorted-map.ts';
import { BatchWriter } from './batch.ts';
import { allKeys, type KeyRange, noRows, type Row, type RowKey, type Rows, type WritableRows } from './rows.ts';

/** Writes in memory over rows that stay as they are, like the memtable of an LSM tree. Reads see both. */
export class Overlay implements WritableRows {
  readonly #below: Rows;
  /** `null`: the row is deleted. These writes are later than all deleted ranges. */
  readonly #values = new SortedMap<Uint8Array | null>();
  /** The ends of the deleted ranges by their beginnings. No two overlap or touch. */
  readonly #deleted = new SortedMap<RowKey>();
  #writtenBytes = 0;

  constructor(below: Rows = noRows) {
    this.#below = below;
  }

  get isEmpty(): boolean {
    return this.#values.size === 0 && this.#deleted.size === 0;
  }

  /** The size of the keys and values of all writes, including those that later ones replaced. */
  get writtenBytes(): number {
    return this.#writtenBytes;
  }

  put(key: RowKey, value: Uint8Array): void {
    this.#writtenBytes += key.length + value.length;
    this.#values.set(key, value);
  }

  delete(key: RowKey): void {
    this.#writtenBytes += key.length;
    this.#values.set(key, null);
  }

  deleteRange({ from, to }: KeyRange): void {
    if (from >= to) return;
    this.#writtenBytes += from.length + to.length;
    for (const key of this.#values.keysIn(from, to)) this.#values.delete(key);
    const before = this.#deleted.floor(from);
    const start = before !== undefined && this.#endOf(before) >= from ? before : from;
    let end = to;
    for (const other of this.#deleted.keysIn(start, `${to}\0`)) {
      if (this.#endOf(other) > end) end = this.#endOf(other);
      this.#deleted.delete(other);
    }
    this.#deleted.set(start, end);
  }

  #endOf(start: RowKey): RowKey {
    return this.#deleted.get(start) as RowKey;
  }

  get(key: RowKey): Uint8Array | undefined {
    const value = this.#values.get(key);
    if (value !== undefined) return value ?? undefined;
    const start = this.#deleted.size === 0 ? undefined : this.#deleted.floor(key);
    return start !== undefined && key < this.#endOf(start) ? undefined : this.#below.get(key);
  }

  scan(range: KeyRange, reverse = false): IteratorObject<Row, void> {
    return this.isEmpty ? this.#below.scan(range, reverse) : this.#merged(range, reverse);
  }

  *#merged(range: KeyRange, reverse: boolean): Generator<Row, void> {
    const below = this.#undeleted(range, reverse).flatMap((gap) => this.#below.scan(gap, reverse));
    let other = below.next();
    for (const key of this.#values.keysIn(range.from, range.to, reverse)) {
      for (; !other.done && (reverse ? other.value.key >= key : other.value.key <= key); other = below.next())
        if (other.value.key !== key) yield other.value;
      const value = this.#values.get(key);
      if (value) yield { key, value };
    }
    for (; !other.done; other = below.next()) yield other.value;
  }

  /** The parts of a range in which the rows below show. Deleted ranges are never read, however many rows they had. */
  *#undeleted({ from, to }: KeyRange, reverse: boolean): Generator<KeyRange, void> {
    const first = this.#deleted.floor(from) ?? from;
    for (const start of this.#deleted.keysIn(first, to, reverse)) {
      const end = this.#endOf(start);
      const gap = reverse ? { from: end > from ? end : from, to } : { from, to: start };
      if (gap.from < gap.to) yield gap;
      if (reverse) to = start;
      else if (end > from) from = end;
    }
    if (from < to) yield { from, to };
  }

  /** The deleted ranges, in order. */
  deletedRanges(): KeyRange[] {
    const ranges = this.#deleted.entries().map(([from, to]) => ({ from, to }));
    return ranges.toArray().sort((a, b) => (a.from < b.from ? -1 : 1));
  }

  /** The writes that follow the deleted ranges, in order. `null` deletes the row. */
  sortedWrites(): [RowKey, Uint8Array | null][] {
    const writes = this.#values.entries().filter(([key]) => key < allKeys.to);
    return writes.toArray().sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /** All writes as one batch. */
  batch(): Uint8Array {
    return this.batches(Number.POSITIVE_INFINITY)[0] as Uint8Array;
  }

  /** All writes as at least one batch. Each ends with the write that brings it to `bytesWanted`. */
  batches(bytesWanted: number): Uint8Array[] {
    const batches: Uint8Array[] = [];
    const writer = new BatchWriter(Math.min(bytesWanted, this.#writtenBytes + 8 * this.#values.size + 32));
    for (const [from, to] of this.#deleted.entries()) {
      if (writer.length >= bytesWanted) batches.push(writer.take());
      writer.deleteRange({ from, to });
    }
    for (const [key, value] of this.#values.entries()) {
      if (writer.length >= bytesWanted) batches.push(writer.take());
      if (value === null) writer.delete(key);
      else writer.put(key, value);
    }
    return [...batches, writer.take()];
  }
}

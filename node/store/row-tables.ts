import { crc32 } from 'node:zlib';
import type { RowTablesReader, TableHead, TableWrite, TableWritten } from '../kernel/interface/row-store.ts';
import { applyBatch, BatchReader, BatchWriter } from '../lib/rows/batch.ts';
import { Overlay } from '../lib/rows/overlay.ts';
import {
  after,
  allKeys,
  type KeyRange,
  type Row,
  type RowKey,
  type Rows,
  RowsDamaged,
  unlessDamaged,
} from '../lib/rows/rows.ts';

/** A record of the database below the tables. Its key is bytes, like a `RowKey`. */
export interface PageRecord {
  key: string;
  bytes: Uint8Array;
}

/** An ordered map of records. Any method may throw `RowsDamaged`. */
export interface PageReader {
  /** The record with the greatest key before `key`. */
  before(key: string): PageRecord | undefined;
  keysIn(range: KeyRange): string[];
}

export interface PageWriter extends PageReader {
  /** There is no record with that key. */
  insert(key: string, bytes: Uint8Array): void;
  /** Returns the size of the deleted records. */
  deleteIn(range: KeyRange): number;
}

/** The rows of one range of keys. */
interface Page extends KeyRange {
  /** A batch of puts, in the order of their keys. */
  readonly puts: Uint8Array;
}

/** With its key and its head, a page then fits into one of SQLite's. */
export const pageBytesDefault = 3_600;
const positionFields = ['epoch', 'sequence', 'checksum'] as const;
const recentPagesMax = 4;
const checksumBytes = 4;
const endAt = checksumBytes + 2;

const headKey = (table: string): string => `\0${table}`;
const pageKey = (table: string, from: RowKey): string => `\x01${table}\0${from}`;
const pageKeys = (table: string, { from, to }: KeyRange): KeyRange => ({
  from: pageKey(table, from),
  to: pageKey(table, to),
});
const only = (key: string): KeyRange => ({ from: key, to: after(key) });
const checksumOf = (key: string, record: Uint8Array): number => crc32(record.subarray(checksumBytes), crc32(key));

/** A record is a checksum of the rest and of its key, the length of a text, that text, and bytes. */
function encode(key: string, text: string, bytes: Uint8Array): Uint8Array {
  const record = Buffer.allocUnsafe(endAt + text.length + bytes.length);
  record.writeUInt16BE(text.length, checksumBytes);
  record.set(bytes, endAt + record.write(text, endAt, 'latin1'));
  record.writeUInt32BE(checksumOf(key, record));
  return record;
}

function decode({ key, bytes }: PageRecord): { text: string; bytes: Uint8Array } | undefined {
  const record = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (record.length < endAt || record.readUInt32BE() !== checksumOf(key, record)) return undefined;
  const end = endAt + record.readUInt16BE(checksumBytes);
  // No `Buffer`, whose `slice` would not copy.
  const rest = new Uint8Array(bytes.buffer, bytes.byteOffset + end, bytes.length - end);
  return { text: record.toString('latin1', endAt, end), bytes: rest };
}

/**
 * Tables of rows, stored as pages. The pages of a table tile all keys: each is stored under the beginning of its range,
 * names its end, and has a checksum over both. So every read proves its answer, even that a row does not exist: a lost
 * page leaves a gap, which reads as damage and not as an empty range.
 */
export class RowTables implements RowTablesReader {
  readonly #records: PageReader;

  constructor(records: PageReader) {
    this.#records = records;
  }

  tables(): string[] {
    return this.#records.keysIn({ from: headKey(''), to: '\x01' }).map((key) => key.slice(1));
  }

  head(table: string): TableHead | undefined {
    const record = unlessDamaged(() => this.#records.before(after(headKey(table))));
    const head = record?.key === headKey(table) ? decode(record) : undefined;
    return head && (JSON.parse(head.text) as TableHead);
  }

  rows(table: string): Rows {
    return new TableRows((end) => this.pageBefore(table, end));
  }

  /** The page with the keys right before `end`. Throws `RowsDamaged`. */
  pageBefore(table: string, end: RowKey): Page {
    const prefix = pageKey(table, '');
    const record = this.#records.before(prefix + end);
    const page = record?.key.startsWith(prefix) ? decode(record) : undefined;
    if (record === undefined || page === undefined || page.text < end)
      throw new RowsDamaged(`rows of ${table} are missing from the disk, or are not what was written`);
    return { from: record.key.slice(prefix.length), to: page.text, puts: page.bytes };
  }
}

class TableRows implements Rows {
  readonly #read: (end: RowKey) => Page;
  /** Most reads of an agent go to the ends of a few ranges, such as its newest ids. */
  readonly #recent: Page[] = [];

  constructor(read: (end: RowKey) => Page) {
    this.#read = read;
  }

  #pageBefore(end: RowKey): Page {
    for (const page of this.#recent) if (page.from < end && end <= page.to) return page;
    const page = this.#read(end);
    if (page.puts.length <= pageBytesDefault && this.#recent.unshift(page) > recentPagesMax) this.#recent.pop();
    return page;
  }

  get(key: RowKey): Uint8Array | undefined {
    for (const reader = new BatchReader(this.#pageBefore(after(key)).puts); reader.next();) {
      const order = reader.compare(key);
      if (order >= 0) return order === 0 ? reader.value : undefined;
    }
    return undefined;
  }

  *scan({ from, to }: KeyRange, reverse = false): Generator<Row, void> {
    if (to > allKeys.to) to = allKeys.to;
    while (from < to) {
      const page = this.#pageBefore(reverse ? to : after(from));
      const start = page.from < from ? offsetOf(page, from) : 0;
      const end = page.to > to ? offsetOf(page, to) : page.puts.length;
      const rows: Row[] = [];
      for (const reader = new BatchReader(page.puts.subarray(start, end)); reader.next();)
        rows.push({ key: reader.key, value: reader.value });
      yield* reverse ? rows.reverse() : rows;
      if (reverse) to = page.from;
      else from = page.to;
    }
  }
}

/** Applies a write to its table. The caller makes that atomic. */
export function writeTable(records: PageWriter, write: TableWrite, pageBytes = pageBytesDefault): TableWritten {
  const { table, batches, position, follows } = write;
  const editor = new TableEditor(records, table, pageBytes);
  // Older pages have the right checksums, and a new head would hide for good that the table has gone back.
  const hasGoneBack = follows !== undefined && positionFields.some((name) => editor.position?.[name] !== follows[name]);
  const key = headKey(table);
  records.deleteIn(only(key));
  if (batches === undefined) {
    records.deleteIn(pageKeys(table, allKeys));
    return { bytes: 0, isDamaged: false };
  }
  const writes = new Overlay();
  for (const batch of batches) applyBatch(batch, writes);
  for (const range of writes.deletedRanges()) editor.clear(range);
  const isDamaged = !editor.apply(writes.sortedWrites()) || hasGoneBack;
  const head: TableHead = { position: hasGoneBack ? undefined : position, bytes: Math.max(0, editor.bytes) };
  records.insert(key, encode(key, JSON.stringify(head), new Uint8Array()));
  return { bytes: head.bytes, isDamaged };
}

class TableEditor {
  /** See `TableHead`. */
  bytes: number;
  readonly position: TableHead['position'];
  readonly #records: PageWriter;
  readonly #tables: RowTables;
  readonly #table: string;
  readonly #pageBytes: number;

  constructor(records: PageWriter, table: string, pageBytes: number) {
    this.#records = records;
    this.#tables = new RowTables(records);
    this.#table = table;
    this.#pageBytes = pageBytes;
    const head = this.#tables.head(table);
    this.bytes = head?.bytes ?? 0;
    this.position = head?.position;
  }

  #pageBefore(end: RowKey): Page | undefined {
    return unlessDamaged(() => this.#tables.pageBefore(this.#table, end));
  }

  /** Empties a range without reading its inside. That also repairs it: damage remains only outside of the range. */
  clear({ from, to: end }: KeyRange): void {
    const to = end < allKeys.to ? end : allKeys.to;
    if (from >= to) return;
    const left = this.#pageBefore(after(from));
    const right = left !== undefined && left.to >= to ? left : this.#pageBefore(to);
    const puts = new BatchWriter();
    if (left !== undefined) puts.append(left.puts.subarray(0, offsetOf(left, from)));
    if (right !== undefined) puts.append(right.puts.subarray(offsetOf(right, to)));
    if (left !== undefined && left === right && puts.length === left.puts.length) return;
    this.#store({ from: left?.from ?? from, to: right?.to ?? to, puts: puts.take() }, true);
  }

  /** Applies writes in the order of their keys. Returns false if one was left out, because its page is damaged. */
  apply(writes: readonly [RowKey, Uint8Array | null][]): boolean {
    let isComplete = true;
    const puts = new BatchWriter(2 * this.#pageBytes);
    for (let at = 0, write = writes[0]; write !== undefined; write = writes[at]) {
      const page = this.#pageBefore(after(write[0]));
      if (page === undefined) {
        isComplete = false;
        at += 1;
        continue;
      }
      const old = new BatchReader(page.puts);
      let hasOld = old.next();
      for (; write !== undefined && write[0] < page.to; write = writes[++at]) {
        const [key, value] = write;
        const keptFrom = old.start;
        while (hasOld && old.compare(key) < 0) hasOld = old.next();
        if (old.start > keptFrom) puts.append(page.puts.subarray(keptFrom, old.start));
        if (hasOld && old.compare(key) === 0) hasOld = old.next();
        if (value !== null) puts.put(key, value);
      }
      puts.append(page.puts.subarray(old.start));
      const hasShrunk = puts.length < page.puts.length;
      this.#store({ ...page, puts: puts.take() }, hasShrunk);
    }
    return isComplete;
  }

  /** Replaces the pages of a range. */
  #store(page: Page, hasShrunk: boolean): void {
    const whole = hasShrunk && page.puts.length < this.#pageBytes / 4 ? this.#withNeighbours(page) : page;
    this.bytes -= this.#records.deleteIn(pageKeys(this.#table, whole));
    for (const { from, to, puts } of split(whole, this.#pageBytes)) {
      const key = pageKey(this.#table, from);
      const record = encode(key, to, puts);
      this.#records.insert(key, record);
      this.bytes += record.length;
    }
  }

  #withNeighbours(page: Page): Page {
    const joined = (left: Page | undefined, right: Page | undefined): Page | undefined => {
      if (left === undefined || left.to !== right?.from) return undefined;
      if (left.puts.length + right.puts.length > this.#pageBytes) return undefined;
      return { from: left.from, to: right.to, puts: Buffer.concat([left.puts, right.puts]) };
    };
    const longer = joined(page.from === '' ? undefined : this.#pageBefore(page.from), page) ?? page;
    return joined(longer, page.to === allKeys.to ? undefined : this.#pageBefore(after(page.to))) ?? longer;
  }
}

/** Where the rows of a page from `key` on begin. */
function offsetOf({ puts }: Page, key: RowKey): number {
  const reader = new BatchReader(puts);
  while (reader.next() && reader.compare(key) < 0);
  return reader.start;
}

/**
 * Cuts a page into pages of about equal size. A row that is larger than a page gets a range with no other key, so that
 * neither reads nor writes of its neighbours touch it.
 */
function* split({ from, to, puts }: Page, pageBytes: number): Generator<Page> {
  let start = 0;
  const cut = (end: number, key: RowKey): Page => {
    const page = { from, to: key, puts: puts.subarray(start, end) };
    from = key;
    start = end;
    return page;
  };
  const evenBytes = puts.length / Math.ceil(puts.length / pageBytes);
  for (const row = new BatchReader(puts); puts.length > pageBytes && row.next();) {
    const isFull = row.end - start > pageBytes || row.start - start >= evenBytes;
    if (isFull && row.compare(from) > 0) yield cut(row.start, row.key);
    if (row.end - row.start > pageBytes) yield cut(row.end, after(row.key));
  }
  if (from < to) yield cut(puts.length, to);
}

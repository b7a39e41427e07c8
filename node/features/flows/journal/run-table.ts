import { after, prefixed, type RowKey, type WritableRows } from '../../../lib/rows/rows.ts';
import { extending, partsOf } from '../../../lib/rows/tuple.ts';
import { fromBytes, noBytes, toBytes } from '../../../lib/text.ts';
import type { Value } from '../model/value.ts';
import type { Counters } from './counters.ts';
import { countsOf, type Head, headOf, indexKeysOf } from './head.ts';
import { keyIn, spaces, valuesOf } from './layout.ts';
import type { RunRecord } from './records.ts';
import { Run } from './run.ts';
import { storeValues } from './run-values.ts';

/** The value of a row of `spaces.openApproval`. */
export interface ListedApproval {
  code: string;
  run: string;
  question: string;
  details: Value;
}

interface RunTableInit {
  agent: string;
  rows: WritableRows;
  counters: Counters;
  /** The size of the records of all runs in memory, beyond which those that nobody holds are evicted. */
  cacheBytesMax: number;
  /** A run has come into memory. `writer`: the agent that has stored it. */
  onLoaded(run: Run, writer: string): void;
  /** No row has this id. The callback may add the run. */
  onMissing(id: string): void;
  /** A run has a new entry in the index of due times. */
  onDue(atMs: number): void;
}

interface Cached {
  readonly run: Run;
  /** As the rows have it, and its JSON. */
  head: Head | undefined;
  headText: string;
  /** The number of rows with records, and the lines for the next one. */
  rowCount: number;
  unwritten: string;
  holds: number;
  /** Whether the run was asked for since the last `evictIdle`. */
  isUsed: boolean;
}

/** What the objects of a run take beside its records. */
const runOverheadBytes = 2_048;
const isAscii = /^[\0-\x7f]*$/;
/** Users choose the names of labels, so one may be `blob`. */
const blobValue = /(?<!"labels":)\{"blob":"([^"]+)"\}/g;

function apply(run: Run, record: RunRecord, line: string): void {
  run.apply(record);
  if (record.t === 'answered' || !line.includes('{"blob":"')) return;
  for (const [, blob = ''] of line.matchAll(blobValue)) (run.blobs ??= new Set()).add(blob);
}

/**
 * The runs of an agent by id: rows, and a cache of the runs that are in use. A run is evicted only between two events,
 * so whoever keeps one for longer has to `hold` it, or to ask for it again.
 */
export class RunTable {
  readonly #init: RunTableInit;
  readonly #rows: WritableRows;
  /** From the least recently used. */
  readonly #cached = new Map<string, Cached>();
  #cachedBytes = 0;
  readonly #unindexed = new Set<Cached>();
  readonly #unwritten = new Set<Cached>();

  constructor(init: RunTableInit) {
    this.#init = init;
    this.#rows = init.rows;
  }

  get isWritten(): boolean {
    return this.#unwritten.size === 0;
  }

  get cachedCount(): number {
    return this.#cached.size;
  }

  get isCacheFull(): boolean {
    return this.#cachedBytes > this.#init.cacheBytesMax;
  }

  // ---- reading ----

  has(id: string): boolean {
    return this.get(id) !== undefined;
  }

  get(id: string): Run | undefined {
    const cached = this.#cached.get(id);
    if (cached === undefined) return this.#load(id);
    this.#cached.delete(id);
    this.#cached.set(id, cached);
    cached.isUsed = true;
    return cached.run;
  }

  #load(id: string): Run | undefined {
    const head = this.head(id);
    if (head === undefined) {
      this.#init.onMissing(id);
      return this.#cached.get(id)?.run;
    }
    const { run, rowCount } = this.#replay(id, head);
    this.#cache(run, head, rowCount);
    this.#init.onLoaded(run, head.agent);
    return run;
  }

  /** As of the last `index`. */
  head(id: string): Head | undefined {
    const cached = this.#cached.get(id);
    if (cached !== undefined) return cached.head;
    const value = this.#rows.get(keyIn('head', id));
    return value && (JSON.parse(fromBytes(value)) as Head);
  }

  /** A run that is only looked at, and so displaces no other. */
  peek(id: string, head: Head): Run {
    return this.#cached.get(id)?.run ?? this.#replay(id, head).run;
  }

  /** All runs, by id. It reads every record, so it is for checkers. */
  *values(): Generator<Run, void> {
    this.index();
    for (const id of this.idsIn(prefixed(spaces.head))) yield this.peek(id, this.head(id) as Head);
  }

  /** The ids in a range of an index, as of the last `index`. The caller may write between two of them. */
  *idsIn({ from, to }: { from: RowKey; to: RowKey }): Generator<string, void> {
    for (;;) {
      const [row] = this.#rows.scan({ from, to });
      if (row === undefined) return;
      yield partsOf(row.key, 1).at(-1) as string;
      from = after(row.key);
    }
  }

  #replay(id: string, head: Head): { run: Run; rowCount: number } {
    let run: Run | undefined;
    let rowCount = 0;
    for (const { value } of this.#rows.scan(extending(keyIn('records', head.serial)))) {
      rowCount += 1;
      for (const line of fromBytes(value.subarray(0, -1)).split('\n')) {
        const record = JSON.parse(line) as RunRecord;
        if (record.t === 'started') run = new Run(head.serial, this.#init.agent, record);
        if (run !== undefined) apply(run, record, line);
      }
      if (run !== undefined) run.bytes += value.length;
    }
    if (run === undefined) throw new Error(`the journal has no records of the run ${id}`);
    run.queue = head.queue;
    return { run, rowCount };
  }

  // ---- writing ----

  /** Takes a new run, whose first record follows. */
  add(run: Run): void {
    this.#cache(run, undefined, 0);
  }

  append(run: Run, record: RunRecord): void {
    const cached = this.#cached.get(run.id);
    if (cached?.run !== run) throw new Error(`a record is written to an evicted copy of the run ${run.id}`);
    const line = `${JSON.stringify(record)}\n`;
    if (line.includes('{"hash":"')) storeValues(this.#rows, run.id, record);
    const bytes = isAscii.test(line) ? line.length : toBytes(line).byteLength;
    apply(run, record, line);
    run.bytes += bytes;
    this.#cachedBytes += bytes;
    cached.unwritten += line;
    this.#unindexed.add(cached);
    this.#unwritten.add(cached);
  }

  /** Brings heads, indexes and counters up to date with the records. */
  index(): void {
    for (const cached of this.#unindexed) {
      const { run } = cached;
      const head = headOf(run);
      const text = JSON.stringify(head);
      if (text === cached.headText) continue;
      this.#rows.put(keyIn('head', run.id), toBytes(text));
      this.#reindex(run.id, cached.head, head, run);
      cached.head = head;
      cached.headText = text;
    }
    this.#unindexed.clear();
  }

  #reindex(id: string, before: Head | undefined, head: Head | undefined, run?: Run): void {
    const { counters, onDue } = this.#init;
    const stale = indexKeysOf(id, before);
    for (const [key, code] of indexKeysOf(id, head)) {
      if (stale.delete(key)) continue;
      const asked = code === undefined ? undefined : run?.approvals?.get(code);
      const listed = asked && { code, run: id, question: asked.name, details: asked.approval?.details };
      this.#rows.put(key, listed ? toBytes(JSON.stringify(listed)) : noBytes);
    }
    for (const key of stale.keys()) this.#rows.delete(key);
    for (const [kind, name, amount] of countsOf(before)) counters.add(kind, name, -amount);
    for (const [kind, name, amount] of countsOf(head)) counters.add(kind, name, amount);
    if (head?.dueMs !== undefined) onDue(head.dueMs);
  }

  /** Puts the new records into rows, one for each run. Returns those runs. */
  write(): Run[] {
    this.index();
    const written = [...this.#unwritten];
    this.#unwritten.clear();
    return written.map((cached) => {
      this.#rows.put(keyIn('records', cached.run.serial, cached.rowCount++), toBytes(cached.unwritten));
      cached.unwritten = '';
      return cached.run;
    });
  }

  /** Deletes all rows of a run. */
  remove(id: string): void {
    this.index();
    const head = this.head(id);
    if (head === undefined) return;
    this.#reindex(id, head, undefined);
    this.#rows.delete(keyIn('head', id));
    this.#rows.deleteRange(extending(keyIn('records', head.serial)));
    this.#rows.deleteRange(extending(valuesOf(id)));
    const cached = this.#cached.get(id);
    if (cached === undefined) return;
    this.#unwritten.delete(cached);
    this.#evict(cached);
  }

  // ---- the cache ----

  #cache(run: Run, head: Head | undefined, rowCount: number): void {
    const headText = JSON.stringify(head) ?? '';
    this.#cached.set(run.id, { run, head, headText, rowCount, unwritten: '', holds: 0, isUsed: true });
    this.#cachedBytes += runOverheadBytes + run.bytes;
  }

  #evict({ run }: Cached): void {
    this.#cached.delete(run.id);
    this.#cachedBytes -= runOverheadBytes + run.bytes;
  }

  /** Keeps a run in memory until the returned function is called, once. */
  hold(run: Run): () => void {
    const cached = this.#cached.get(run.id);
    if (cached?.run !== run) return () => {};
    cached.holds += 1;
    return () => void (cached.holds -= 1);
  }

  #mayEvict(cached: Cached): boolean {
    return cached.holds === 0 && !this.#unwritten.has(cached);
  }

  /** Evicts the least recently used runs until the cache has its size. */
  trim(): void {
    for (const cached of this.#cached.values()) {
      if (!this.isCacheFull) return;
      if (this.#mayEvict(cached)) this.#evict(cached);
    }
  }

  /** Evicts the runs that nobody has asked for since the call before. */
  evictIdle(): void {
    for (const cached of this.#cached.values()) {
      if (!cached.isUsed && this.#mayEvict(cached)) this.#evict(cached);
      cached.isUsed = false;
    }
  }
}

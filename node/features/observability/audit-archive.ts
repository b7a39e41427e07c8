import type { NodeAgent, NodeAgentStep } from '../../agents/hosting/node-agent.ts';
import type { CodeRows } from '../../agents/model/code-rows.ts';
import { spaces as rowSpaces } from '../../agents/model/row-spaces.ts';
import { kindOf } from '../../agents/model/task.ts';
import { prefixed, type Row, type RowKey } from '../../lib/rows/rows.ts';
import { extending, tuple } from '../../lib/rows/tuple.ts';
import { fromBytes, noBytes, toBytes } from '../../lib/text.ts';
import {
  type AuditEntry,
  type AuditFilter,
  type AuditPage,
  entryOf,
  idOf,
  matches,
  type StoredChange,
} from './audit-trail.ts';

/** The name of the agent, and of its type. */
export const archiveName = 'conclave.audit';

export interface ArchiveQuery {
  filter: AuditFilter;
  limit: number;
}

/** The first byte of a row's key. This is a stored format. */
const spaces = {
  /** Changes by their ids. */
  change: 'c',
  /** An index of those by kind, without values: a search for a rare kind does not read the frequent ones. */
  kind: 'k',
  /** One row: `Late`. */
  late: 'l',
} as const;

/** `newestMs`: the latest time of this change and all before it. The clocks of leaders differ, so times do not sort. */
type Archived = readonly [newestMs: number, change: StoredChange];

/**
 * The highest index and the latest time of the changes that were stored below earlier ones, whose `newestMs` does not count them.
 * A restore brings such changes, since the two clusters have used the same indexes.
 */
type Late = readonly [index: number, atMs: number];

/** The code runs in the node's event loop, so one query reads only so much, and says where to go on. */
const scannedMax = 2_000;
const answerBytesMax = 512 * 1024;

const decode = (value: Uint8Array): Archived => JSON.parse(fromBytes(value)) as Archived;
const kindPrefix = (kind: string): RowKey => spaces.kind + tuple(kind);

const fieldTypes = 'number,number,string,string,string';

/** The changes among the rows of another cluster's archive, as a backup has them. Throws if one is malformed. */
export function changesIn(rows: readonly Row[]): StoredChange[] {
  const stored = rows.filter(({ key }) => key.startsWith(rowSpaces.own + spaces.change));
  const changes = stored.map(({ value }) => decode(value)[1]);
  if (changes.every((change) => change.map((field) => typeof field).join() === fieldTypes)) return changes;
  throw new RangeError('a change is malformed');
}

/**
 * The agent that keeps the changes which have left the replicated state. A task is a list of changes. They are stored
 * under their ids, so a list that a new leader sends again, or cuts differently, doubles none.
 */
export class AuditArchive implements NodeAgent {
  readonly #rows: CodeRows;
  readonly #keptMs: number;

  /** Throws for an agent whose source only imitates that of the archive. */
  constructor({ agent, rows }: { agent: string; rows?: CodeRows | undefined }, keptMs: number) {
    if (agent !== archiveName || rows === undefined) throw new TypeError('only the nodes create the audit archive');
    this.#rows = rows;
    this.#keptMs = keptMs;
  }

  restore(): void {}
  start(): void {}
  stop(): void {}

  run(task: string, payload: Uint8Array): NodeAgentStep {
    if (kindOf(task).type !== 'command') return { result: null, refusal: 'only the nodes write the audit trail' };
    const changes = JSON.parse(fromBytes(payload)) as StoredChange[];
    this.#expire(Math.min(...changes.map(([, atMs]) => atMs)) - this.#keptMs, 2 * changes.length);
    const [last] = this.#rows.scan(prefixed(spaces.change), true);
    let newestMs = last === undefined ? 0 : decode(last.value)[0];
    let lastKey = last?.key ?? '';
    for (const change of changes) {
      const [index, atMs, kind] = change;
      const id = tuple(...idOf(change));
      const key = spaces.change + id;
      if (key > lastKey) lastKey = key;
      else this.#noteIfLate(key, index, atMs);
      newestMs = Math.max(newestMs, atMs);
      this.#rows.put(key, toBytes(JSON.stringify([newestMs, change] satisfies Archived)));
      this.#rows.put(kindPrefix(kind) + id, noBytes);
    }
    return { result: null, rows: this.#rows.take() };
  }

  get #late(): Late {
    const value = this.#rows.get(spaces.late);
    return value === undefined ? [0, -1] : (JSON.parse(fromBytes(value)) as Late);
  }

  /** A search that reaches a change also reaches an earlier one right below it. A repeated change finds itself here. */
  #noteIfLate(key: RowKey, index: number, atMs: number): void {
    const [above] = this.#rows.scan({ from: key, to: prefixed(spaces.change).to });
    if (above === undefined || decode(above.value)[1][1] >= atMs) return;
    const [through, latestMs] = this.#late;
    this.#rows.put(
      spaces.late,
      toBytes(JSON.stringify([Math.max(through, index), Math.max(latestMs, atMs)] satisfies Late)),
    );
  }

  /**
   * Old changes go only as new ones come, and by their times. That keeps pace with any rate, and a leader whose clock is
   * years ahead for a moment cannot empty the archive.
   */
  #expire(beforeMs: number, countMax: number): void {
    for (const { key, value } of this.#rows.scan(prefixed(spaces.change)).take(countMax).toArray()) {
      const [, [, atMs, kind]] = decode(value);
      if (atMs >= beforeMs) continue;
      this.#rows.delete(key);
      this.#rows.delete(kindPrefix(kind) + key.slice(1));
    }
  }

  query(question: string, answer: (bytes: Uint8Array) => void): void {
    const { filter, limit } = JSON.parse(question) as ArchiveQuery;
    answer(toBytes(JSON.stringify(this.#page(filter, limit))));
  }

  #page(filter: AuditFilter, limit: number): AuditPage {
    const entries: AuditEntry[] = [];
    let [scanned, bytes, lastIndex] = [0, 0, 0];
    const { sinceMs = 0 } = filter;
    const [lateIndex, lateMs] = this.#late;
    for (const value of this.#newestFirst(filter)) {
      const [newestMs, change] = decode(value);
      const entry = entryOf(change);
      if (newestMs < sinceMs && lateMs < sinceMs) break;
      if (newestMs < sinceMs && entry.index > lateIndex) return { entries, next: lateIndex + 1 };
      const isFound = matches(entry, filter);
      const isFull = scanned >= scannedMax || (isFound && (entries.length >= limit || bytes >= answerBytesMax));
      // The next page begins below an index, so this one ends only between two.
      if (isFull && entry.index !== lastIndex) return { entries, next: lastIndex };
      scanned += 1;
      lastIndex = entry.index;
      if (!isFound) continue;
      entries.push(entry);
      bytes += value.byteLength;
    }
    return { entries };
  }

  #newestFirst({ kind, before }: AuditFilter): IteratorObject<Uint8Array, void> {
    const prefix = kind === undefined ? spaces.change : kindPrefix(kind);
    const range = before === undefined ? extending(prefix) : { from: prefix, to: prefix + tuple(before) };
    const rows = this.#rows.scan(range, true);
    if (kind === undefined) return rows.map(({ value }) => value);
    return rows.map(({ key }) => this.#rows.get(spaces.change + key.slice(prefix.length)) as Uint8Array);
  }
}

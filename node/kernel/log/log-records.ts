import type { Configuration } from '../../../consensus/configuration.ts';
import type { Entry, EntryName, HardState, LogBase, Persist, Raft, Snapshot } from '../../../consensus/raft.ts';
import { fromBytes, fromJson, joined } from '../../lib/text.ts';
import type { Write } from '../interface/effect.ts';
import type { LogCounts } from '../interface/metric.ts';
import { Histogram } from '../interface/metric.ts';
import type { CommandOf } from '../state/command.ts';
import type { NodeId } from '../wire/message.ts';
import { Entry as EntryCodec } from '../wire/messages.ts';
import { keys, writeEntry, writeJson } from './records.ts';

/** A node's copy of the replicated log as its disk has it. */
export interface StoredLog {
  hardState: HardState;
  entries: Entry[];
  /** The position after which the stored entries begin; undefined when they begin with the log itself. */
  base: LogBase | undefined;
  snapshot: Snapshot | undefined;
  /** The last entry that is known to be committed, if one was ever recorded. */
  committed: EntryName | undefined;
  /** Keys of all parts of snapshots, also of one that was not finished. */
  snapshotKeys: readonly string[];
}

/** Most bytes of a snapshot in one record. */
const partBytes = 1024 * 1024;

/** The record that describes a snapshot. The data is in records of its own. */
export interface SnapshotRecord {
  index: number;
  term: number;
  configuration: Configuration;
  base: LogBase;
  parts: number;
  /** The parts were written ahead of this record, under keys with the snapshot's index (disk format 2). */
  isAhead?: true;
}

type Parts = Pick<SnapshotRecord, 'index' | 'parts' | 'isAhead'>;

const keysOf = ({ index, parts, isAhead }: Parts): string[] =>
  Array.from({ length: parts }, (_, part) => (isAhead ? keys.snapshotPartAhead(index, part) : keys.snapshotPart(part)));

/** Translates what Raft persists into records of the store. Only this file knows the layout of a stored log. */
export class LogRecords {
  /** Keys of all parts of snapshots on disk. */
  #partKeys: Set<string>;
  /** The parts of the last snapshot that this start has written. */
  #present: Parts | undefined;
  /** Keys of the parts that `writesAhead` has written of the next snapshot, and its data once it has all of them. */
  #ahead: { keys: string[]; data?: Uint8Array } = { keys: [] };

  constructor(stored: Pick<StoredLog, 'snapshotKeys'>) {
    this.#partKeys = new Set(stored.snapshotKeys);
  }

  /**
   * The writes for the next part of a snapshot that Raft has not adopted yet. They leave the current snapshot intact.
   * Part 0 also deletes the parts of an aborted snapshot.
   */
  writesAhead(index: number, part: number, value: Uint8Array): Write[] {
    const key = keys.snapshotPartAhead(index, part);
    const unused = part === 0 ? this.#ahead.keys.filter((known) => known !== key) : [];
    if (part === 0) this.#ahead = { keys: [] };
    for (const known of unused) this.#partKeys.delete(known);
    this.#ahead.keys.push(key);
    this.#partKeys.add(key);
    return [...unused.map((known) => ({ key: known, value: undefined })), { key, value }];
  }

  /** Records that `writesAhead` has had all parts of this data, so that Raft's `persist` need not write them again. */
  onWrittenAhead(data: Uint8Array): void {
    this.#ahead.data = data;
  }

  /** The batch of writes for one `persist` of Raft. */
  writes(persist: Persist): Write[] {
    const { hardState, committed, snapshot, truncateFrom, truncateThrough, dropFrom, dropThrough, entries } = persist;
    const writes: Write[] = [];
    if (hardState !== undefined) writes.push(writeJson(keys.hardState, hardState));
    if (committed !== undefined) writes.push(writeJson(keys.committed, committed));
    if (snapshot !== undefined) this.#putSnapshot(snapshot, writes);
    removeEntries(dropFrom, dropThrough, entries, writes);
    removeEntries(truncateFrom, truncateThrough, entries, writes);
    for (const entry of entries) writes.push(writeEntry(entry));
    return writes;
  }

  #putSnapshot({ index, term, configuration, base, data }: Snapshot & { base: LogBase }, writes: Write[]): void {
    const ahead: Parts | undefined =
      this.#ahead.data === data ? { index, parts: this.#ahead.keys.length, isAhead: true } : undefined;
    const written = this.#present?.index === index ? this.#present : ahead;
    const present = written ?? { index, parts: Math.ceil(data.byteLength / partBytes) };
    const { parts, isAhead } = present;
    const record: SnapshotRecord = { index, term, configuration, base, parts, ...(isAhead && { isAhead }) };
    writes.push(writeJson(keys.snapshot, record));
    if (present === this.#present) return;
    const used = keysOf(present);
    if (written === undefined)
      for (const [part, key] of used.entries())
        writes.push({ key, value: data.slice(part * partBytes, (part + 1) * partBytes) });
    const before = this.#partKeys;
    this.#partKeys = new Set(used);
    for (const key of before) if (!this.#partKeys.has(key)) writes.push({ key, value: undefined });
    this.#present = present;
    this.#ahead = { keys: [] };
  }
}

/** Removes the entries of a range, except those that `entries` replace. */
function removeEntries(
  from: number | undefined,
  through: number | undefined,
  entries: readonly Entry[],
  writes: Write[],
): void {
  if (from === undefined || through === undefined) return;
  const kept = new Set(entries.map((entry) => entry.index));
  for (let index = from; index <= through; index++) {
    if (!kept.has(index)) writes.push({ key: keys.entry(index), value: undefined });
  }
}

/** Decodes the stored record that describes a snapshot. */
export const snapshotRecordIn = (value: Uint8Array): SnapshotRecord => fromJson(fromBytes(value)) as SnapshotRecord;

/** The index of the last entry that a stored snapshot covers, read from the snapshot's record. */
export const snapshotIndexIn = (value: Uint8Array): number => snapshotRecordIn(value).index;

/** Puts the data of a stored snapshot together. Throws when a part is missing. */
export function snapshotDataOf(record: SnapshotRecord, read: (key: string) => Uint8Array | undefined): Uint8Array {
  const parts = keysOf(record).map((key, part) => {
    const value = read(key);
    if (value !== undefined) return value;
    throw new Error(
      `Part ${part} of the stored snapshot is missing. Nothing was changed. Give the node an empty data directory: it joins as a new member.`,
    );
  });
  return joined(parts);
}

/** Reads the log and its snapshot. Throws when a part of the snapshot is missing. */
export function readLog(records: ReadonlyMap<string, Uint8Array>): StoredLog {
  const hard = records.get(keys.hardState);
  const hardState = hard === undefined ? { term: 0, vote: '' } : (fromJson(fromBytes(hard)) as StoredLog['hardState']);
  const record = records.get(keys.committed);
  const committed = record === undefined ? undefined : (fromJson(fromBytes(record)) as EntryName);
  const entries: Entry[] = [];
  for (const [key, value] of records) if (key.startsWith(keys.entries)) entries.push(EntryCodec.decode(value));
  entries.sort((a, b) => a.index - b.index);
  const snapshotKeys = [...records.keys()].filter((key) => key.startsWith(keys.snapshotParts));
  const stored = records.get(keys.snapshot);
  if (stored === undefined)
    return { hardState, committed, entries, base: undefined, snapshot: undefined, snapshotKeys };
  const snapshotRecord = snapshotRecordIn(stored);
  const { index, term, configuration, base } = snapshotRecord;
  const data = snapshotDataOf(snapshotRecord, (key) => records.get(key));
  return { hardState, committed, entries, base, snapshot: { index, term, configuration, data }, snapshotKeys };
}

/** Counts and measures what happens in the log, for metrics. No decision depends on it. */
export class LogCounter {
  readonly #commitTimes = new Histogram();
  readonly #moves = { planned: 0, unplanned: 0 };
  #termChanges = 0;

  /** `ms`: time since this node proposed the command. */
  onCommitted(ms: number): void {
    this.#commitTimes.observe(ms);
  }

  onTermChanged(): void {
    this.#termChanges += 1;
  }

  /** `from`: the agent's host before the command; undefined when the agent had none. */
  onPlaced({ host, migration }: CommandOf<'agentPlace'>, from: NodeId | undefined): void {
    if (from !== undefined && from !== host) this.#moves[migration === undefined ? 'unplanned' : 'planned'] += 1;
  }

  counts(raft: Raft): LogCounts {
    return {
      entries: raft.lastIndex - raft.base.index,
      bytes: raft.logBytes,
      snapshotBytes: raft.snapshotBytes,
      termChanges: this.#termChanges,
      commitTimes: this.#commitTimes.value(),
      moves: { ...this.#moves },
    };
  }
}

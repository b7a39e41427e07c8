import { crc32 } from 'node:zlib';
import type { Entry } from '../../consensus/entry.ts';
import type { Write } from '../../node/kernel/interface/effect.ts';
import { snapshotDataOf } from '../../node/kernel/log/log-records.ts';
import { keys } from '../../node/kernel/log/records.ts';
import { ClusterState } from '../../node/kernel/state/cluster-state.ts';
import { loadState } from '../../node/kernel/state/state-snapshot.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes } from '../../node/lib/text.ts';
import { replayEntry } from '../../node/migrations/log.ts';
import { modules } from '../../node/modules.ts';
import { type Checker, Violation } from '../engine/checker.ts';
import { entryOf, logWritesIn } from '../world/oracle/written.ts';

/**
 * The data of every snapshot is the state at the snapshot's index: all disks have the same one there. The log on the same
 * disk has the snapshot's term at that index.
 */
export class SoundSnapshot implements Checker {
  readonly name = 'anytime-sound-snapshot';
  readonly #indexOf: (data: Uint8Array) => number;
  /** For each index, the checksum of the first snapshot, and the node that had it. */
  readonly #first = new Map<number, { sum: number; node: NodeId }>();

  /** `indexOf`: the last log index that a state machine had applied when its state was encoded; throws on other data. */
  constructor(indexOf: (data: Uint8Array) => number) {
    this.#indexOf = indexOf;
  }

  durable(node: NodeId, writes: readonly Write[], read: (key: string) => Uint8Array | undefined): void {
    const record = logWritesIn(writes).findLast((write) => write.type === 'snapshot')?.record;
    if (record === undefined) return;
    const { index, term, base } = record;
    const entry = read(keys.entry(index));
    const logTerm = base.index === index ? base.term : entry && entryOf(entry).term;
    if (logTerm !== term) {
      const found = logTerm === undefined ? 'no entry' : `term ${logTerm}`;
      throw new Violation(
        this.name,
        `${node} has a snapshot of index ${index} and term ${term}; its log has ${found} there`,
      );
    }
    const data = snapshotDataOf(record, read);
    const sum = crc32(data);
    const first = this.#first.get(index);
    if (first === undefined) this.#expectIndex(node, index, data);
    if (first === undefined) this.#first.set(index, { sum, node });
    else if (first.sum !== sum) {
      throw new Violation(this.name, `the snapshots of ${first.node} and ${node} differ, both of index ${index}`);
    }
  }

  #expectIndex(node: NodeId, index: number, data: Uint8Array): void {
    let applied: number | undefined;
    try {
      applied = this.#indexOf(data);
    } catch (error) {
      throw new Violation(this.name, `the snapshot of ${node} of index ${index} cannot be read: ${String(error)}`);
    }
    if (applied !== index)
      throw new Violation(this.name, `${node} has the state of ${applied} as a snapshot of ${index}`);
  }
}

/** Raft's index of the last entry in a snapshot of the cluster state, whose head is JSON after its length. */
export function clusterStateIndexOf(data: Uint8Array): number {
  const headBytes = new DataView(data.buffer, data.byteOffset, data.byteLength).getUint32(0);
  const { index, skipped = 0 } = JSON.parse(fromBytes(data.subarray(4, 4 + headBytes))) as Record<string, number>;
  return Number(index) - skipped;
}

/** Nodes fill these parts with the events that they report, outside of the state machine. */
const notReplayed: ReadonlySet<string> = new Set(['history', 'observability', 'webhook']);

const partsOf = ({ slices, ...own }: ClusterState): object => ({ ...own, ...slices });

/**
 * A snapshot of the cluster state, once loaded, equals the state that the committed log below it leads to. That state is
 * replayed here and never passes through a snapshot, so a loss shows even if it is the same on all nodes. Private
 * fields and indexes cannot be compared, so both states also have to decide the entries up to the next snapshot alike.
 */
export class WholeSnapshot implements Checker {
  readonly name = 'anytime-whole-snapshot';
  readonly #committedTermAt: (index: number) => number | undefined;
  readonly #replayed: ClusterState;
  /** The state that was loaded from the last snapshot, to which the entries since then are applied as well. */
  #resumed: { state: ClusterState; snapshot: string } | undefined;
  /** The entries on any disk that are not replayed yet, by index and term. */
  readonly #entries = new Map<number, Map<number, Entry>>();

  constructor(committedTermAt: (index: number) => number | undefined, quotas?: ClusterState['quotas']) {
    this.#committedTermAt = committedTermAt;
    this.#replayed = new ClusterState(modules, quotas);
  }

  durable(node: NodeId, writes: readonly Write[], read: (key: string) => Uint8Array | undefined): void {
    const logWrites = logWritesIn(writes);
    for (const write of logWrites) if (write.type === 'entry') this.#keep(write.entry);
    const record = logWrites.findLast((write) => write.type === 'snapshot')?.record;
    if (record === undefined || !this.#replayTo(record.index)) return;
    const loaded = new ClusterState(modules, this.#replayed.quotas);
    loadState(loaded, snapshotDataOf(record, read));
    const snapshot = `the snapshot of ${node} of index ${record.index}`;
    for (const [part, expected] of Object.entries(partsOf(this.#replayed))) {
      const difference = notReplayed.has(part) ? undefined : differenceOf(Reflect.get(partsOf(loaded), part), expected);
      if (difference !== undefined) throw new Violation(this.name, `in ${snapshot}, ${part}${difference}`);
    }
    this.#resumed = { state: loaded, snapshot };
  }

  #keep(entry: Entry): void {
    const { index, term } = entry;
    if (index > this.#replayed.raftIndex)
      this.#entries.set(index, (this.#entries.get(index) ?? new Map()).set(term, entry));
  }

  /** Applies the committed entries up to an index. False if that was done before, or an entry is not known as committed. */
  #replayTo(lastIndex: number): boolean {
    const { raftIndex } = this.#replayed;
    if (raftIndex >= lastIndex) return false;
    for (let index = raftIndex + 1; index <= lastIndex; index++) {
      const entry = this.#entries.get(index)?.get(this.#committedTermAt(index) ?? 0);
      if (entry === undefined) return false;
      this.#entries.delete(index);
      this.#replay(entry);
    }
    return true;
  }

  #replay(entry: Entry): void {
    const expected = replayEntry(this.#replayed, entry);
    if (this.#resumed === undefined) return;
    const { state, snapshot } = this.#resumed;
    const difference = differenceOf(replayEntry(state, entry), expected);
    if (difference !== undefined)
      throw new Violation(this.name, `after ${snapshot}, the outcome of entry ${entry.index}${difference}`);
  }
}

/** Names the first place at which two values differ. A missing field equals an undefined one. */
function differenceOf(found: unknown, expected: unknown): string | undefined {
  if (found === expected || typeof expected === 'function') return undefined;
  if (found instanceof Uint8Array && expected instanceof Uint8Array)
    return Buffer.compare(found, expected) === 0 ? undefined : ' has other bytes than the log leads to';
  if (!isObject(found) || !isObject(expected)) return ` is ${show(found)}; the log leads to ${show(expected)}`;
  const [one, other] = [contentOf(found), contentOf(expected)];
  for (const key in { ...one, ...other }) {
    const difference = differenceOf(one[key], other[key]);
    if (difference !== undefined) return `.${key}${difference}`;
  }
  return undefined;
}

interface Table {
  encode?(blocks: Uint8Array[]): unknown;
  entries?(): Iterable<unknown>;
  values?(): Iterable<unknown>;
}

/** The public fields of an object, and what a table shows of its private ones. */
function contentOf(value: Table): Record<string, unknown> {
  if (Array.isArray(value) || Object.getPrototypeOf(value) === Object.prototype)
    return value as Record<string, unknown>;
  return { ...value, ...[...(value.entries?.() ?? value.values?.() ?? [])], encoded: value.encode?.([]) };
}

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;
const show = (value: unknown): string => JSON.stringify(value)?.slice(0, 200) ?? 'missing';

import type { Entry } from '../../../consensus/entry.ts';
import type { Write } from '../../../node/kernel/interface/effect.ts';
import { snapshotDataOf } from '../../../node/kernel/log/log-records.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { loadState } from '../../../node/kernel/state/state-snapshot.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { replayEntry } from '../../../node/migrations/log.ts';
import { modules } from '../../../node/modules.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { logWritesIn } from '../../oracle/written.ts';

/** Nodes fill these parts with the events that they report, outside of the state machine. */
const notReplayed: ReadonlySet<string> = new Set(['audit', 'trail', 'webhook']);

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

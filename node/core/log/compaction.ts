import { defaultOptions } from '../../../consensus/options.ts';
import { type Raft, SnapshotBuilder, type SnapshotPlace } from '../../../consensus/raft.ts';
import { type Context, reportLocally } from '../interface/context.ts';
import type { ClusterState } from '../state-machine/cluster-state.ts';
import { encodeState, StateEncoder } from '../state-machine/state-snapshot.ts';
import type { LogRecords } from './log-records.ts';

/** Pause between two steps, ms. A step takes about half of it, which leaves the node time for its other work. */
const stepPauseMs = 20;
/** Number of log entries that one step removes for each agent that one step encodes: both take about as long. */
const entriesPerAgent = 2;
/** The log grows to this share of the state before the next snapshot, so that an entry costs the same at any size. */
const logShare = 1 / 4;

/** The largest snapshot that a node of log version 1 accepts. */
const firstSnapshotBytesMax = 256 * 1024 * 1024;

/** Work in steps. A step yields a number of ms, which is the pause until the next one. */
type Steps = Generator<number, void>;

/**
 * Replaces the applied entries of the log by a snapshot before the log gets too long to read or to send.
 *
 * A small state is encoded and written at once. A large one is encoded in steps, as it was at one log index, and written
 * part by part beside the previous snapshot, while the node goes on (ADR 48).
 */
export class Compaction {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #records: LogRecords;
  /** Bytes of the entries that were applied since the last snapshot began. */
  #bytesBehind = 0;
  /** Log index at which the state was last too large for a snapshot. */
  #tooLargeIndex = 0;
  #steps: Steps | undefined;
  /** When the next step is due, ms; Infinity when no snapshot is in progress, or a part is being written. */
  #deadlineMs = Number.POSITIVE_INFINITY;

  constructor(context: Context, state: ClusterState, records: LogRecords) {
    this.#context = context;
    this.#state = state;
    this.#records = records;
  }

  get deadlineMs(): number {
    return this.#deadlineMs;
  }

  onApplied(bytes: number): void {
    this.#bytesBehind += bytes;
  }

  /** Gives up the snapshot in progress: the leader's snapshot is newer. */
  onInstalled(): void {
    this.#bytesBehind = 0;
    this.#end();
  }

  /** Begins a snapshot if one is due. The state must have all entries that Raft has returned. */
  beginIfLong(raft: Raft): void {
    const { compactEntries, compactBytes, keptEntries, snapshotStepAgents } = this.#context.settings;
    const { raftIndex: index, agents } = this.#state;
    const entries = index - Math.max(raft.snapshotIndex, this.#tooLargeIndex);
    const hasManyEntries = entries >= Math.max(compactEntries, logShare * agents.size);
    const hasManyBytes = this.#bytesBehind >= Math.max(compactBytes, logShare * raft.snapshotBytes);
    if (this.#steps !== undefined || !(hasManyEntries || hasManyBytes)) return;
    this.#bytesBehind = 0;
    // An older program cannot read parts that were written ahead, and an operator may still go back to one.
    if (agents.size <= snapshotStepAgents || this.#state.logVersion === 1) {
      const data = encodeState(this.#state);
      if (this.#fits(data.byteLength)) raft.compact(data, keptEntries);
      return;
    }
    const place = raft.snapshotPlace();
    if (place === undefined) return;
    this.#steps = this.#compact(raft, place, new StateEncoder(this.#state));
    this.#deadlineMs = this.#context.nowMs + stepPauseMs;
  }

  /** Does the next step of the snapshot in progress, if it is due. */
  step(): void {
    const { nowMs } = this.#context;
    if (this.#steps === undefined || nowMs < this.#deadlineMs) return;
    const { done, value: pauseMs } = this.#steps.next();
    if (done) this.#end();
    else this.#deadlineMs = nowMs + pauseMs;
  }

  #end(): void {
    this.#steps = undefined;
    this.#deadlineMs = Number.POSITIVE_INFINITY;
  }

  *#compact(raft: Raft, place: SnapshotPlace, encoder: StateEncoder): Steps {
    const { snapshotStepAgents, keptEntries } = this.#context.settings;
    while (encoder.encodeAgents(snapshotStepAgents)) yield stepPauseMs;
    const pieces = encoder.takePieces();
    const length = pieces.reduce((sum, { byteLength }) => sum + byteLength, 0);
    if (!this.#fits(length)) return;
    const builder = new SnapshotBuilder(place, length);
    yield* this.#write(builder, pieces);
    raft.adoptSnapshot(builder.finish());
    while (raft.dropEntries(keptEntries, entriesPerAgent * snapshotStepAgents)) yield stepPauseMs;
  }

  /** Moves the pieces into the snapshot, and writes one part of it at a time, each when the last one is on disk. */
  *#write(builder: SnapshotBuilder, pieces: Uint8Array[]): Steps {
    const { settings, out } = this.#context;
    const steps = this.#steps;
    const onDurable = (): void => {
      if (this.#steps === steps) this.#deadlineMs = this.#context.nowMs + stepPauseMs;
    };
    // A piece that was taken from the list is freed, so the state is not in memory twice.
    pieces.reverse();
    for (let from = 0; from < builder.length; from += settings.snapshotPartBytes) {
      const to = Math.min(builder.length, from + settings.snapshotPartBytes);
      while (builder.offset < to) builder.append(pieces.pop() as Uint8Array);
      out.persist(this.#records.writesAhead(builder.place.index, builder.read(from, to)), onDurable, true);
      yield Number.POSITIVE_INFINITY;
    }
  }

  /**
   * Other nodes would refuse a snapshot above the limit. The log grows instead: a disk can take that for longer than the
   * cluster can do without those nodes.
   */
  #fits(bytes: number): boolean {
    const bytesMax = this.#state.logVersion === 1 ? firstSnapshotBytesMax : defaultOptions.snapshotBytesMax;
    if (bytes <= bytesMax) return true;
    this.#tooLargeIndex = this.#state.raftIndex;
    const text = `the state is too large for a snapshot (${bytes} bytes), so the log grows: delete agents or keys`;
    reportLocally(this.#context, 'snapshotTooLarge', text, { bytes, bytesMax });
    return false;
  }
}

import { defaultOptions } from '../../../consensus/options.ts';
import { type Raft, SnapshotBuilder, type SnapshotPlace } from '../../../consensus/raft.ts';
import { type Context, reportLocally } from '../interface/context.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import { encodeState, StateEncoder } from '../state/state-snapshot.ts';
import type { LogRecords } from './log-records.ts';
import { PacedWork, type Steps } from './paced-work.ts';

/** Pause between two steps, ms. A step takes about half of it, which leaves the node time for its other work. */
const stepPauseMs = 20;
/** Number of log entries that one step removes for each agent that one step encodes: both take about as long. */
const entriesPerAgent = 2;
/** The log grows to this share of the state before the next snapshot, so that an entry costs the same at any size. */
const logShare = 1 / 4;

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
  readonly #work: PacedWork;

  constructor(context: Context, state: ClusterState, records: LogRecords) {
    this.#context = context;
    this.#state = state;
    this.#records = records;
    this.#work = new PacedWork(context, stepPauseMs);
  }

  get deadlineMs(): number {
    return this.#work.deadlineMs;
  }

  onApplied(bytes: number): void {
    this.#bytesBehind += bytes;
  }

  /** Gives up the snapshot in progress: the leader's snapshot is newer. */
  giveUp(): void {
    this.#work.end();
  }

  onInstalled(): void {
    this.#bytesBehind = 0;
  }

  /** Begins a snapshot if one is due. The state must have all entries that Raft has returned. */
  beginIfLong(raft: Raft): void {
    const { compactEntries, compactBytes, keptEntries, snapshotStepAgents } = this.#context.settings;
    const { raftIndex: index, agents } = this.#state;
    const entries = index - Math.max(raft.snapshotIndex, this.#tooLargeIndex);
    const hasManyEntries = entries >= Math.max(compactEntries, logShare * agents.size);
    const hasManyBytes = this.#bytesBehind >= Math.max(compactBytes, logShare * raft.snapshotBytes);
    if (this.#work.isRunning || raft.pendingSnapshot !== undefined || !(hasManyEntries || hasManyBytes)) return;
    this.#bytesBehind = 0;
    if (agents.size <= snapshotStepAgents) {
      const data = encodeState(this.#state);
      if (this.#fits(data.byteLength)) raft.compact(data, keptEntries);
      return;
    }
    const place = raft.snapshotPlace();
    if (place === undefined) return;
    this.#work.begin(this.#compact(raft, place, new StateEncoder(this.#state)));
  }

  /** Does the next step of the snapshot in progress, if it is due. */
  step(): void {
    this.#work.step();
  }

  *#compact(raft: Raft, place: SnapshotPlace, encoder: StateEncoder): Steps {
    const { snapshotStepAgents, keptEntries } = this.#context.settings;
    while (encoder.encodeAgents(snapshotStepAgents)) yield;
    const pieces = encoder.takePieces();
    const length = pieces.reduce((sum, { byteLength }) => sum + byteLength, 0);
    if (!this.#fits(length)) return;
    const builder = new SnapshotBuilder(place, length);
    yield* this.#write(builder, pieces);
    const snapshot = builder.finish();
    this.#records.onWrittenAhead(snapshot.data);
    raft.adoptSnapshot(snapshot);
    while (raft.dropEntries(keptEntries, entriesPerAgent * snapshotStepAgents)) yield;
  }

  /** Moves the pieces into the snapshot, and writes one part of it at a time, each when the last one is on disk. */
  *#write(builder: SnapshotBuilder, pieces: Uint8Array[]): Steps {
    const { snapshotPartBytes } = this.#context.settings;
    // A piece that was taken from the list is freed, so the state is not in memory twice.
    pieces.reverse();
    for (let part = 0; part * snapshotPartBytes < builder.length; part++) {
      const to = Math.min(builder.length, (part + 1) * snapshotPartBytes);
      while (builder.offset < to) builder.append(pieces.pop() as Uint8Array);
      const value = builder.read(part * snapshotPartBytes, to);
      yield* this.#work.persist(this.#records.writesAhead(builder.place.index, part, value));
    }
  }

  /**
   * Other nodes would refuse a snapshot above the limit. The log grows instead: a disk can take that for longer than the
   * cluster can do without those nodes.
   */
  #fits(bytes: number): boolean {
    const bytesMax = defaultOptions.snapshotBytesMax;
    if (bytes <= bytesMax) return true;
    this.#tooLargeIndex = this.#state.raftIndex;
    const text = `the state is too large for a snapshot (${bytes} bytes), so the log grows: delete agents or keys`;
    reportLocally(this.#context, 'snapshotTooLarge', text, { bytes, bytesMax });
    return false;
  }
}

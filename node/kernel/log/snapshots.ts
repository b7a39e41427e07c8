import { defaultOptions } from '../../../consensus/options.ts';
import { type Raft, type Snapshot, SnapshotBuilder, type SnapshotPlace } from '../../../consensus/raft.ts';
import { migrateSnapshot } from '../../migrations/snapshots.ts';
import { type Context, reportLocally } from '../interface/context.ts';
import type { Write } from '../interface/effect.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import { type DecodedState, decodeState, encodeState, StateEncoder } from '../state/state-snapshot.ts';
import type { LogRecords } from './log-records.ts';

/** Pause between two steps, ms. A step takes about half of it, which leaves the node time for its other work. */
const compactionPauseMs = 20;
/** Number of log entries that one step removes for each agent that one step encodes: both take about as long. */
const entriesPerAgent = 2;
/** The log grows to this share of the state before the next snapshot, so that an entry costs the same at any size. */
const logShare = 1 / 4;
/**
 * An erased value leaves the log after one or two of these periods, ms. Followers have its entries by then, and need no
 * snapshot. A large state takes longer, so that its snapshots write no more than `purgeBytesPerMs`.
 */
const purgeAfterMs = 10_000;
const purgeBytesPerMs = 1_024;

/**
 * Replaces the applied entries of the log by a snapshot before the log gets too long to read or to send, and soon
 * after a value was erased, which earlier entries and the previous snapshot still have.
 *
 * A small state is encoded and written at once. A large one is encoded in steps, as it was at one log index, and
 * written part by part beside the previous snapshot, while the node continues.
 *
 * A record on disk for each agent would make snapshots incremental, but every applied entry would then be a second
 * write.
 */
export class Compaction {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #records: LogRecords;
  /** Bytes of the entries that were applied since the last snapshot began. */
  #bytesBehind = 0;
  /** Log index at which the state was last too large for a snapshot. */
  #tooLargeIndex = 0;
  /** Index of the last entry that erased a value. */
  #erasedIndex = 0;
  /** When the entries up to an index are to leave the log. */
  #purge: { atMs: number; through: number } | undefined;
  readonly #work: PacedWork;

  constructor(context: Context, state: ClusterState, records: LogRecords) {
    this.#context = context;
    this.#state = state;
    this.#records = records;
    this.#work = new PacedWork(context, compactionPauseMs);
  }

  get deadlineMs(): number {
    return Math.min(this.#work.deadlineMs, this.#purge?.atMs ?? Number.POSITIVE_INFINITY);
  }

  onApplied(bytes: number): void {
    this.#bytesBehind += bytes;
  }

  onErased(raft: Raft, index: number): void {
    this.#erasedIndex = index;
    if (this.#purge === undefined) this.#planPurge(raft);
  }

  #planPurge(raft: Raft): void {
    const atMs = this.#context.nowMs + Math.max(purgeAfterMs, raft.snapshotBytes / purgeBytesPerMs);
    this.#purge = this.#erasedIndex > raft.base.index ? { atMs, through: this.#erasedIndex } : undefined;
  }

  /** Aborts the snapshot in progress: the leader's snapshot is newer. */
  giveUp(): void {
    this.#work.end();
  }

  onInstalled(): void {
    this.#bytesBehind = 0;
  }

  /** Begins a snapshot if one is due. The state must have all entries that Raft has returned. */
  beginIfLong(raft: Raft): void {
    const { compactEntries, compactBytes } = this.#context.settings;
    const { raftIndex: index, agents } = this.#state;
    const entries = index - Math.max(raft.snapshotIndex, this.#tooLargeIndex);
    const hasManyEntries = entries >= Math.max(compactEntries, logShare * agents.size);
    const hasManyBytes = this.#bytesBehind >= Math.max(compactBytes, logShare * raft.snapshotBytes);
    if (this.#isIdle(raft) && (hasManyEntries || hasManyBytes)) this.#begin(raft, this.#context.settings.keptEntries);
  }

  #isIdle(raft: Raft): boolean {
    return !this.#work.isRunning && raft.pendingSnapshot === undefined;
  }

  #begin(raft: Raft, keptEntries: number): void {
    this.#bytesBehind = 0;
    if (this.#state.agents.size <= this.#context.settings.snapshotStepAgents) {
      const data = encodeState(this.#state);
      if (this.#fits(data.byteLength)) raft.compact(data, keptEntries);
      return;
    }
    const place = raft.snapshotPlace();
    if (place === undefined) return;
    this.#work.begin(this.#compact(raft, place, new StateEncoder(this.#state), keptEntries));
  }

  /** Does what is due: the next step of the snapshot in progress, and a purge. The state must be as for `beginIfLong`. */
  step(raft: Raft): void {
    const { nowMs, settings } = this.#context;
    this.#work.step();
    if (this.#purge === undefined || nowMs < this.#purge.atMs) return;
    const { through } = this.#purge;
    const keptAt = (index: number): number => Math.min(settings.keptEntries, index - through);
    if (raft.snapshotIndex >= through) raft.dropEntries(keptAt(raft.snapshotIndex));
    else if (this.#isIdle(raft)) this.#begin(raft, keptAt(this.#state.raftIndex));
    // That also repeats a purge which has left entries.
    this.#planPurge(raft);
  }

  *#compact(raft: Raft, place: SnapshotPlace, encoder: StateEncoder, keptEntries: number): Steps {
    const { snapshotStepAgents } = this.#context.settings;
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

/** Pause between two steps, ms. It is shorter than that of a compaction, because the node lags behind meanwhile. */
const installationPauseMs = 5;

/**
 * Prepares a snapshot from the leader in steps: decodes it beside the current state, and writes it beside the current
 * snapshot. Raft keeps its old log until then, so a crash or a newer snapshot in between only loses this work.
 */
export class Installation {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #records: LogRecords;
  readonly #work: PacedWork;
  #snapshot: Snapshot | undefined;
  /** The state in the snapshot, once all steps are done. */
  #decoded: DecodedState | undefined;

  constructor(context: Context, state: ClusterState, records: LogRecords) {
    this.#context = context;
    this.#state = state;
    this.#records = records;
    this.#work = new PacedWork(context, installationPauseMs);
  }

  get deadlineMs(): number {
    return this.#work.deadlineMs;
  }

  /**
   * Does the next step for the snapshot that Raft holds, if it is due; a small snapshot needs only one. Returns the new
   * state when Raft has installed the snapshot. Raft's output must have been taken: it may still have a snapshot of this
   * node, whose batch would remove the parts that are written here.
   */
  advance(raft: Raft): DecodedState | undefined {
    if (raft.pendingSnapshot !== this.#snapshot) this.#turnTo(raft.pendingSnapshot);
    this.#work.step();
    const decoded = this.#decoded;
    if (decoded === undefined || !raft.installSnapshot(this.#context.nowMs)) return undefined;
    this.#turnTo(undefined);
    return decoded;
  }

  #turnTo(snapshot: Snapshot | undefined): void {
    this.#snapshot = snapshot;
    this.#decoded = undefined;
    if (snapshot === undefined) this.#work.end();
    else this.#work.begin(this.#prepare(snapshot), 0);
  }

  *#prepare(snapshot: Snapshot): Steps {
    const { snapshotStepAgents, snapshotPartBytes } = this.#context.settings;
    const step = { agents: snapshotStepAgents, bytes: snapshotPartBytes };
    const decoded = yield* decodeState(migrateSnapshot(snapshot.data), this.#state.agents, step);
    if (snapshot.data.byteLength > snapshotPartBytes) yield* this.#write(snapshot);
    this.#decoded = decoded;
  }

  *#write({ index, data }: Snapshot): Steps {
    const { snapshotPartBytes } = this.#context.settings;
    for (let part = 0; part * snapshotPartBytes < data.byteLength; part++) {
      const value = data.slice(part * snapshotPartBytes, (part + 1) * snapshotPartBytes);
      yield* this.#work.persist(this.#records.writesAhead(index, part, value));
    }
    this.#records.onWrittenAhead(data);
  }
}

/** Work in steps. A step that yields `'disk'` has begun a write, for which the next step waits. */
// biome-ignore lint/suspicious/noConfusingVoidType: a plain `yield` gives `void`.
type Steps = Generator<void | 'disk', void>;

/** Runs work one step at a time, with pauses in which the node handles its other events. */
class PacedWork {
  readonly #context: Context;
  readonly #pauseMs: number;
  #steps: Steps | undefined;
  #deadlineMs = Number.POSITIVE_INFINITY;

  constructor(context: Context, pauseMs: number) {
    this.#context = context;
    this.#pauseMs = pauseMs;
  }

  /** When the next step is due, ms; Infinity when there is no work, or a write is not durable yet. */
  get deadlineMs(): number {
    return this.#deadlineMs;
  }

  get isRunning(): boolean {
    return this.#steps !== undefined;
  }

  /** Replaces the work in progress. The first step is due after `delayMs`. */
  begin(steps: Steps, delayMs = this.#pauseMs): void {
    this.#steps = steps;
    this.#deadlineMs = this.#context.nowMs + delayMs;
  }

  /** Does the next step, if it is due. */
  step(): void {
    const { nowMs } = this.#context;
    if (this.#steps === undefined || nowMs < this.#deadlineMs) return;
    const { done, value } = this.#steps.next();
    if (done) this.end();
    else this.#deadlineMs = value === 'disk' ? Number.POSITIVE_INFINITY : nowMs + this.#pauseMs;
  }

  end(): void {
    this.#steps = undefined;
    this.#deadlineMs = Number.POSITIVE_INFINITY;
  }

  /** Ends a step with a write, so that the node's other writes never wait for more than one batch of this work. */
  *persist(writes: Write[]): Steps {
    const steps = this.#steps;
    const onDurable = (): void => {
      if (this.#steps === steps) this.#deadlineMs = this.#context.nowMs + this.#pauseMs;
    };
    this.#context.out.persist(writes, onDurable, true);
    yield 'disk';
  }
}

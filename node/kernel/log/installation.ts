import type { Raft, Snapshot } from '../../../consensus/raft.ts';
import { migrateSnapshot } from '../../migrations/snapshots.ts';
import type { Context } from '../interface/context.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import { type DecodedState, decodeState } from '../state/state-snapshot.ts';
import type { LogRecords } from './log-records.ts';
import { PacedWork, type Steps } from './paced-work.ts';

/** Pause between two steps, ms. It is shorter than that of a compaction, because the node lags behind meanwhile. */
const stepPauseMs = 5;

/**
 * Prepares a snapshot from the leader in steps: decodes it beside the present state, and writes it beside the present
 * snapshot. Raft keeps its old log until then, so a crash or a newer snapshot in between only loses this work (ADR 48).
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
    this.#work = new PacedWork(context, stepPauseMs);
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

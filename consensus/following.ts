import { acceptAppend } from './acceptance.ts';
import { isLearner } from './configuration.ts';
import type { AppendRequest, SnapshotChunk } from './message.ts';
import { type Snapshot, SnapshotAssembly } from './snapshot.ts';
import type { State } from './state.ts';

/** Events that the leader's messages cause in the node. */
export interface FollowingEvents {
  /** Become a follower of this leader in this term. */
  follow(term: number, leader: string): void;
  /** The leader sent a heartbeat, `ageMs` ago. */
  heard(ageMs: number): void;
  /** A message was invalid; the state is unchanged. */
  rejected(): void;
}

/** The part of a follower that handles the leader's messages: log entries, and snapshots chunk by chunk. */
export class Following {
  readonly #state: State;
  readonly #events: FollowingEvents;
  #assembly: SnapshotAssembly | undefined;
  /** A whole snapshot that waits for `installPending`, with its latest chunk, which is not answered until then. */
  #pending: { snapshot: Snapshot; from: string; chunk: SnapshotChunk } | undefined;
  #installedSnapshot: Snapshot | undefined;

  constructor(state: State, events: FollowingEvents) {
    this.#state = state;
    this.#events = events;
  }

  appendRequested(from: string, request: AppendRequest): void {
    const state = this.#state;
    if (request.term < state.term) {
      // The term in the reply tells the sender that it is no longer the leader. It may lead again by the time the reply
      // arrives: round 0 matches none of its new requests.
      const { term } = state;
      const body = { term, success: false, matchIndex: 0, conflictIndex: 0, conflictTerm: 0, round: 0 };
      state.sendLate(from, { type: 'appendReply', body });
      return;
    }
    if (!this.#heardFrom(from, request)) return;
    state.leaderHas(request.commitIndex, request.ageMs, request.answersMs);
    const body = acceptAppend(state, request);
    // Append requests have delivered the entries that the snapshot covers.
    if (this.#assembly !== undefined && this.#assembly.index <= state.commitIndex) this.#forget();
    if (body === undefined) this.#events.rejected();
    else if (request.round > 0) {
      const leaseMs = from === state.leader ? state.grantLease() : 0;
      if (leaseMs > 0) body.leaseMs = leaseMs;
      state.sendLate(from, { type: 'appendReply', body });
    }
  }

  /**
   * Records that the leader of a term sent a message, directly or through a relay. Returns false, state unchanged, when
   * another leader is known for the term or the message is not meant for this node: voters accept messages from the
   * leader only, and learners accept relayed messages from members only.
   */
  #heardFrom(
    from: string,
    heartbeat: Pick<AppendRequest, 'term' | 'leader' | 'ageMs' | 'timeoutScalePercent'>,
  ): boolean {
    const { term, leader: named, ageMs, timeoutScalePercent } = heartbeat;
    const state = this.#state;
    const leader = named === '' ? from : named;
    const { configuration } = state;
    const isRelayed = leader !== from;
    if (isRelayed && (state.isVoter || !(configuration.voters.includes(from) || isLearner(configuration, from))))
      return false;
    if (leader === state.id || (term === state.term && state.leader !== '' && state.leader !== leader)) {
      this.#events.rejected();
      return false;
    }
    if (term > state.term || state.role !== 'follower' || state.leader !== leader) this.#events.follow(term, leader);
    if (timeoutScalePercent !== undefined) state.timeoutScale.raiseTo(timeoutScalePercent / 100, state.nowMs);
    this.#events.heard(ageMs);
    return true;
  }

  chunkReceived(from: string, chunk: SnapshotChunk): void {
    const state = this.#state;
    const { index } = chunk;
    if (chunk.term >= state.term && !this.#heardFrom(from, chunk)) return;
    const round = chunk.term === state.term ? chunk.round : 0;
    const answer = { term: state.term, index, offset: 0, installed: false, round };
    if (chunk.term === state.term) {
      if (chunk.length > state.options.snapshotBytesMax) {
        this.#events.rejected();
        return;
      }
      answer.installed = index <= state.commitIndex || this.#assemble(from, chunk);
      // The sender repeats a chunk that has no reply, and so finds out when this node has restarted and lost the others.
      if (this.#pending?.chunk === chunk && !answer.installed) return;
      answer.offset = this.#assembly?.offset ?? 0;
    }
    state.sendLate(from, { type: 'snapshotReply', body: answer });
  }

  /** Adds a chunk of a snapshot. Returns true when that was the last one and the snapshot has replaced the log. */
  #assemble(from: string, chunk: SnapshotChunk): boolean {
    if (!this.#assembly?.isOf(chunk)) {
      this.#assembly = new SnapshotAssembly(chunk);
      this.#pending = undefined;
    }
    this.#assembly.take(chunk);
    if (!this.#assembly.isWhole) return false;
    const snapshot = this.#pending?.snapshot ?? this.#assembly.finish();
    if (snapshot === undefined) {
      this.#forget();
      this.#events.rejected();
      return false;
    }
    if (this.#state.options.holdSnapshots) this.#pending = { snapshot, from, chunk };
    else this.#install(snapshot);
    return this.#pending === undefined;
  }

  #install(snapshot: Snapshot): void {
    this.#forget();
    this.#state.install(snapshot);
    this.#installedSnapshot = snapshot;
  }

  #forget(): void {
    this.#assembly = undefined;
    this.#pending = undefined;
  }

  /** The snapshot that waits for `installPending`, unless the entries that it covers have been committed here since. */
  get pendingSnapshot(): Snapshot | undefined {
    if (this.#pending !== undefined && this.#pending.snapshot.index <= this.#state.commitIndex) this.#forget();
    return this.#pending?.snapshot;
  }

  /**
   * Installs the pending snapshot as if its last chunk arrived only now. Returns false, state unchanged, unless the node
   * still follows the leader of that chunk's term.
   */
  installPending(): boolean {
    const state = this.#state;
    if (this.pendingSnapshot === undefined || this.#pending === undefined) return false;
    const { snapshot, from, chunk } = this.#pending;
    const { term, index, round } = chunk;
    if (term !== state.term || state.role !== 'follower' || state.leader === '') return false;
    this.#install(snapshot);
    state.sendLate(from, { type: 'snapshotReply', body: { term, index, offset: 0, installed: true, round } });
    return true;
  }

  /** Returns a snapshot that was installed since the last call. */
  takeInstalled(): Snapshot | undefined {
    const installed = this.#installedSnapshot;
    this.#installedSnapshot = undefined;
    return installed;
  }
}

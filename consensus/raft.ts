import { type Configuration, encodeConfiguration, isUsable } from './configuration.ts';
import { Election } from './election.ts';
import { type Entry, entryKinds } from './entry.ts';
import { Following } from './following.ts';
import { checkBytes, checkKept, checkMoment, copyOf, stamped } from './input.ts';
import { type ConfigurationRefusal, Leadership, type ProposalRefusal, type Proposed } from './leadership.ts';
import { messageFault, type RaftBody, type RaftMessage, type RaftMessageType } from './message.ts';
import type { Output } from './output.ts';
import type { Persist } from './persist.ts';
import type { ProgressView } from './progress.ts';
import type { ReadRefusal, ReadyRead } from './reads.ts';
import { Relaying } from './relaying.ts';
import type { Answerable } from './replication.ts';
import type { LogBase, Snapshot, SnapshotPlace } from './snapshot.ts';
import { type RaftInit, type Role, State } from './state.ts';

/** Maximum number of entries that stay in the log for followers that are receiving a snapshot and need them next. */
const keptForSnapshotsMax = 65_536;

/**
 * One node of a replicated log: Raft (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", and
 * Ongaro's thesis), with pre-vote, check-quorum, learners, single-server membership change and leadership transfer.
 *
 * The class does no I/O. Report events to it (`receive`, `tick`, `propose`, `peerLost`, …), then carry out what
 * `takeOutput` returns. When a `persist` is on disk, pass it to `durable`, then send the `late` messages of the same
 * output; make persists durable in the order given. Call `tick` at `deadlineMs`.
 *
 * A call that the node cannot carry out says so in its result and leaves the node unchanged. Invalid arguments, such as
 * a time of NaN, are errors of the caller: these calls throw, and leave the node unchanged as well.
 *
 * All bytes passed in are copied, so the caller can reuse its buffers. All data returned is shared with the node's own
 * log: read it, send it, write it, but do not change it.
 */
export class Raft {
  readonly #state: State;
  readonly #election: Election;
  readonly #following: Following;
  #leadership: Leadership | undefined;
  #relaying: Relaying | undefined;
  #handedOutIndex: number;
  #reads = 0;
  #readsReady: ReadyRead[] = [];
  readonly #readsLost: number[] = [];
  #rejectedCount = 0;

  readonly #handlers: { [K in RaftMessageType]: (from: string, body: RaftBody<K>) => void } = {
    voteRequest: (from, body) => this.#election.voteRequested(from, body),
    voteReply: (from, body) => this.#election.voteAnswered(from, body),
    appendRequest: (from, body) => this.#following.appendRequested(from, body),
    appendReply: (from, body) => this.#answered(from, body.term, (by) => by.answered(from, body)),
    snapshotChunk: (from, body) => this.#following.chunkReceived(from, body),
    snapshotReply: (from, body) => this.#answered(from, body.term, (by) => by.chunkAnswered(from, body)),
    relay: (from, body) => this.#relayAsked(from, body),
    relayReport: (from, body) => {
      if (body.term === this.term) this.#leadership?.relays.reported(from, body);
    },
    transferLeadership: (from, body) => {
      const { term, leader, isVoter } = this.#state;
      if (body.term === term && from === leader && isVoter) this.#election.transferred(body.reason);
    },
  };

  /** Throws when the stored state is invalid, or the options do not work together. */
  constructor(init: RaftInit) {
    this.#state = new State(init);
    // Entries after the snapshot that are known to be committed are returned by `takeOutput` as usual.
    this.#handedOutIndex = this.#state.snapshot?.index ?? 0;
    this.#election = new Election(this.#state, {
      follow: (term, leader) => this.#follow(term, leader),
      lead: (granters, sinceMs, reason) => this.#lead(granters, sinceMs, reason),
    });
    this.#following = new Following(this.#state, {
      follow: (term, leader) => this.#follow(term, leader),
      heard: (ageMs) => this.#heard(ageMs),
      rejected: () => {
        this.#rejectedCount += 1;
      },
    });
  }

  /**
   * The initial log of every founding voter, whose hard state is `{ term: 1, vote: '' }`. A node that joins later
   * starts with an empty log and the hard state `{ term: 0, vote: '' }`. `atMs`: see `Entry`. Throws for a
   * configuration that no cluster could run with.
   */
  static bootstrapEntries(configuration: Configuration, atMs?: number): Entry[] {
    if (!isUsable(configuration)) throw new Error('A configuration needs at least one voter, and no id twice.');
    const data = encodeConfiguration(configuration);
    return [stamped({ index: 1, term: 1, kind: entryKinds.configuration, data }, atMs)];
  }

  /** Handles a received message. An invalid message is dropped and counted in `rejectedCount`, state unchanged. */
  receive(from: string, message: RaftMessage, nowMs: number): void {
    this.#observe(nowMs);
    if (from === '' || from === this.id || messageFault(message) !== undefined) {
      this.#rejectedCount += 1;
      return;
    }
    const handle = this.#handlers[message.type] as (from: string, body: RaftMessage['body']) => void;
    handle(from, message.body);
    this.#settle();
  }

  /** Does the work that is due. Calls that come early or late are harmless. */
  tick(nowMs: number): void {
    this.#observe(nowMs);
    const { otherVoters, isDiskStalled } = this.#state;
    if (isDiskStalled && otherVoters.length > 0) this.#leadership?.abdicate();
    if (this.#leadership) this.#leadership.tick();
    else this.#election.tick();
    this.#settle();
  }

  /** The earliest time at which `tick` has work to do; Infinity when there is none. */
  deadlineMs(): number {
    if (this.#leadership === undefined) return this.#election.deadlineMs();
    const isAlone = this.#state.otherVoters.length === 0;
    const stalledFromMs = isAlone ? Number.POSITIVE_INFINITY : this.#state.diskStalledFromMs;
    return Math.min(this.#leadership.deadlineMs(), stalledFromMs);
  }

  /**
   * Appends a command if this node is the leader. The command is committed when `takeOutput` returns an entry with this
   * index and this term. Throws when the data is not a `Uint8Array`. `reason`: a short text, see `Entry`.
   */
  propose(data: Uint8Array, nowMs: number, reason?: string): Proposed<ProposalRefusal> {
    checkBytes(data);
    this.#observe(nowMs);
    return this.#leadership?.propose(data, reason) ?? { ok: false, reason: 'notLeader' };
  }

  /**
   * Changes the members: at most one voter is added or removed, and any number of learners. The new configuration is in
   * force at once (thesis, 4.1).
   */
  changeConfiguration(next: Configuration, nowMs: number): Proposed<ConfigurationRefusal> {
    this.#observe(nowMs);
    const proposed = this.#leadership?.changeConfiguration(next) ?? { ok: false, reason: 'notLeader' };
    this.#settle();
    return proposed;
  }

  /**
   * Transfers leadership to another voter: brings its log up to date, then asks it to campaign. Proposals are refused
   * meanwhile. The transfer is abandoned after the minimum election timeout. Returns false when this node is not the
   * leader or the other one cannot take over. `reason`: for people, see `Entry`.
   */
  transferLeadership(to: string, nowMs: number, reason = ''): boolean {
    this.#observe(nowMs);
    return this.#leadership?.transferTo(to, reason) ?? false;
  }

  /**
   * Requests a linearizable read, if this node is the leader. `takeOutput` returns the id in `reads` once everything
   * committed before the call is applied and a majority has confirmed the leader since, or in `readsLost` if leadership
   * is lost.
   */
  read(nowMs: number): { ok: true; id: number } | { ok: false; reason: ReadRefusal } {
    this.#observe(nowMs);
    const id = this.#reads + 1;
    const reason = this.#leadership === undefined ? 'notLeader' : this.#leadership.read(id);
    if (reason !== undefined) return { ok: false, reason };
    this.#reads = id;
    return { ok: true, id };
  }

  /**
   * Replaces the entries returned so far with a snapshot: `data` is the state machine after applying them. The last
   * `keepEntries` entries stay in the log, within `keptBytesMax`, for followers that are slightly behind, and more
   * while a follower receives an earlier snapshot. Returns false, state unchanged, when no entry was returned since the
   * last snapshot, or when `data` is larger than `snapshotBytesMax`, which no follower would accept; the log then grows
   * until a smaller snapshot replaces it. Throws when `data` is empty or not bytes, and when `keepEntries` is not a
   * count.
   */
  compact(data: Uint8Array, keepEntries: number): boolean {
    checkBytes(data);
    if (data.byteLength === 0) throw new Error('A snapshot needs at least one byte.');
    checkKept(keepEntries);
    const place = this.snapshotPlace();
    if (place === undefined || !this.adoptSnapshot({ ...place, data: copyOf(data) })) return false;
    this.dropEntries(keepEntries);
    return true;
  }

  /**
   * The first of three calls that do the work of `compact` in steps, for a large state: where a snapshot of the entries
   * returned so far ends. Undefined when no entry was returned since the last snapshot.
   */
  snapshotPlace(): SnapshotPlace | undefined {
    const { log, configurations } = this.#state;
    const index = this.#handedOutIndex;
    const term = log.termAt(index);
    if (term === undefined || index <= this.snapshotIndex) return undefined;
    return { index, term, configuration: configurations.at(index) };
  }

  /**
   * Takes a snapshot of an earlier `snapshotPlace`, best from a `SnapshotBuilder`. The data is not copied, and the log
   * stays as it is. Returns false, state unchanged, when the node has a newer snapshot or this one is too large.
   */
  adoptSnapshot(snapshot: Snapshot): boolean {
    const { log, options } = this.#state;
    const { index, term, data } = snapshot;
    const isInLog = index > this.snapshotIndex && index <= this.#handedOutIndex && log.termAt(index) === term;
    if (!isInLog || data.byteLength > options.snapshotBytesMax) return false;
    this.#state.compact(snapshot, log.base.index);
    return true;
  }

  /**
   * Removes up to `countMax` of the entries that the snapshot covers; `keepEntries` as in `compact`. Returns whether
   * more can be removed.
   */
  dropEntries(keepEntries: number, countMax = Number.POSITIVE_INFINITY): boolean {
    checkKept(keepEntries);
    const { log, snapshot, options } = this.#state;
    if (snapshot === undefined) return false;
    const { index } = snapshot;
    const neededFrom = this.#leadership?.replication.neededFrom ?? Number.POSITIVE_INFINITY;
    const kept = Math.min(index - keepEntries, Math.max(neededFrom, index - keptForSnapshotsMax));
    const goal = log.firstWithin(Math.max(log.base.index, kept), index, options.keptBytesMax);
    const base = Math.min(goal, log.base.index + countMax);
    if (base > log.base.index) this.#state.compact(snapshot, base);
    return base < goal;
  }

  /**
   * With `holdSnapshots`: a snapshot that has arrived whole and has changed nothing yet, so that the caller can decode and
   * store it in steps. Any later message may replace it, or make it needless.
   */
  get pendingSnapshot(): Snapshot | undefined {
    return this.#following.pendingSnapshot;
  }

  /**
   * Replaces the log with `pendingSnapshot`, which the next output returns as `installed`. Returns false, state
   * unchanged, when there is none, or the present leader has not sent it: call again after later messages.
   */
  installSnapshot(nowMs: number): boolean {
    this.#observe(nowMs);
    return this.#following.installPending();
  }

  /** Sets the node's priority as a leader, from 0 (only if no other voter can lead) to 1. It applies to elections. */
  setPriority(priority: number): void {
    if (typeof priority !== 'number' || Number.isNaN(priority)) {
      throw new RangeError(`The priority is ${priority}: give a number from 0 to 1. Nothing was changed.`);
    }
    this.#state.priority = Math.min(1, Math.max(0, priority));
  }

  /**
   * Reports that this process ran `lateMs` later than it had to, because the machine has too little processor time or
   * stood still. Call it before any other call at that time: otherwise a leader steps down, or a follower campaigns,
   * before it has read the messages that arrived meanwhile.
   */
  ranLate(lateMs: number, nowMs: number): void {
    checkMoment(nowMs);
    if (typeof lateMs !== 'number' || !(lateMs >= 0)) {
      throw new RangeError(`lateMs is ${lateMs}: give a time from 0. Nothing was changed.`);
    }
    this.#state.timeoutScale.ranLate(lateMs, nowMs);
    this.#election.ranLate(lateMs, nowMs);
  }

  /**
   * Sets the timeouts to a multiple of those in the options, from the next one that begins. Nodes may have different
   * factors: a lease keeps its length, and no voter holds on to its leader for less than that.
   */
  scaleTimeouts(factor: number): void {
    if (!Number.isFinite(factor) || factor < 1) {
      throw new RangeError(`factor is ${factor}: give a number from 1. Nothing was changed.`);
    }
    this.#state.scaleTimeouts(factor);
  }

  /** Starts an election without waiting, if the node may: for the founder of a cluster that has never had a leader. */
  campaign(nowMs: number): boolean {
    this.#observe(nowMs);
    if (this.role !== 'follower' || this.leader !== '' || !this.#state.isVoter) return false;
    if (this.#state.nowMs < this.#state.grantedUntilMs) return false;
    this.#election.askForVotes();
    return true;
  }

  /**
   * Reports that the connection to a peer closed. This is only a hint: votes decide whether the peer has failed. Call
   * it after `receive` for all messages of that connection: a later message from the peer means that it is back.
   */
  peerLost(peer: string, nowMs: number): void {
    this.#observe(nowMs);
    this.#relaying?.lost(peer);
    if (this.#leadership) this.#leadership.peerLost(peer);
    else this.#election.peerLost(peer);
  }

  /** Reports that a connection to a peer opened. Without this hint, the peer waits for the next heartbeat. */
  peerConnected(peer: string, nowMs: number): void {
    this.#observe(nowMs);
    this.#relaying?.connected(peer);
    this.#leadership?.replication.connected(peer);
  }

  /**
   * Reports that a `persist` of this node, and all earlier ones, are on disk. Only now does a candidate's vote for
   * itself count, and a leader's own copy of its entries. Entries that were replaced since do not count. Throws unless
   * the object is the one that `takeOutput` of this node returned: with a copy, the node would wait for its disk
   * forever.
   */
  durable(persist: Persist, nowMs = this.#state.nowMs): void {
    if (!this.#state.writes.isOwn(persist)) {
      throw new TypeError('Hand back the very `persist` that `takeOutput` gave, not a copy. Nothing was changed.');
    }
    this.#observe(nowMs);
    this.#state.writes.ended(persist);
    const last = persist.entries.at(-1);
    if (last) this.#leadership?.durable(last.index, last.term);
    if (persist.hardState) this.#election.ownVoteDurable(persist.hardState.term);
    this.#election.standIfReady();
    this.#settle();
  }

  /**
   * Sends the current commit index to each follower as soon as it has the entries, because a caller waits for them
   * there.
   */
  hurryCommitIndex(): void {
    this.#leadership?.replication.hurryCommitIndex();
  }

  /**
   * Writes the current commit index with the next output, because the caller must know of an entry after a restart, also
   * without a leader.
   */
  persistCommitIndex(): void {
    this.#state.urgentCommitIndex = this.#state.commitIndex;
  }

  /** Returns all work since the last call. */
  takeOutput(): Output {
    this.#leadership?.flush();
    this.#relaying?.flush();
    const { log, commitIndex, options } = this.#state;
    const { early, late } = this.#state.takeMessages();
    const installed = this.#takeInstalled();
    const ends = Math.min(commitIndex, this.#handedOutIndex + options.committedPerOutputMax);
    const count = ends - this.#handedOutIndex;
    const committed = count > 0 ? log.slice(this.#handedOutIndex + 1, count, Number.POSITIVE_INFINITY) : [];
    this.#handedOutIndex = ends;
    this.#state.configurations.applied(ends);
    const reads = this.#takeReads();
    const readsLost = this.#readsLost.length === 0 ? [] : this.#readsLost.splice(0);
    const persist = this.#state.takePersist();
    return { early, persist, late, installed, committed, reads, readsLost, more: ends < commitIndex };
  }

  get id(): string {
    return this.#state.id;
  }

  get role(): Role {
    return this.#state.role;
  }

  get term(): number {
    return this.#state.term;
  }

  /** The leader of this term; '' when it is unknown. */
  get leader(): string {
    return this.#state.leader;
  }

  get commitIndex(): number {
    return this.#state.commitIndex;
  }

  get lastIndex(): number {
    return this.#state.log.lastIndex;
  }

  /** The index and term after which the log begins. */
  get base(): LogBase {
    return this.#state.log.base;
  }

  /** Index of the last entry that the snapshot covers; 0 when there is no snapshot. */
  get snapshotIndex(): number {
    return this.#state.snapshot?.index ?? 0;
  }

  /** Size of the data of the entries that the log holds. */
  get logBytes(): number {
    return this.#state.log.bytes;
  }

  /** Size of the snapshot's data; 0 when there is no snapshot. */
  get snapshotBytes(): number {
    return this.#state.snapshot?.data.byteLength ?? 0;
  }

  /** Staleness of this node, ms: it has all entries that were committed up to this long ago. Infinity when unknown. */
  ageMs(nowMs: number): number {
    checkMoment(nowMs);
    return Math.max(0, nowMs - (this.#leadership?.asOfMs(nowMs) ?? this.#state.asOfMs));
  }

  /** Number of invalid messages that were dropped. */
  get rejectedCount(): number {
    return this.#rejectedCount;
  }

  configuration(): Configuration {
    return this.#state.configuration;
  }

  entry(index: number): Entry | undefined {
    return this.#state.log.entry(index);
  }

  /** Whether this node is the leader and has committed an entry of its term. */
  readyToLead(): boolean {
    return this.#leadership?.isReady ?? false;
  }

  /**
   * For a leader: whether a majority answered within the maximum election timeout. For others: whether they heard a
   * leader within it.
   */
  hearsQuorum(nowMs: number): boolean {
    checkMoment(nowMs);
    // A single voter has no deadlines, so the time of its last event may be long past.
    const heardMs = this.#leadership?.quorumHeardMs(nowMs) ?? this.#state.heardLeaderMs;
    return nowMs - heardMs < this.#state.options.electionTimeoutMsMax;
  }

  /**
   * The factor by which this node waits longer for the leader of a large cluster, because one of both runs late; 1 in a
   * small cluster. For other timeouts that depend on the leader's heartbeats.
   */
  get sharedTimeoutScale(): number {
    return this.#state.sharedTimeoutScale;
  }

  /** The time by which the last reply of a healthy learner may be older than usual, because timeouts are longer. */
  get learnerReplyDelayMs(): number {
    return this.#state.learnerReplyDelayMs;
  }

  /** The factor by which this node lengthens its election timeouts at present, because it or its leader runs late. */
  get timeoutScale(): number {
    return this.#state.timeoutScale.at(this.#state.nowMs);
  }

  /**
   * Tells the leader of a large cluster that it may soon run late, since its first delay could already cause an election.
   * `factor`: how much longer than unscaled its timeouts should be. The timeout scale rises to `timeoutScaleMax` at most.
   */
  expectLoad(nowMs: number, factor = Number.POSITIVE_INFINITY): void {
    const { isLarge, role, timeoutScale, options, baseScale } = this.#state;
    if (isLarge && role === 'leader')
      timeoutScale.raiseTo(Math.min(factor / baseScale, options.timeoutScaleMax), nowMs);
  }

  /** The leader's view of the other members; empty on other nodes. */
  progress(): ReadonlyMap<string, ProgressView> {
    return this.#leadership?.replication.progress ?? new Map();
  }

  /**
   * The followers that may not have answered within this time: all that this leader serves itself, and those of which no
   * relay has said so. A caller that looks for silent followers need not go through the others.
   */
  followersInDoubt(withinMs: number, nowMs: number): string[] {
    const leadership = this.#leadership;
    if (leadership === undefined) return [];
    return [...leadership.replication.direct.keys(), ...leadership.relays.inDoubt(nowMs - withinMs)];
  }

  /** Relays a heartbeat at once: the learners that this node serves hear of the leader when it does. */
  #heard(ageMs: number): void {
    this.#election.leaderHeard(ageMs);
    if (this.#relaying?.stands === false) this.#relaying = undefined;
    this.#relaying?.heard();
  }

  #relayAsked(from: string, assignment: RaftBody<'relay'>): void {
    if (assignment.term !== this.term || from !== this.leader || this.role !== 'follower') return;
    if (this.#relaying?.stands !== true) this.#relaying = new Relaying(this.#state);
    this.#relaying.serve(assignment);
  }

  #answered(from: string, term: number, take: (by: Answerable) => boolean): void {
    if (this.#relaying && !take(this.#relaying)) this.#rejectedCount += 1;
    const leadership = this.#leadership;
    if (!leadership?.replication.progress.has(from)) return;
    if (term > this.term) this.#follow(term, '');
    else if (term === this.term) {
      if (take(leadership.replication)) leadership.answersTaken();
      else this.#rejectedCount += 1;
    }
  }

  /**
   * Advances the node's clock. A leader that was suspended for too long steps down before it acts on outdated state.
   */
  #observe(nowMs: number): void {
    checkMoment(nowMs);
    this.#state.nowMs = Math.max(this.#state.nowMs, nowMs);
    if (this.#leadership?.hasLapsed()) this.#follow(this.term, '');
  }

  #settle(): void {
    if (this.#leadership?.isOver) this.#follow(this.term, '');
  }

  #follow(term: number, leader: string): void {
    const state = this.#state;
    if (this.#leadership) {
      state.heardLeaderMs = Math.max(state.heardLeaderMs, this.#leadership.quorumAckMs());
      state.asOfMs = Math.max(state.asOfMs, this.#leadership.asOfMs());
      const { reads } = this.#leadership;
      this.#readsReady.push(...reads.takeReady());
      this.#readsLost.push(...reads.ids);
      this.#leadership = undefined;
    }
    if (term > state.term || leader !== state.leader) this.#relaying = undefined;
    const wasFollower = state.role === 'follower';
    if (term > state.term) state.setHardState(term, '');
    state.role = 'follower';
    state.leader = leader;
    this.#election.following(wasFollower);
  }

  #lead(granters: ReadonlySet<string>, sinceMs: number, reason: string): void {
    this.#relaying = undefined;
    this.#state.role = 'leader';
    this.#state.leader = this.id;
    this.#election.leading();
    this.#leadership = new Leadership(this.#state, granters, sinceMs, reason);
  }

  /** Returns an installed snapshot; the next committed entries are those after it. */
  #takeInstalled(): Snapshot | undefined {
    const installed = this.#following.takeInstalled();
    if (installed !== undefined) this.#handedOutIndex = installed.index;
    return installed;
  }

  /** Returns the reads whose log index has been handed out. */
  #takeReads(): ReadyRead[] {
    if (this.#leadership?.reads.hasReady) this.#readsReady.push(...this.#leadership.reads.takeReady());
    if (this.#readsReady.length === 0) return [];
    const ready = this.#readsReady.filter(({ index }) => index <= this.#handedOutIndex);
    if (ready.length > 0) this.#readsReady = this.#readsReady.filter(({ index }) => index > this.#handedOutIndex);
    return ready;
  }
}

export type { Configuration } from './configuration.ts';
export { type Entry, type EntryName, entryKinds } from './entry.ts';
export type { ConfigurationRefusal, ProposalRefusal, Proposed } from './leadership.ts';
export type { Outgoing, RaftMessage } from './message.ts';
export type { RaftOptions } from './options.ts';
export type { Output } from './output.ts';
export type { HardState, Persist } from './persist.ts';
export type { ProgressView } from './progress.ts';
export type { ReadRefusal, ReadyRead } from './reads.ts';
export { type LogBase, type Snapshot, SnapshotBuilder, type SnapshotPlace } from './snapshot.ts';
export type { RaftInit, Role } from './state.ts';

import type { Entry } from './entry.ts';
import type { AppendReply, AppendRequest, SnapshotReply } from './message.ts';
import { type Flight, type FlightLimits, Progress } from './progress.ts';
import { SnapshotTransfer } from './snapshot.ts';
import type { State } from './state.ts';

/** The part of a leader or relay that handles replies from followers. */
export type Answerable = Pick<Replication, 'answered' | 'chunkAnswered'>;

/** Sends the log to other nodes, for a leader or a relay; created anew each time the node starts to lead or relay. */
export class Replication {
  readonly #state: State;
  readonly #progress = new Map<string, Progress>();
  /** The followers without a relay. */
  readonly #direct = new Map<string, Progress>();
  readonly #leader: string;
  readonly #asOfMs: () => number;
  /** Number of changes to the members, and to the times of the last replies that came without a relay. */
  acks = 0;
  #commitDueMs = Number.POSITIVE_INFINITY;
  /** Up to this index, followers are sent the commit index without delay. */
  #awaitedIndex = 0;
  /** Time of the last heartbeat that asked learners for a reply. */
  #learnersAskedMs = Number.NEGATIVE_INFINITY;

  /**
   * `asOfMs`: a time up to which this node knows everything that was committed. `leader`: set on a relay, which sends
   * only committed entries, in the name of this leader.
   */
  constructor(state: State, asOfMs: () => number, leader = '') {
    this.#state = state;
    this.#asOfMs = asOfMs;
    this.#leader = leader;
  }

  #lastIndex(): number {
    const { log, commitIndex } = this.#state;
    return this.#leader === '' ? log.lastIndex : commitIndex;
  }

  get progress(): ReadonlyMap<string, Progress> {
    return this.#progress;
  }

  get direct(): ReadonlyMap<string, Progress> {
    return this.#direct;
  }

  /** Leaves a follower to a relay, or takes it back if `relay` is undefined. */
  serveThrough(id: string, relay: string | undefined): void {
    const progress = this.#progress.get(id);
    if (progress === undefined || progress.relay === relay) return;
    if (relay === undefined) {
      progress.serveDirectly();
      // The relay's last report may be two heartbeats old. The learner probably has all committed entries.
      if (this.#lacks(progress)) progress.probeFrom(this.#state.commitIndex + 1);
      this.#direct.set(id, progress);
    } else {
      progress.relay = relay;
      this.#direct.delete(id);
    }
  }

  /** Number of the last request that was sent. */
  get round(): number {
    return this.#state.round;
  }

  /** The lowest index at which a snapshot in transfer ends: its follower needs the entries after it next. */
  get neededFrom(): number {
    let index = Number.POSITIVE_INFINITY;
    for (const { transfer } of this.#direct.values()) index = Math.min(index, transfer?.snapshot.index ?? index);
    return index;
  }

  /**
   * Follows the configuration: new members are probed from the end of the log, removed ones are forgotten. `lastAckMs`
   * of new members gives added voters time for their first reply.
   */
  matchMembers(lastAckMs: (member: string) => number): void {
    const { configuration, id } = this.#state;
    const members = new Set([...configuration.voters, ...configuration.learners]);
    members.delete(id);
    this.match(members, lastAckMs);
    for (const voter of configuration.voters) this.serveThrough(voter, undefined);
  }

  /** Replicates to these members and no others. */
  match(members: ReadonlySet<string>, lastAckMs: (member: string) => number): void {
    const { options } = this.#state;
    this.acks += 1;
    for (const known of this.#progress.keys()) {
      if (members.has(known)) continue;
      this.#progress.delete(known);
      this.#direct.delete(known);
    }
    // Heartbeats beyond this number are older than the maximum election timeout: a leader that runs on time has stepped
    // down before the reply.
    const heartbeatsInFlightMax = Math.ceil(options.electionTimeoutMsMax / options.heartbeatIntervalMs) + 1;
    const { messagesInFlightMax, bytesInFlightMax } = options;
    const limits: FlightLimits = { messagesInFlightMax, bytesInFlightMax, heartbeatsInFlightMax };
    for (const member of members) {
      if (this.#progress.has(member)) continue;
      const progress = new Progress(this.#lastIndex() + 1, lastAckMs(member), limits);
      this.#progress.set(member, progress);
      this.#direct.set(member, progress);
    }
  }

  /** Sends each follower the entries that it lacks, within the limits for messages in flight. */
  flush(): void {
    const { commitIndex, nowMs, options } = this.#state;
    const lastIndex = this.#lastIndex();
    // Entries carry the commit index as well, so it may wait for them. A relay has no timer and does not wait.
    const isDue = nowMs >= this.#commitDueMs || this.#leader !== '' || options.commitDelayMsMax === 0;
    let isCommitDelayed = false;
    for (const [to, progress] of this.#direct) {
      this.#noticeLack(progress);
      if (progress.transfer !== undefined) {
        this.#sendChunks(to, progress, progress.transfer);
        continue;
      }
      if (progress.state === 'probe') {
        if (!progress.maySend) continue;
        if (this.#lacks(progress)) this.#heartbeat(to, progress);
        else this.#send(to, progress, progress.nextIndex - 1, this.#entriesFor(progress));
        continue;
      }
      for (let sent = 0; sent < options.messagesInFlightMax; sent += 1) {
        if (progress.nextIndex > lastIndex || !progress.maySend || this.#roomBytes(progress) <= 0) break;
        const entries = this.#entriesFor(progress);
        // A full request does not wait, or a follower that is behind might never catch up.
        if (entries.at(-1)?.index === lastIndex && this.#batchesFor(to, progress)) break;
        this.#send(to, progress, progress.nextIndex - 1, entries);
      }
      if (progress.sentCommitIndex >= Math.min(commitIndex, this.#agreedIndex(progress))) continue;
      if (isDue || progress.sentCommitIndex < this.#awaitedIndex) this.#sendCommitIndex(to, progress);
      else isCommitDelayed = true;
    }
    if (!isCommitDelayed) this.#commitDueMs = Number.POSITIVE_INFINITY;
    else if (this.#commitDueMs === Number.POSITIVE_INFINITY) this.#commitDueMs = nowMs + options.commitDelayMsMax;
  }

  /**
   * Whether new entries are batched until a follower has answered. One request for each entry and follower would overload
   * the leader of a large cluster. Batching for voters delays commits, so it applies only while the leader is late.
   */
  #batchesFor(node: string, progress: Progress): boolean {
    const { isLarge, sharedTimeoutScale, configuration, nowMs, options } = this.#state;
    if (!isLarge || (sharedTimeoutScale === 1 && configuration.voters.includes(node))) return false;
    // An older request may be lost, which the next one shows.
    return progress.awaitsAnswerSince(nowMs - options.electionTimeoutMsMax);
  }

  /** The latest time at which followers are sent the new commit index; Infinity when they have it. */
  get commitDueMs(): number {
    return this.#commitDueMs;
  }

  /** Sends the current commit index without delay, because callers on other nodes wait for it. */
  hurryCommitIndex(): void {
    this.#awaitedIndex = this.#state.commitIndex;
  }

  /** Makes the commit index due now, since no more entries will follow to carry it. */
  sendCommitNow(): void {
    this.#commitDueMs = this.#state.nowMs;
  }

  /**
   * Sends a heartbeat to all followers, also to those that do not answer: an unanswered probe is repeated without its
   * entries.
   */
  heartbeat(): void {
    const { nowMs, options, learnerReplyDelayMs: delayMs } = this.#state;
    const asksAll = delayMs === 0 || nowMs - this.#learnersAskedMs >= delayMs + options.heartbeatIntervalMs / 2;
    if (asksAll) this.#learnersAskedMs = nowMs;
    for (const [to, progress] of this.#direct) {
      this.#noticeLack(progress);
      if (!asksAll && this.#isQuietLearner(to, progress)) this.#sendCommitIndex(to, progress);
      else if (!this.#probes(progress) || !progress.maySend) this.#heartbeat(to, progress);
      // Chunks are only repeated for a follower that answers meanwhile: others would not receive them either.
      const stuckMs = Math.min(nowMs - 2 * options.heartbeatIntervalMs, progress.lastAckMs);
      if (progress.transfer?.isStuckSince(stuckMs)) progress.transfer.rewind();
    }
    this.flush();
  }

  /** Whether a node has no vote, and has answered all requests. Only a reply would show that one of them was lost. */
  #isQuietLearner(node: string, progress: Progress): boolean {
    return progress.hasAnsweredAll && !this.#state.configuration.voters.includes(node);
  }

  /** Asks the other voters to confirm the leader, for a read. */
  askForRead(): void {
    for (const voter of this.#state.otherVoters) {
      const progress = this.#progress.get(voter);
      if (progress?.maySendForRead) this.#heartbeat(voter, progress);
    }
  }

  /** Handles a reply of this term. Returns false when the reply is invalid. */
  answered(from: string, reply: AppendReply): boolean {
    const progress = this.#progress.get(from);
    if (progress === undefined) return true;
    if (reply.matchIndex > this.#lastIndex()) return false;
    const answer = progress.answered(reply.round);
    if (answer !== undefined) this.#confirmed(progress, answer.flight.bytes);
    // A change of state drops the requests in flight. Their replies extend no lease, but still count for ReadIndex.
    else if (reply.round <= this.round) progress.acked(reply.round, Number.NEGATIVE_INFINITY);
    this.acks += 1;
    progress.reportedMs = reply.sentMs ?? 0;
    if (answer !== undefined && reply.leaseMs !== undefined) {
      // The follower got the request no earlier than it was sent, and its clock may run faster than this one.
      progress.leaseUntilMs = answer.flight.sentMs + reply.leaseMs * (1 - this.#state.options.clockDriftMax);
    }
    if (reply.success) {
      progress.matched(reply.matchIndex);
      if (progress.transfer !== undefined) {
        // The follower got the entries that the snapshot covers in another way.
        if (progress.matchIndex >= progress.transfer.snapshot.index) progress.replicate();
        return true;
      }
      if (answer === undefined) return true;
      if (progress.state === 'probe') progress.replicate();
      // Replies come in order: an earlier request that is neither answered nor covered by this reply was lost.
      else if (answer.earlier.some((flight) => flight.lastIndex > progress.matchIndex)) {
        progress.probeFrom(progress.matchIndex + 1);
      }
    } else if (answer !== undefined && !progress.transfer) {
      const { flight } = answer;
      if (flight.isVerified) progress.forget(this.#nextAfterConflict(reply, flight));
      // The follower dropped the entries of this request. This holds even if an earlier request, which this one
      // overtook, has closed the gap before them since.
      else if (flight.lastIndex > progress.matchIndex) progress.probeFrom(this.#nextAfterConflict(reply, flight));
    }
    return true;
  }

  /** Handles a reply of this term to a snapshot chunk. Returns false when the reply is invalid. */
  chunkAnswered(from: string, reply: SnapshotReply): boolean {
    const progress = this.#progress.get(from);
    if (progress === undefined) return true;
    if (reply.index > this.#lastIndex()) return false;
    if (reply.installed) {
      progress.matched(reply.index);
      if (progress.transfer && progress.transfer.snapshot.index <= reply.index) progress.replicate();
      return true;
    }
    if (progress.transfer?.snapshot.index !== reply.index) return true;
    const sentMs = progress.transfer.answered(reply.round, reply.offset);
    if (sentMs !== undefined) {
      progress.acked(reply.round, sentMs);
      this.#confirmed(progress, this.#state.options.snapshotChunkBytes);
    }
    this.acks += 1;
    return true;
  }

  /** Repeats the probe to a peer whose connection opened, since the last one may have been dropped for lack of it. */
  connected(peer: string): void {
    const progress = this.#direct.get(peer);
    if (progress?.state === 'probe') progress.probeFrom(progress.nextIndex);
  }

  /** Treats all messages in flight to a peer as lost, since its connection closed. */
  lost(peer: string): void {
    const progress = this.#progress.get(peer);
    if (progress === undefined) return;
    progress.lostMs = this.#state.nowMs;
    // The peer may have restarted before it answers again, with a new clock.
    progress.reportedMs = 0;
    if (progress.transfer !== undefined) progress.transfer.rewind();
    // A probe is repeated as it was: the match index is still 0 in a new term, however much of the log the peer has.
    else progress.probeFrom(progress.state === 'probe' ? progress.nextIndex : progress.matchIndex + 1);
  }

  /**
   * Starts a snapshot transfer when the log no longer holds the entries that a follower needs next. A follower that
   * does not answer only gets heartbeats: a transfer would keep the snapshot, and the log after it, for as long as the
   * follower is down.
   */
  #noticeLack(progress: Progress): void {
    const { log, snapshot, options } = this.#state;
    if (progress.transfer !== undefined) {
      if (!this.#answers(progress)) progress.probeFrom(progress.matchIndex + 1);
      return;
    }
    if (!this.#lacks(progress)) return;
    if (snapshot === undefined) throw new Error(`the log begins behind ${log.base.index} without a snapshot`);
    if (this.#answers(progress)) {
      progress.bring(new SnapshotTransfer(snapshot, options.snapshotChunkBytes, options.snapshotChunksInFlightMax));
    } else if (progress.state !== 'probe') progress.probeFrom(progress.nextIndex);
  }

  #lacks({ nextIndex }: Progress): boolean {
    return nextIndex <= this.#state.log.base.index;
  }

  #answers(progress: Progress): boolean {
    const { nowMs, options } = this.#state;
    return progress.answeredWithin(options.electionTimeoutMsMax, nowMs);
  }

  #confirmed({ throughput }: Progress, bytes: number): void {
    throughput.confirmed(bytes, this.#state.nowMs, this.#queueMsMax);
  }

  /**
   * Time for which a heartbeat may wait behind entries and chunks. On a slow line, a window of fixed size would delay it
   * until the leader is replaced.
   */
  get #queueMsMax(): number {
    return this.#state.options.electionTimeoutMsMin / 3;
  }

  /** Free bytes in the follower's send window. An entry or a chunk may be larger than these. */
  #roomBytes({ throughput, bytesInFlight }: Progress): number {
    const { nowMs, options } = this.#state;
    return options.bytesInFlightMin + throughput.bytesAt(nowMs, this.#queueMsMax) - bytesInFlight;
  }

  #sendChunks(to: string, progress: Progress, transfer: SnapshotTransfer): void {
    const { term, nowMs } = this.#state;
    const { index, term: snapshotTerm, data: whole } = transfer.snapshot;
    const { configuration, checksum } = transfer;
    for (let chunk = transfer.next(); chunk !== undefined; chunk = transfer.next()) {
      if (this.#roomBytes(progress) <= 0) return;
      this.#state.round += 1;
      const { round } = this.#state;
      transfer.sent(round, nowMs, chunk.data.byteLength);
      const place = { term, index, snapshotTerm, configuration, length: whole.byteLength, checksum, round };
      this.#state.sendEarly(to, { type: 'snapshotChunk', body: { ...place, ...chunk, ...this.#authority() } });
    }
  }

  #entriesFor(progress: Progress): Entry[] {
    const { log, options } = this.#state;
    const count = Math.min(options.entriesPerMessageMax, Math.max(0, this.#lastIndex() - progress.nextIndex + 1));
    if (count === 0) return [];
    return log.slice(progress.nextIndex, count, Math.min(options.messageBytesMax, this.#roomBytes(progress)));
  }

  /** Whether the leader searches for the match at an index that its log still has. */
  #probes(progress: Progress): boolean {
    return progress.state === 'probe' && !this.#lacks(progress);
  }

  /** Any successful reply ends a probe, so a heartbeat has to ask about the same index. */
  #heartbeat(to: string, progress: Progress): void {
    this.#send(to, progress, this.#probes(progress) ? progress.nextIndex - 1 : this.#agreedIndex(progress), []);
  }

  /** Sends the commit index without asking for a reply: if the message is lost, the next heartbeat repeats it. */
  #sendCommitIndex(to: string, progress: Progress): void {
    this.#send(to, progress, this.#agreedIndex(progress), [], 0);
  }

  /**
   * Last index at which both logs are known to match; 0 when this log begins after it, which makes the request a plain
   * heartbeat.
   */
  #agreedIndex({ matchIndex }: Progress): number {
    return matchIndex < this.#state.log.base.index ? 0 : matchIndex;
  }

  #send(to: string, progress: Progress, previousIndex: number, entries: Entry[], round = ++this.#state.round): void {
    const { log, term, nowMs } = this.#state;
    const previousTerm = previousIndex === 0 ? 0 : log.termAt(previousIndex);
    if (previousTerm === undefined) throw new Error(`no entry ${previousIndex} to send behind`);
    const lastIndex = previousIndex + entries.length;
    if (round > 0) {
      const bytes = entries.reduce((sum, { data }) => sum + data.byteLength, 0);
      const isVerified = previousIndex > 0 && previousIndex <= progress.matchIndex;
      progress.sent({ round, sentMs: nowMs, previousIndex, lastIndex, bytes, isVerified });
    }
    progress.sentCommitIndex = Math.max(progress.sentCommitIndex, Math.min(this.#state.commitIndex, lastIndex));
    const answersMs = this.#answersMs(progress);
    const { leader, ageMs, commitIndex } = this.#authority();
    const body: AppendRequest = {
      term,
      previousIndex,
      previousTerm,
      entries,
      round,
      leader,
      ageMs,
      commitIndex,
      answersMs,
    };
    const timeoutScalePercent = Math.floor(100 * this.#state.sharedTimeoutScale);
    if (timeoutScalePercent > 100) body.timeoutScalePercent = timeoutScalePercent;
    this.#state.sendEarly(to, { type: 'appendRequest', body });
  }

  /** The leader in whose name messages are sent, the age of its last heartbeat, and its commit index. */
  #authority(): { leader: string; ageMs: number; commitIndex: number } {
    const { nowMs, heardLeaderMs, commitIndex, leaderCommitIndex } = this.#state;
    if (this.#leader === '') return { leader: '', ageMs: 0, commitIndex };
    const ageMs = Math.ceil(nowMs - heardLeaderMs);
    return { leader: this.#leader, ageMs, commitIndex: Math.max(commitIndex, leaderCommitIndex) };
  }

  /**
   * The time for `AppendRequest.answersMs`, by the receiver's clock: the time in its last reply, minus the age of this
   * node's knowledge.
   */
  #answersMs({ reportedMs }: Progress): number {
    const ageMs = Math.max(0, Math.ceil(this.#state.nowMs - this.#asOfMs()));
    return reportedMs > ageMs ? reportedMs - ageMs : 0;
  }

  /**
   * The next index to probe. Skips all entries of a conflicting term that this log does not have (paper, 5.3), and
   * always goes back by at least one.
   */
  #nextAfterConflict(reply: AppendReply, flight: Flight): number {
    const { log } = this.#state;
    const lastOfTerm = log.lastIndexUpToTerm(reply.conflictTerm);
    const sharesTerm = reply.conflictTerm > 0 && log.termAt(lastOfTerm) === reply.conflictTerm;
    const hint = sharesTerm ? lastOfTerm + 1 : reply.conflictIndex;
    return Math.min(hint, flight.previousIndex);
  }
}

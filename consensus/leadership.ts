import { isWithinLimits } from './backlog.ts';
import { type Configuration, encodeConfiguration, isUsable, votersChanged } from './configuration.ts';
import { entryKinds } from './entry.ts';
import { copyOf, stamped } from './input.ts';
import { majorityOf, reachedByMajority } from './quorum.ts';
import { type ReadRefusal, Reads } from './reads.ts';
import { Relays } from './relays.ts';
import { Replication } from './replication.ts';
import type { State } from './state.ts';

export type Proposed<Reason> = { ok: true; index: number; term: number } | { ok: false; reason: Reason };
/**
 * Reasons for refusing a proposal; nothing was changed. `transferring`: another node is about to lead, retry in a
 * moment.
 */
export type ProposalRefusal = 'notLeader' | 'backlogFull' | 'tooLarge' | 'transferring';
/**
 * Reasons for refusing a new configuration; nothing was changed. `pending`: an earlier change is not committed, or
 * leadership is being transferred. `notReady`: no entry of this term is committed. `tooFar`: more than one voter
 * differs, or no cluster could run with the configuration.
 */
export type ConfigurationRefusal = 'notLeader' | 'pending' | 'notReady' | 'tooFar';

interface Transfer {
  to: string;
  deadlineMs: number;
  isSent: boolean;
  reason: string;
}

/** The part of a node that leads, created anew for each term in which the node is the leader. */
export class Leadership {
  readonly replication: Replication;
  readonly reads: Reads;
  readonly relays: Relays;
  readonly #state: State;
  readonly #firstIndex: number;
  /** The time from the vote requests to the majority of votes: a measured round trip to a majority, with its disks. */
  readonly #electionMs: number;
  /** Last index of the leader's own log that is on its disk. */
  #durableIndex: number;
  #heartbeatAtMs: number;
  /** When the last request was sent whose round trip was measured. */
  #measuredMs: number;
  #backlogBytes = 0;
  /** The last result of `quorumAckMs`, which runs several times for each event, and what it was made of. */
  #quorumAck: { acks: number; voters: readonly string[]; atMs: number } = { acks: -1, voters: [], atMs: 0 };
  /** Buffer for each voter's last acknowledgement, reused because every reply needs it. */
  #acksMs = new Float64Array(0);
  #transfer: Transfer | undefined;
  #over = false;
  /** A node was asked to campaign and may do so at any time: the leader has no lease from then on. */
  #hasTransferred = false;

  /**
   * `granters` voted for this leader and were asked at `sinceMs`: their votes count as the first acknowledgements.
   * `reason`: why there was an election, for the first entry.
   */
  constructor(state: State, granters: ReadonlySet<string>, sinceMs: number, reason: string) {
    this.#state = state;
    this.replication = new Replication(state, () => this.asOfMs());
    this.reads = new Reads(state, this.replication);
    this.relays = new Relays(state, this.replication);
    // The node's own vote is on disk, and so is the log that it had when it voted, which was written before.
    this.#durableIndex = state.log.lastIndex;
    this.#heartbeatAtMs = state.nowMs + state.options.heartbeatIntervalMs;
    this.#measuredMs = sinceMs;
    this.#electionMs = state.nowMs - sinceMs;
    this.#firstIndex = state.log.lastIndex + 1;
    for (let index = state.commitIndex + 1; index < this.#firstIndex; index += 1) {
      this.#backlogBytes += state.log.entry(index)?.data.byteLength ?? 0;
    }
    this.replication.matchMembers((member) => (granters.has(member) ? sinceMs : Number.NEGATIVE_INFINITY));
    this.#append(entryKinds.noop, new TextEncoder().encode(state.id), reason);
  }

  /** Whether the leader must step down: it committed its own removal, or abdicated. */
  get isOver(): boolean {
    return this.#over;
  }

  /**
   * Whether an entry of this term is committed: only then does the leader know which entries are committed (paper, 8).
   */
  get isReady(): boolean {
    return this.#state.commitIndex >= this.#firstIndex;
  }

  deadlineMs(): number {
    const transferMs = this.#transfer?.deadlineMs ?? Number.POSITIVE_INFINITY;
    const heartbeatMs = this.replication.progress.size > 0 ? this.#heartbeatAtMs : Number.POSITIVE_INFINITY;
    return Math.min(heartbeatMs, transferMs, this.replication.commitDueMs, this.#lapsesAtMs());
  }

  /**
   * Time since when a majority has acknowledged the leader: it answered requests sent at or after this time. The leader
   * counts itself with `nowMs`.
   */
  quorumAckMs(nowMs = this.#state.nowMs): number {
    const { voters } = this.#state;
    const { acks } = this.replication;
    if (this.#quorumAck.acks !== acks || this.#quorumAck.voters !== voters) {
      this.#quorumAck = { acks, voters, atMs: this.#majorityAckMs(voters) };
    }
    return Math.min(nowMs, this.#quorumAck.atMs);
  }

  /**
   * The time from which check-quorum counts. `quorumAckMs` is a time of sending, so it is one round trip old even when
   * a majority has just answered. Without `#electionMs`, a leader that could be elected over slow links would step down
   * before their next answers arrive.
   */
  quorumHeardMs(nowMs = this.#state.nowMs): number {
    return this.quorumAckMs(nowMs) + this.#electionMs;
  }

  #majorityAckMs(voters: readonly string[]): number {
    if (this.#acksMs.length !== voters.length) this.#acksMs = new Float64Array(voters.length);
    for (let at = 0; at < voters.length; at += 1) this.#acksMs[at] = this.#ackMsOf(voters[at] as string);
    return reachedByMajority(this.#acksMs);
  }

  /** Time of a voter's last acknowledgement. The leader acknowledges itself at any time. */
  #ackMsOf(voter: string): number {
    if (voter === this.#state.id) return Number.POSITIVE_INFINITY;
    return this.replication.progress.get(voter)?.lastAckMs ?? Number.NEGATIVE_INFINITY;
  }

  /** A time up to which this leader knows everything that was committed. */
  asOfMs(nowMs = this.#state.nowMs): number {
    return this.isReady ? this.quorumAckMs(nowMs) : this.#state.asOfMs;
  }

  /** Whether no majority has answered for an election timeout: others may have elected another leader (thesis, 6.2). */
  hasLapsed(): boolean {
    return this.#state.nowMs >= this.#lapsesAtMs();
  }

  tick(): void {
    const { nowMs, options } = this.#state;
    if (this.#transfer && nowMs >= this.#transfer.deadlineMs) this.#transfer = undefined;
    if (nowMs < this.#heartbeatAtMs) return;
    this.#heartbeatAtMs = nowMs + options.heartbeatIntervalMs;
    if (this.#transfer) this.#transfer.isSent = false;
    this.relays.assign();
    this.replication.heartbeat();
  }

  propose(data: Uint8Array, reason?: string): Proposed<ProposalRefusal> {
    const { log, commitIndex, configurations, options } = this.#state;
    if (data.byteLength > options.entryBytesMax) return { ok: false, reason: 'tooLarge' };
    if (this.#transfer) return { ok: false, reason: 'transferring' };
    const backlog = { entries: log.lastIndex - commitIndex + 1, bytes: this.#backlogBytes + data.byteLength };
    if (!isWithinLimits(backlog, options, configurations.index > commitIndex)) {
      return { ok: false, reason: 'backlogFull' };
    }
    return this.#append(entryKinds.command, copyOf(data), reason);
  }

  /**
   * Appends a new configuration. Only one voter may change at a time, so that the majorities before and after overlap
   * (thesis, 4.1), and only after the leader has committed an entry of its term. Otherwise the changes of two leaders
   * to the same configuration could be in force at once (Ongaro, "bug in single-server membership changes", raft-dev,
   * 10 July 2015).
   */
  changeConfiguration(next: Configuration): Proposed<ConfigurationRefusal> {
    const { configurations, commitIndex, nowMs } = this.#state;
    if (!this.isReady) return { ok: false, reason: 'notReady' };
    if (configurations.index > commitIndex || this.#transfer) return { ok: false, reason: 'pending' };
    if (!isUsable(next) || votersChanged(configurations.current, next) > 1) return { ok: false, reason: 'tooFar' };
    const proposed = this.#append(entryKinds.configuration, encodeConfiguration(next));
    this.replication.matchMembers(() => nowMs);
    this.#advanceCommit();
    return proposed;
  }

  /**
   * Registers a read, or returns why it is refused. A round of heartbeats confirms the read; with a lease it is ready
   * at once.
   */
  read(id: number): ReadRefusal | undefined {
    if (!this.isReady) return 'notReady';
    if (this.reads.count >= this.#state.options.readsWaitingMax) return 'tooMany';
    this.reads.add(id, this.#hasLease());
    return undefined;
  }

  /**
   * Whether the leader has a lease: a majority has promised to elect no other leader yet (thesis, 6.4.1). Other
   * acknowledgements do not count, since a voter without `leaseReads` does not wait. The lease ends once this leader has
   * asked another voter to campaign, since that election does not wait either.
   */
  #hasLease(): boolean {
    const { id, nowMs, options, voters } = this.#state;
    if (!options.leaseReads || this.#hasTransferred) return false;
    const { progress } = this.replication;
    const granters = voters.filter((voter) => voter === id || nowMs < (progress.get(voter)?.leaseUntilMs ?? nowMs));
    return granters.length >= majorityOf(voters.length);
  }

  transferTo(to: string, reason: string): boolean {
    const { id, configuration, nowMs, options, sharedTimeoutScale } = this.#state;
    if (to === id || !configuration.voters.includes(to) || !this.#answers(to)) return false;
    if (this.#transfer) return this.#transfer.to === to;
    this.#transfer = {
      to,
      deadlineMs: nowMs + options.electionTimeoutMsMin * sharedTimeoutScale,
      isSent: false,
      reason,
    };
    return true;
  }

  peerLost(peer: string): void {
    this.relays.lost(peer);
    this.replication.lost(peer);
  }

  durable(index: number, term: number): void {
    if (index <= this.#durableIndex || this.#state.log.termAt(index) !== term) return;
    this.#durableIndex = index;
    this.#advanceCommit();
  }

  /** To be called after handling replies of followers. */
  answersTaken(): void {
    if (this.#state.isLarge) this.#measureRoundTrip();
    this.#advanceCommit();
  }

  /**
   * Measures the round trip to the quickest voter, since a queue at the leader delays the answers of all. The round
   * trip to a majority may be that of one slow disk, and a leader that depends on this disk has to step down.
   */
  #measureRoundTrip(): void {
    const { nowMs, timeoutScale, otherVoters } = this.#state;
    const askedMs = Math.max(...otherVoters.map((voter) => this.#ackMsOf(voter)));
    if (askedMs <= this.#measuredMs) return;
    this.#measuredMs = askedMs;
    timeoutScale.answeredAfter(nowMs - askedMs, nowMs);
  }

  /** Puts the messages that are due into the outbox. */
  flush(): void {
    this.reads.flush();
    this.replication.flush();
    const { log, term } = this.#state;
    const transfer = this.#transfer;
    if (transfer === undefined || transfer.isSent) return;
    // Only a target with the complete log can win at once.
    if (this.replication.progress.get(transfer.to)?.matchIndex !== log.lastIndex) return;
    transfer.isSent = true;
    this.#hasTransferred = true;
    this.#state.sendEarly(transfer.to, { type: 'transferLeadership', body: { term, reason: transfer.reason } });
  }

  #append(kind: number, data: Uint8Array, reason?: string): { ok: true; index: number; term: number } {
    const { log, term, wallMs } = this.#state;
    const index = log.lastIndex + 1;
    const entry = { index, term, kind, data, ...(reason !== undefined && { reason }) };
    this.#state.append([kind === entryKinds.command ? entry : stamped(entry, wallMs?.())]);
    this.#backlogBytes += data.byteLength;
    return { ok: true, index, term };
  }

  /**
   * Advances the commit index. Only an entry of the current term is committed by counting replicas, and earlier ones
   * along with it: an older entry on a majority of disks can still be replaced (paper, 5.4.2 and figure 8).
   */
  #advanceCommit(): void {
    const { voters, id, log, term, commitIndex } = this.#state;
    if (commitIndex === log.lastIndex) return;
    const matches = voters.map((voter) =>
      voter === id ? this.#durableIndex : (this.replication.progress.get(voter)?.matchIndex ?? 0),
    );
    const index = reachedByMajority(matches);
    if (index <= commitIndex || log.termAt(index) !== term) return;
    for (let at = commitIndex + 1; at <= index; at += 1) this.#backlogBytes -= log.entry(at)?.data.byteLength ?? 0;
    this.#state.commitTo(index);
    if (!this.#state.isVoter && this.#state.configurations.index <= index) {
      this.#resign('the leader no longer votes');
    }
  }

  /** Steps down because of a stalled disk, in favor of the voter with the most complete log. */
  abdicate(): void {
    const stalledMs = Math.round(this.#state.nowMs - this.#state.writes.pendingSinceMs);
    this.#resign(`the leader's disk did not finish a write within ${stalledMs} ms`);
  }

  /**
   * Steps down: sends the commit index to the followers and asks the voter with the most complete log to campaign at
   * once. Voters that answered recently come first.
   */
  #resign(reason: string): void {
    this.#over = true;
    this.replication.sendCommitNow();
    this.replication.flush();
    const { configuration, term } = this.#state;
    const matchOf = (voter: string): number => this.replication.progress.get(voter)?.matchIndex ?? 0;
    const others = configuration.voters.filter((voter) => voter !== this.#state.id);
    const [successor] = others.toSorted(
      (a, b) => Number(this.#answers(b)) - Number(this.#answers(a)) || matchOf(b) - matchOf(a),
    );
    if (successor !== undefined) {
      this.#state.sendEarly(successor, { type: 'transferLeadership', body: { term, reason } });
    }
  }

  /** Whether a voter answered recently enough to take over. */
  #answers(voter: string): boolean {
    const { nowMs, options, sharedTimeoutScale } = this.#state;
    const withinMs = options.electionTimeoutMsMin * sharedTimeoutScale;
    return this.replication.progress.get(voter)?.answeredWithin(withinMs, nowMs) ?? false;
  }

  #lapsesAtMs(): number {
    const { configuration, id, electionTimeoutMsMax } = this.#state;
    const alone = configuration.voters.length === 1 && configuration.voters[0] === id;
    return alone ? Number.POSITIVE_INFINITY : this.quorumHeardMs() + electionTimeoutMsMax;
  }
}

import { type Configuration, ConfigurationHistory, isLearner } from './configuration.ts';
import type { Entry, EntryName } from './entry.ts';
import { checkMoment, copyOf, copyOfEntry } from './input.ts';
import { Log } from './log.ts';
import type { Outgoing, RaftMessage } from './message.ts';
import { completeOptions, type RaftOptions, scaledOptions } from './options.ts';
import type { HardState, Persist } from './persist.ts';
import { checksumOf, type LogBase, noBase, type Snapshot } from './snapshot.ts';
import { TimeoutScale } from './timeout-scale.ts';
import { Writes } from './writes.ts';

/** Bounds the staleness of a learner's log, which it measures by its replies; behind a relay this delay counts twice. */
const unansweredHeartbeatsMax = 2;

export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';

/** The stored state and settings from which a node starts. An invalid stored state makes the constructor throw. */
export interface RaftInit {
  id: string;
  hardState: HardState;
  /** The stored log: consecutive entries that begin after `base`. */
  entries: readonly Entry[];
  /**
   * The index and term after which the stored log begins, at or before the snapshot's index. Missing: the log is
   * complete.
   */
  base?: LogBase | undefined;
  /** The stored snapshot; the state machine has already been restored from it. */
  snapshot?: Snapshot | undefined;
  /** The last stored commit index, with its term; may be missing or far behind. */
  committed?: EntryName | undefined;
  options?: Partial<RaftOptions>;
  /** Random numbers in [0, 1); may be seeded. */
  random: () => number;
  /** Wall clock during the current call, ms since 1970: the timestamp of no-ops and configurations. */
  wallMs?: (() => number) | undefined;
  /** Time of a monotonic clock, ms. */
  nowMs: number;
}

/** Cached lists of a configuration's voters. Every event reads them, and V8 is slow with the frozen originals. */
interface Voters {
  configuration: Configuration;
  all: readonly string[];
  others: readonly string[];
  includesSelf: boolean;
}

function votersOf(configuration: Configuration, self: string): Voters {
  const all = [...configuration.voters];
  return { configuration, all, others: all.filter((voter) => voter !== self), includesSelf: all.includes(self) };
}

/** The state of a node that all roles share. */
export class State {
  readonly id: string;
  readonly options: RaftOptions;
  /** The options at the start, before `scaleTimeouts`. */
  readonly givenOptions: Readonly<RaftOptions>;
  baseScale = 1;
  readonly random: () => number;
  readonly wallMs: (() => number) | undefined;
  readonly log: Log;
  readonly configurations = new ConfigurationHistory();
  readonly timeoutScale: TimeoutScale;
  role: Role = 'follower';
  leader = '';
  commitIndex = 0;
  nowMs: number;
  readonly #startedMs: number;
  /** Time of the leader's last heartbeat; on a former leader, the time at which a majority had last answered it. */
  heardLeaderMs = Number.NEGATIVE_INFINITY;
  /** When the last lease that this node has granted ends, including those from before its start. */
  grantedUntilMs: number;
  /** The highest commit index that any leader reported. */
  leaderCommitIndex = 0;
  /** A time up to which this node has everything that was committed. */
  asOfMs = Number.NEGATIVE_INFINITY;
  /** A leader's commit index at a known time, while this node does not have all entries up to it yet. */
  #goal: { index: number; atMs: number } | undefined;
  /** The node's priority as a leader: from 0 (only if no other voter can lead) to 1. */
  priority = 1;
  /**
   * Number of the last request that was sent. All roles share it, so that no reply is matched to a request of another
   * role.
   */
  round = 0;
  readonly writes = new Writes();
  /** Whether this learner has refused a candidate that may be unable to win without it, and has heard no leader since. */
  blocksCandidate = false;
  /** An entry that is committed according to a voter, and not in this log. */
  #committedElsewhere: EntryName = noBase;
  /** The latest snapshot, created here or installed. */
  snapshot: Snapshot | undefined;
  #snapshotChanged = false;
  #hardState: HardState;
  #hardStateChanged = false;
  /** The commit index on disk, and the time of the last batch for the disk. */
  #keptCommitIndex: number;
  #savedMs: number;
  /** Up to this index, the commit index is written without waiting for other changes. */
  urgentCommitIndex = 0;
  #lastVoters: Voters | undefined;
  /** Undefined while empty: most outputs have no message or one, and V8 allocates 17 slots at the first `push`. */
  #early: Outgoing[] | undefined;
  #late: Outgoing[] | undefined;

  constructor(init: RaftInit) {
    const { term, vote, leaseMs } = init.hardState;
    if (typeof init.id !== 'string' || init.id === '') throw new Error('A node needs an id.');
    checkMoment(init.nowMs);
    if (!Number.isSafeInteger(term) || term < 0 || typeof vote !== 'string') {
      throw new Error(`The stored term ${term} cannot be used. Nothing was changed. Let this node join anew.`);
    }
    if (leaseMs !== undefined && !(Number.isSafeInteger(leaseMs) && leaseMs > 0)) {
      throw new Error(
        `The stored lease of ${leaseMs} ms cannot be used. Nothing was changed. Let this node join anew.`,
      );
    }
    this.id = init.id;
    this.options = completeOptions(init.options);
    this.givenOptions = { ...this.options };
    this.random = () => drawn(init.random());
    this.wallMs = init.wallMs;
    this.timeoutScale = new TimeoutScale(this.options, () => this.isLarge);
    this.nowMs = init.nowMs;
    this.#startedMs = init.nowMs;
    this.#hardState = leaseMs === undefined ? { term, vote } : { term, vote, leaseMs };
    this.grantedUntilMs = init.nowMs + (leaseMs ?? Number.NEGATIVE_INFINITY);
    this.log = new Log(init.entries.map(copyOfEntry), term, init.base ?? noBase);
    const { snapshotBytesMax } = this.options;
    const snapshotBytes = init.snapshot?.data.byteLength ?? 0;
    if (snapshotBytes > snapshotBytesMax) {
      throw new Error(
        `The stored snapshot has ${snapshotBytes} bytes, and other nodes take ${snapshotBytesMax}. Raise snapshotBytesMax everywhere.`,
      );
    }
    this.snapshot = init.snapshot && { ...init.snapshot, data: copyOf(init.snapshot.data) };
    // Computed now, because it would delay the heartbeats of a leader that begins to send a large snapshot.
    if (this.snapshot !== undefined) checksumOf(this.snapshot);
    if (this.snapshot === undefined && this.log.base.index > 0) {
      throw new Error(
        `The stored log begins behind ${this.log.base.index} without a snapshot. Let this node join anew.`,
      );
    }
    if (this.snapshot === undefined) this.configurations.appended(init.entries);
    else this.#beginBehind(this.snapshot);
    // The stored commit index only counts if the log holds the same entry: then all entries before it are committed
    // too, whatever happened to the disk.
    const { index, term: committedTerm } = init.committed ?? noBase;
    if (committedTerm !== undefined && this.log.termAt(index) === committedTerm) this.commitTo(index);
    this.#keptCommitIndex = this.commitIndex;
    this.#savedMs = init.nowMs;
  }

  #beginBehind({ index, term, configuration }: Snapshot): void {
    if (this.log.termAt(index) !== term) {
      throw new Error(`The stored log does not hold ${index}, which its snapshot ends with. Let this node join anew.`);
    }
    this.commitIndex = index;
    this.configurations.restart(index, configuration, this.#behind(index));
  }

  #behind(index: number): Entry[] {
    return this.log.slice(index + 1, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY);
  }

  get term(): number {
    return this.#hardState.term;
  }

  get vote(): string {
    return this.#hardState.vote;
  }

  scaleTimeouts(factor: number): void {
    this.baseScale = factor;
    for (const name of scaledOptions) this.options[name] = this.givenOptions[name] * factor;
  }

  /** The present election timeouts, with this node's timeout scale. */
  get electionTimeoutMsMin(): number {
    return this.options.electionTimeoutMsMin * this.timeoutScale.at(this.nowMs);
  }

  get electionTimeoutMsMax(): number {
    return this.options.electionTimeoutMsMax * this.timeoutScale.at(this.nowMs);
  }

  /** Whether the cluster has so many members that its leader has far more to do than the others. */
  get isLarge(): boolean {
    const { voters, learners } = this.configuration;
    return voters.length + learners.length > this.options.largeClusterAbove;
  }

  /** The timeout scale that the members of a large cluster have with their leader; 1 in a small cluster. */
  get sharedTimeoutScale(): number {
    return this.isLarge ? this.timeoutScale.at(this.nowMs) : 1;
  }

  /**
   * Time between heartbeats in which learners are not asked to reply; 0 unless the timeouts are at least doubled. Their
   * replies count for no quorum, and are a third of the messages of an idle node.
   */
  get learnerReplyDelayMs(): number {
    const slack = this.isLarge ? Math.floor(this.sharedTimeoutScale * this.baseScale) : 1;
    return Math.min(unansweredHeartbeatsMax, slack - 1) * this.options.heartbeatIntervalMs;
  }

  get configuration(): Configuration {
    return this.configurations.current;
  }

  get isVoter(): boolean {
    return this.#voters().includesSelf;
  }

  /**
   * Whether the node may campaign. This includes a node whose own log removes it as a voter: until the removal is
   * committed, it may be the only node with a log that a majority accepts (thesis, 4.2.2). The same holds for
   * a learner that blocks a candidate. A node whose log is known to lack committed entries cannot win.
   */
  get mayStand(): boolean {
    const { index, term } = this.#committedElsewhere;
    if (!this.log.isAtLeast(index, term)) return false;
    return this.isVoter || this.blocksCandidate || this.configurations.mayCount(this.id, this.commitIndex);
  }

  /**
   * Records a voter's report that an entry is committed. If this log holds the same entry, all entries up to it are
   * committed.
   */
  committedAt(entry: EntryName): void {
    if (this.log.termAt(entry.index) === entry.term) this.commitTo(entry.index);
    else this.#committedElsewhere = entry;
  }

  #isMember(): boolean {
    return this.isVoter || isLearner(this.configuration, this.id);
  }

  get voters(): readonly string[] {
    return this.#voters().all;
  }

  get otherVoters(): readonly string[] {
    return this.#voters().others;
  }

  #voters(): Voters {
    const { configuration, id } = this;
    if (this.#lastVoters?.configuration !== configuration) this.#lastVoters = votersOf(configuration, id);
    return this.#lastVoters;
  }

  /** Whether a write to disk has taken too long: this node's replies depend on it. */
  get isDiskStalled(): boolean {
    return this.nowMs >= this.diskStalledFromMs;
  }

  /** The time from which the disk counts as stalled; Infinity when no write is pending. */
  get diskStalledFromMs(): number {
    return this.writes.pendingSinceMs + this.options.diskStallMsMax * this.timeoutScale.at(this.nowMs);
  }

  /** Sets a new term, or the vote in the current one. A vote cannot be changed within its term. */
  setHardState(term: number, vote: string): void {
    const standing = this.#hardState;
    if (term < standing.term) throw new Error(`term ${term} behind ${standing.term}`);
    if (term === standing.term && standing.vote !== '' && vote !== standing.vote) throw new Error('a second vote');
    this.#hardState = { ...standing, term, vote };
    this.#hardStateChanged = true;
  }

  /**
   * Grants the leader a lease from now on, and returns its length in ms; 0 without `leaseReads`. The length is unscaled,
   * so that a slower timeout profile does not lengthen it. Only a late message may announce the lease, since its length
   * must be on disk first.
   */
  grantLease(): number {
    const { term, vote, leaseMs: storedMs = 0 } = this.#hardState;
    const leaseMs = this.options.leaseReads ? Math.floor(this.givenOptions.electionTimeoutMsMin) : 0;
    // A longer lease from before the start stays on disk until it has ended: the node may restart once more.
    if (leaseMs > storedMs || (leaseMs < storedMs && this.nowMs >= this.#startedMs + storedMs)) {
      this.#hardState = leaseMs === 0 ? { term, vote } : { term, vote, leaseMs };
      this.#hardStateChanged = true;
    }
    if (leaseMs > 0) this.grantedUntilMs = Math.max(this.grantedUntilMs, this.nowMs + leaseMs);
    return leaseMs;
  }

  /** Returns all changes that are not on disk yet, as one batch. */
  takePersist(): Persist | undefined {
    const isSaved = !this.#hardStateChanged && !this.#snapshotChanged && !this.log.isChanged;
    const committed = this.#takeCommitted(isSaved);
    if (isSaved && committed === undefined) return undefined;
    const hardState = this.#takeHardState();
    const snapshot = this.#takeSnapshot();
    const { cut, drop, entries } = this.log.takeChange();
    const persist = this.writes.begin(entries, this.nowMs);
    if (hardState !== undefined) persist.hardState = hardState;
    if (committed !== undefined) persist.committed = committed;
    if (cut !== undefined) {
      persist.truncateFrom = cut.from;
      persist.truncateThrough = cut.through;
    }
    if (snapshot !== undefined) persist.snapshot = { ...snapshot, base: this.log.base };
    if (drop !== undefined) {
      persist.dropFrom = drop.from;
      persist.dropThrough = drop.through;
    }
    this.#savedMs = this.nowMs;
    return persist;
  }

  /**
   * Returns the last committed entry if the disk does not have this commit index yet. It is written alone only after a
   * quiet time, on request, or when the node was removed: it may hear nothing more, and must know of its removal after
   * a restart.
   */
  #takeCommitted(isAlone: boolean): EntryName | undefined {
    const { commitIndex: index, nowMs, options } = this;
    if (index === this.#keptCommitIndex) return undefined;
    const mayWait = isAlone && this.#keptCommitIndex >= this.urgentCommitIndex;
    if (mayWait && nowMs - this.#savedMs < options.commitKeptMsMax && this.#isMember()) return undefined;
    this.#keptCommitIndex = index;
    return { index, term: this.log.termAt(index) as number };
  }

  /** Returns the hard state if it changed since the last call. */
  #takeHardState(): HardState | undefined {
    if (!this.#hardStateChanged) return undefined;
    this.#hardStateChanged = false;
    return { ...this.#hardState };
  }

  append(entries: readonly Entry[]): void {
    this.log.append(entries);
    this.configurations.appended(entries);
  }

  truncateFrom(index: number): void {
    if (index <= this.commitIndex) throw new Error(`entry ${index} is committed`);
    this.log.truncateFrom(index);
    this.configurations.truncated(index);
  }

  commitTo(index: number): void {
    if (index <= this.commitIndex) return;
    if (index > this.log.lastIndex) throw new Error(`cannot commit ${index}, the log ends at ${this.log.lastIndex}`);
    this.commitIndex = index;
    this.#reachGoal();
  }

  /** The time for a reply, ms since this node started: a whole number from 1, rounded down. */
  get sentMs(): number {
    return Math.floor(this.nowMs - this.#startedMs) + 1;
  }

  /**
   * Records a leader's commit index and the time to which it applies. `answersMs` comes from this node's own earlier
   * reply: the age of a message cannot be measured otherwise, since it may have waited in the socket of a suspended
   * process.
   */
  leaderHas(index: number, ageMs: number, answersMs = this.sentMs - Math.ceil(ageMs)): void {
    this.leaderCommitIndex = Math.max(this.leaderCommitIndex, index);
    // A time in the future belongs to an earlier start of this node.
    if (answersMs <= 0 || answersMs > this.sentMs) return;
    // A node that lags behind reaches one such goal after the other.
    this.#goal ??= { index, atMs: this.#startedMs + answersMs - 1 };
    this.#reachGoal();
  }

  #reachGoal(): void {
    if (this.#goal === undefined || this.commitIndex < this.#goal.index) return;
    this.asOfMs = Math.max(this.asOfMs, this.#goal.atMs);
    this.#goal = undefined;
  }

  /**
   * Replaces the entries through `baseIndex` with a snapshot of the node's own applied log; `baseIndex` is at most the
   * snapshot's index.
   */
  compact(snapshot: Snapshot, baseIndex: number): void {
    this.snapshot = snapshot;
    this.#snapshotChanged = true;
    this.log.compactTo(baseIndex);
  }

  /**
   * Replaces the log with a leader's snapshot. Later entries are kept only if the log holds the snapshot's last entry:
   * otherwise they come from another leader.
   */
  install(snapshot: Snapshot): void {
    const { index, term, configuration } = snapshot;
    if (index <= this.commitIndex) throw new Error(`a snapshot of ${index}, and ${this.commitIndex} is committed`);
    if (this.log.termAt(index) === term) this.log.compactTo(index);
    else this.log.resetTo({ index, term });
    this.snapshot = snapshot;
    this.#snapshotChanged = true;
    this.commitIndex = index;
    this.configurations.restart(index, configuration, this.#behind(index));
    this.#reachGoal();
  }

  /** Returns the snapshot if it changed since the last call. */
  #takeSnapshot(): Snapshot | undefined {
    if (!this.#snapshotChanged) return undefined;
    this.#snapshotChanged = false;
    return this.snapshot;
  }

  /** Queues a message that does not depend on the disk: it may be sent at once. */
  sendEarly(to: string, message: RaftMessage): void {
    if (this.#early === undefined) this.#early = [{ to, message }];
    else this.#early.push({ to, message });
  }

  /** Queues a message that depends on the current hard state or log: it is sent once these are on disk. */
  sendLate(to: string, message: RaftMessage): void {
    if (this.#late === undefined) this.#late = [{ to, message }];
    else this.#late.push({ to, message });
  }

  takeMessages(): { early: Outgoing[]; late: Outgoing[] } {
    const messages = { early: this.#early ?? [], late: this.#late ?? [] };
    this.#early = undefined;
    this.#late = undefined;
    return messages;
  }
}

/**
 * Checks a number from the caller's generator. One outside [0, 1) could postpone the next election forever, or cause
 * endless elections.
 */
function drawn(random: number): number {
  if (random >= 0 && random < 1) return random;
  throw new RangeError(`random() gave ${random}: it has to give numbers from 0 to below 1.`);
}

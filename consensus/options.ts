import { childrenMax, requestEntriesMax } from './message.ts';

/** Options of a node: times in ms, sizes in bytes of entry data. */
export interface RaftOptions {
  heartbeatIntervalMs: number;
  /** Minimum election timeout: a voter that heard its leader within this time elects no other. */
  electionTimeoutMsMin: number;
  /**
   * Maximum election timeout: a voter without a leader campaigns within this time, and a leader without a majority
   * steps down after it.
   */
  electionTimeoutMsMax: number;
  /**
   * On a node that runs late, the time until it campaigns or steps down, and `diskStallMsMax`, grow to at most this many
   * times their value, in a large cluster to the square of that; 1 keeps them fixed. Without new delays they are back after
   * `timeoutScaleFadeMs`.
   */
  timeoutScaleMax: number;
  timeoutScaleFadeMs: number;
  /**
   * With more members than this, the leader has far more to do than the others. They wait longer for it when it is late,
   * and it sends one batch of entries at a time: to learners, and while it is late to voters as well.
   */
  largeClusterAbove: number;
  /**
   * Longest delay before a new commit index is sent without entries; 0 sends it at once.
   *
   * A message of its own for each commit index costs a lone client's write a fifth of its processor time.
   */
  commitDelayMsMax: number;
  /** The commit index is written to disk along with other changes, or alone after this time without any. */
  commitKeptMsMax: number;
  /** Delay between the first tries of two voters whose connections to the leader closed at the same time. */
  fastElectionStaggerMs: number;
  /** Delay between the tries of one voter, while others have not yet noticed that the leader failed. */
  fastElectionRetryMs: number;
  /** Number of tries before a voter falls back to its ordinary election timeout. */
  fastElectionTriesMax: number;
  entriesPerMessageMax: number;
  /** Maximum size of the entries in one message; a larger entry is sent alone. */
  messageBytesMax: number;
  /** Maximum number of unanswered append requests with entries per follower, and the bytes that these carry. */
  messagesInFlightMax: number;
  bytesInFlightMax: number;
  /** Bytes of entries or snapshot chunks that may be unanswered beyond the follower's `Throughput`. */
  bytesInFlightMin: number;
  /** Maximum number and size of the leader's uncommitted entries; above it, proposals are refused. */
  backlogEntriesMax: number;
  backlogBytesMax: number;
  /** Maximum size of a proposal; keep it below the transport's limit for one message. */
  entryBytesMax: number;
  /** Maximum number of committed entries returned by one `takeOutput`. */
  committedPerOutputMax: number;
  /** Maximum size of the entries that stay in the log although a snapshot covers them. */
  keptBytesMax: number;
  /** Maximum size of a snapshot that a node creates or accepts; must be the same on all nodes. */
  snapshotBytesMax: number;
  snapshotChunkBytes: number;
  snapshotChunksInFlightMax: number;
  /** A received snapshot waits as `pendingSnapshot` until the caller has prepared it and calls `installSnapshot`. */
  holdSnapshots: boolean;
  /**
   * Number of learners that a leader always serves itself. When there are more, the leader serves this many or the
   * square root of their number, whichever is greater, and these relay the log to the others. At most 256.
   */
  directLearnersMin: number;
  /** Maximum number of reads that wait until the leader is confirmed. */
  readsWaitingMax: number;
  /**
   * Longest time for one write to disk. After it, a leader steps down and a voter does not campaign. A process whose
   * writes fail should exit by itself; this limit is for a disk that hangs.
   */
  diskStallMsMax: number;
  /**
   * Lease reads: the leader answers reads without a round of heartbeats while a majority has granted it a lease. A
   * follower with this option grants one of `electionTimeoutMsMin` with each reply. If false, each read is confirmed.
   * Voters may differ in it. Leases depend on clocks, see `clockDriftMax`, and rule out fast elections: a voter holds on
   * to its leader until the lease has ended.
   */
  leaseReads: boolean;
  /**
   * For `leaseReads`: maximum difference in speed between the clocks of two voters, as a fraction. No clock may stand
   * still.
   */
  clockDriftMax: number;
}

export const defaultOptions: Readonly<RaftOptions> = {
  heartbeatIntervalMs: 200,
  electionTimeoutMsMin: 600,
  electionTimeoutMsMax: 1200,
  timeoutScaleMax: 4,
  timeoutScaleFadeMs: 60_000,
  largeClusterAbove: 8,
  commitDelayMsMax: 5,
  commitKeptMsMax: 1000,
  fastElectionStaggerMs: 40,
  fastElectionRetryMs: 10,
  fastElectionTriesMax: 20,
  entriesPerMessageMax: 256,
  messageBytesMax: 512 * 1024,
  messagesInFlightMax: 16,
  bytesInFlightMax: 4 * 1024 * 1024,
  bytesInFlightMin: 64 * 1024,
  backlogEntriesMax: 4096,
  backlogBytesMax: 8 * 1024 * 1024,
  entryBytesMax: 3 * 1024 * 1024,
  committedPerOutputMax: 1024,
  keptBytesMax: 8 * 1024 * 1024,
  snapshotBytesMax: 2 * 1024 * 1024 * 1024,
  snapshotChunkBytes: 256 * 1024,
  snapshotChunksInFlightMax: 4,
  holdSnapshots: false,
  directLearnersMin: 8,
  readsWaitingMax: 4096,
  diskStallMsMax: 1000,
  leaseReads: false,
  clockDriftMax: 0.1,
};

/** The options that `Raft.scaleTimeouts` lengthens. Heartbeats stay, so that nodes with different factors get along. */
export const scaledOptions = [
  'electionTimeoutMsMin',
  'electionTimeoutMsMax',
  'fastElectionStaggerMs',
  'fastElectionRetryMs',
  'diskStallMsMax',
] as const;

/**
 * Fills in the defaults, also for options that are undefined. Throws `RangeError` for unknown names and for invalid
 * values or combinations.
 */
export function completeOptions(given: Partial<RaftOptions> = {}): RaftOptions {
  const chosen = Object.entries(given).filter(([, value]) => value !== undefined);
  for (const [name, value] of chosen) checkOption(name, value);
  const options: RaftOptions = { ...defaultOptions, ...Object.fromEntries(chosen) };
  const { heartbeatIntervalMs, electionTimeoutMsMin, electionTimeoutMsMax } = options;
  if (!(heartbeatIntervalMs > 0 && heartbeatIntervalMs < electionTimeoutMsMin)) {
    throw new RangeError('heartbeatIntervalMs must be above 0 and below electionTimeoutMsMin');
  }
  if (electionTimeoutMsMin >= electionTimeoutMsMax) {
    throw new RangeError('electionTimeoutMsMin must be below electionTimeoutMsMax: the time between them breaks ties');
  }
  if (options.clockDriftMax >= 1) throw new RangeError('clockDriftMax must be below 1: it is a part of the time');
  if (!(options.fastElectionRetryMs > 0)) throw new RangeError('fastElectionRetryMs must be above 0');
  if (!(options.timeoutScaleFadeMs > 0)) throw new RangeError('patienceFadeMs must be above 0');
  if (options.entriesPerMessageMax > requestEntriesMax) {
    throw new RangeError(`entriesPerMessageMax must be at most ${requestEntriesMax}: receivers refuse more`);
  }
  if (options.directLearnersMin > childrenMax) {
    throw new RangeError(`directLearnersMin must be at most ${childrenMax}: relays refuse more`);
  }
  return options;
}

function checkOption(name: string, value: unknown): void {
  if (!Object.hasOwn(defaultOptions, name)) throw new RangeError(`There is no option ${name}`);
  if (typeof defaultOptions[name as keyof RaftOptions] === 'boolean') {
    if (typeof value !== 'boolean') throw new RangeError(`${name} is ${value}: give true or false`);
    return;
  }
  if (typeof value !== 'number' || !(value >= 0 && value <= Number.MAX_SAFE_INTEGER)) {
    throw new RangeError(`${name} is ${value}: give a positive number`);
  }
  const countsThings = !name.includes('Ms') && name !== 'clockDriftMax';
  if (countsThings && (!Number.isSafeInteger(value) || value < 1)) {
    throw new RangeError(`${name} is ${value}: give a whole number of at least 1`);
  }
}

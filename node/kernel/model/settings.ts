import type { RaftOptions } from '../../../consensus/options.ts';
import { type TaskLimits, taskLimits } from '../../agents/model/task.ts';
import type { ModuleQuota } from '../../kernel/declared.ts';

/**
 * Settings that determine a node's behaviour. Times are in ms, sizes in bytes. All nodes of a cluster must have the
 * same values, except the first two.
 */
export interface Settings extends TaskLimits {
  /** Makes the node act as a later program, which knows the log up to this version. For the simulator. */
  logVersionMax?: number | undefined;
  /** Number of processors of the whole machine, whatever this node may use of them; omitted when it is unknown. */
  machineCores?: number | undefined;
  /** Interval of the timer that drives everything except consensus. */
  tickMs: number;
  /** A watched node that was silent for this long is probed. */
  probeIntervalMs: number;
  /** Time after which an unanswered probe, direct or indirect, counts as failed. */
  probeTimeoutMs: number;
  /** Number of other nodes through which a silent node is probed indirectly. */
  indirectProbesMax: number;
  /**
   * Number of members up to which every two nodes keep a connection and watch each other. In a larger cluster a node
   * keeps a few connections, and opens others when it has something to send.
   */
  fullMeshMax: number;
  /** Number of nodes that watch each node in a cluster with more than `fullMeshMax` members. */
  watchersMax: number;
  /** In such a cluster, a connection that no node keeps is closed when nothing was sent over it for this long. */
  connectionIdleMs: number;
  /** Messages wait for this long for a connection to open. Then the other node counts as out of reach for a while. */
  connectWithinMs: number;
  /** Number of distinct observers that must suspect a node before it is declared dead; fewer in small clusters. */
  accusersMin: number;
  /** Time to live of a suspicion that is not repeated. */
  rumorTtlMs: number;
  /** Interval at which an observer repeats its suspicion. */
  rumorRepeatMs: number;
  /** An event that comes this much later than requested means that the process was paused. */
  pauseMs: number;
  /** A node ends when its disk has finished no write for this long, while the others go on. */
  writeTimeoutMs: number;
  /** A process that was idle for longer than this may have been paused while its disk was copied. */
  standstillMs: number;
  /**
   * After such a pause, the node withholds its promises (votes, acknowledgements, seals) until the others know the
   * progress of its disk, but no longer than this.
   */
  diskUntoldMsMax: number;
  /**
   * After a start, the node withholds its promises until other nodes have compared its disk with the progress that they
   * remember, but no longer than this.
   */
  diskUnconfirmedMsMax: number;
  /** Interval at which a node saves what it knows of the disks of other nodes. */
  disksWrittenMs: number;
  /** A connection to a suspected node is closed after this much silence; to one that others reach, after twice as much. */
  hangUpAfterMs: number;
  /** Shortest interval between attempts to reach a node that should be connected. */
  rejoinIntervalMs: number;
  /** Interval between attempts of a founding or joining node, and between retries of a request to the leader. */
  retryIntervalMs: number;
  /**
   * Time after which an agent's host asks again when a message without a later deadline has no answer. At most the time
   * from which a deadline counts as the sender's own.
   */
  messageTryMs: number;
  /**
   * Time for which agents remember the messages of a deleted agent. It has to exceed the maximum age of a copy of a
   * message that is still in transit.
   */
  sendersGoneMs: number;
  /** Interval at which load is gossiped even when it has not changed. */
  loadFloorMs: number;
  /** A voter that has been dead for this long is replaced or removed. */
  voterGraceMs: number;
  /** A member that died or left this long ago is forgotten. */
  memberForgetMs: number;
  /** A replica that has been dead for this long is replaced; a large one later, see `waitForReplicaMs`. */
  holderGraceMs: number;
  /** Number of voters, with one more while a voter is replaced. The leader's setting counts. */
  votersMax: number;
  /**
   * A learner becomes a voter once it has been alive and unsuspected for this long; founders vote from the beginning.
   */
  voterSettleMs: number;
  /** Voters are swapped for a better spread over sites only when none has changed for this long. */
  voterSwapPauseMs: number;
  /**
   * A host that acknowledges no heartbeat of the leader for this long loses its agents, even if other nodes reach it.
   */
  hostSilentMs: number;
  /**
   * Fencing delay after an accepted loss: after this time, no earlier host of the agent acknowledges anything. It is
   * `hostSilentMs` measured by two clocks, one a fifth too slow and the other a fifth too fast, plus half a second.
   */
  fenceMs: number;
  /** A rollout continues, and ends, without an agent that has not answered for this long. */
  rolloutPatienceMs: number;
  /** Maximum number of placements in progress at the same time; more in a cluster of many hundred members. */
  placementsInFlightMax: number;
  /** Number of nodes up to which the leader rates each of them for a placement; beyond it, an index finds the best. */
  ratedMax: number;
  /**
   * A placement that is not active after this time is decided again, unless rows are being copied for it. Each late
   * placement doubles the time for the next one.
   */
  recoveryTimeoutMs: number;
  /** A replication or seal request without an answer is sent again after this time; see `retryMsOf` for large ones. */
  holderRetryMs: number;
  /** A task without an answer is sent again after this time; the delays then grow. */
  taskRetryMs: number;
  /** Time-out of an operation without a deadline of its own. */
  operationTimeoutMs: number;
  /**
   * Whether the leader answers reads under a lease, without a round of heartbeats, and whether this node grants
   * leases as a follower; see `leaseReads` of the consensus options.
   */
  leaseReads: boolean;
  /** Limits of consensus that differ from its defaults. For the simulator, whose logs and snapshots are small. */
  consensusLimits?: ConsensusLimits | undefined;
  /** Replaces these `limits`, for the simulator. The state machine applies some, so all nodes must have the same. */
  quotas?: Quotas | undefined;
  /** The timeout profile of this node until the log has one. The other settings are those of `lan`. */
  timeoutProfile: TimeoutProfile;
  /**
   * The log is compacted into a snapshot when it has grown by this many entries, or by this many bytes; later if the
   * state is much larger.
   */
  compactEntries: number;
  compactBytes: number;
  /** Number of changes in the replicated state above which the leader moves the oldest into the audit archive. */
  auditBufferMax: number;
  /** Number of such changes at which users' further ones are refused, except repairs. */
  auditBacklogMax: number;
  /** Number of entries that the snapshot covers and that are kept for followers that lag a little. */
  keptEntries: number;
  /** A state with more agents is encoded and decoded in steps of this many, and written in parts of this size. */
  snapshotStepAgents: number;
  snapshotPartBytes: number;
  /** A state of up to `stateInlineBytes` is one row; a larger one is stored in parts of `statePartBytes`. */
  statePartBytes: number;
  stateInlineBytes: number;
  /** Number and size of the changes that are rows of their own, before the host writes the parts anew. */
  stateChangesMax: number;
  stateChangesBytesMax: number;
  /** Size of the entries into which a large step is cut, and of the chunks of a large state for its runner. */
  stateChunkBytes: number;
  /** A replica folds its committed steps into its rows when they have this size, or the oldest has this age. */
  foldBytes: number;
  foldAfterMs: number;
  /** While a node has more committed steps to fold than this, its replicas confirm no further ones. */
  unfoldedBytesMax: number;
  /** Size and age up to which a replica keeps folded steps in memory, so that others catch up without a copy. */
  keptStepsBytesMax: number;
  keptStepsMsMax: number;
  /** Size of the rows in one piece of a copy. */
  copyPieceBytes: number;
  /** Time from the end of one comparison of an agent's replicas to the beginning of the next. */
  scrubEveryMs: number;
  /** Smallest window of unanswered steps to one replica, and of commands to the leader; see `SendWindows`. */
  stepWindowBytes: number;
  /** A message that carries more than this waits at its sender until the receiver pulls it; see `Transfers`. */
  eagerBytesMax: number;
  /** Size of the fragments in which a node pulls such messages, and the smallest window for all of them together. */
  fragmentBytes: number;
  windowBytesMin: number;
  /** Size of the large messages that wait at a node for their receivers, and of those that a node is assembling. */
  parkedBytesMax: number;
  assemblingBytesMax: number;
  /** Number of copies of similar size that a node receives at a time for its replicas; further ones wait in a queue. */
  copiesMax: number;
  /** Rows up to this size are copied in a moment, so no decision depends on where they are. */
  quickCopyBytesMax: number;
  /** A copy or a transfer without progress for this long is abandoned. */
  copyIdleMs: number;
  /** A planned move fails after this time without progress of its copy. Waiting for a task does not count. */
  migrationTimeoutMs: number;
  /** Maximum time for which an agent with a prepared target accepts no new task while it waits for the switch. */
  handoverHoldMs: number;
  /**
   * Maximum number of agents that leave draining nodes or are rebalanced at the same time, not counting those that wait
   * for a task to end.
   */
  drainMovesMax: number;
  /**
   * Interval of automatic rebalancing, which moves agents only if that gains enough; 0: only when an operator requests
   * it.
   */
  rebalanceEveryMs: number;
  /**
   * No rebalance begins for this long after a node died or joined, or the leader changed. A rebalance is due once a new
   * node has stayed for this long.
   */
  rebalanceCalmMs: number;
  /** An agent is not rebalanced again for this long after a move, unless the move only emptied a draining node. */
  rebalanceCoolDownMs: number;
  /**
   * Maximum duration of the drain of a node that was asked to stop; then the node leaves with the agents that remain.
   */
  stopDrainMs: number;
  /** A node that has heard no majority for this long becomes autonomous. Longer than an ordinary election. */
  autonomyAfterMs: number;
  /** The same for a node that has heard no majority since its start: other nodes may still be starting as well. */
  autonomyAfterStartMs: number;
  /** A link between home and a site without a frame for this long counts as cut. Longer than an election. */
  siteSilentMs: number;
  /** Interval at which autonomous nodes send each other their branches and states. */
  autonomyReportMs: number;
  /** Autonomous nodes that were silent for this long are ignored. */
  autonomySilentMs: number;
  /** A branch that does not answer this long after it was ordered is ordered again. */
  branchStartMs: number;
  /**
   * Delay between the report of a branch and its reconciliation, so that the copies of other keepers can be reported,
   * too.
   */
  reconcileAfterMs: number;
  /** A node that was asked to stop ends after this time, whatever is left on it. Longer than `stopDrainMs`. */
  leaveTimeoutMs: number;
  /**
   * Maximum number of agents that start on a node at the same time; the lower limit is for a node that came back less
   * than `returnedMs` ago.
   */
  startsPerNodeMax: number;
  startsReturnedMax: number;
  returnedMs: number;
  /** A start that takes longer than this no longer delays others. */
  startTimeoutMs: number;
  /** Interval at which the leader computes the health of the nodes. */
  healthEveryMs: number;
  /**
   * A node is marked degraded once its score has been bad for `degradedAfterMs`, and healthy once it has been good for
   * `wellAfterMs`.
   */
  degradedAfterMs: number;
  wellAfterMs: number;
  /** Interval between two agents that are moved away from degraded nodes. */
  emptyPauseMs: number;
  /**
   * After this many agents in a row failed to start on a node, the node gets none for a pause, which doubles each time.
   */
  startFailuresMax: number;
  startPauseMsMin: number;
  startPauseMsMax: number;
}

export type ConsensusLimits = Partial<
  Pick<
    RaftOptions,
    | 'entriesPerMessageMax'
    | 'messagesInFlightMax'
    | 'bytesInFlightMin'
    | 'backlogEntriesMax'
    | 'committedPerOutputMax'
    | 'snapshotChunkBytes'
    | 'snapshotChunksInFlightMax'
    | 'directLearnersMin'
    | 'largeClusterAbove'
  >
>;

/** The `limits` on queues and tables that the simulator lowers, as its runs are too small to reach them. */
export type Quotas = Readonly<
  Record<
    | 'branchesMax'
    | 'tasksPendingMax'
    | 'tasksPendingBytesMax'
    | 'agentEntryBytesMax'
    | 'agentQueueBytesMax'
    | 'hostQueueBytesMax',
    number
  > &
    Partial<
      Record<
        | 'agentsMax'
        | 'membersMax'
        | 'outboxMax'
        | 'outboxBytesMax'
        | 'forwardsPendingMax'
        | 'branchesKeptMax'
        | 'typesMax'
        | ModuleQuota,
        number
      >
    >
>;

/** A limit that a plan of the simulator may have lowered. */
export const quotaOf = ({ quotas }: Settings, name: keyof Quotas & keyof typeof limits): number =>
  quotas?.[name] ?? limits[name];

export const defaultSettings: Settings = {
  ...taskLimits,
  tickMs: 100,
  probeIntervalMs: 400,
  probeTimeoutMs: 400,
  indirectProbesMax: 3,
  fullMeshMax: 8,
  watchersMax: 4,
  connectionIdleMs: 30_000,
  connectWithinMs: 2_000,
  accusersMin: 3,
  rumorTtlMs: 5_000,
  rumorRepeatMs: 1_000,
  pauseMs: 1_500,
  writeTimeoutMs: 60_000,
  standstillMs: 500,
  diskUntoldMsMax: 500,
  diskUnconfirmedMsMax: 25_000,
  disksWrittenMs: 5_000,
  hangUpAfterMs: 3_000,
  rejoinIntervalMs: 700,
  retryIntervalMs: 300,
  messageTryMs: 30_000,
  sendersGoneMs: 660_000,
  loadFloorMs: 10_000,
  voterGraceMs: 5_000,
  memberForgetMs: 24 * 3_600_000,
  holderGraceMs: 3_000,
  votersMax: 5,
  voterSettleMs: 2_000,
  voterSwapPauseMs: 30_000,
  hostSilentMs: 5_000,
  fenceMs: 8_000,
  rolloutPatienceMs: 30_000,
  placementsInFlightMax: 64,
  ratedMax: 64,
  recoveryTimeoutMs: 15_000,
  holderRetryMs: 500,
  taskRetryMs: 1_500,
  operationTimeoutMs: 15_000,
  leaseReads: false,
  timeoutProfile: 'lan',
  compactEntries: 8_192,
  compactBytes: 32 * 1024 * 1024,
  auditBufferMax: 1_000,
  auditBacklogMax: 50_000,
  keptEntries: 1_024,
  snapshotStepAgents: 1_000,
  snapshotPartBytes: 1024 * 1024,
  statePartBytes: 16 * 1024,
  stateInlineBytes: 4 * 1024,
  stateChangesMax: 256,
  stateChangesBytesMax: 512 * 1024,
  stateChunkBytes: 128 * 1024,
  foldBytes: 256 * 1024,
  foldAfterMs: 5_000,
  unfoldedBytesMax: 32 * 1024 * 1024,
  keptStepsBytesMax: 8 * 1024 * 1024,
  keptStepsMsMax: 20_000,
  copyPieceBytes: 512 * 1024,
  scrubEveryMs: 6 * 3_600_000,
  stepWindowBytes: 64 * 1024,
  eagerBytesMax: 64 * 1024,
  fragmentBytes: 64 * 1024,
  windowBytesMin: 512 * 1024,
  parkedBytesMax: 128 * 1024 * 1024,
  assemblingBytesMax: 64 * 1024 * 1024,
  copiesMax: 4,
  quickCopyBytesMax: 16 * 1024 * 1024,
  copyIdleMs: 10_000,
  migrationTimeoutMs: 60_000,
  handoverHoldMs: 1_000,
  drainMovesMax: 16,
  rebalanceEveryMs: 300_000,
  rebalanceCalmMs: 60_000,
  rebalanceCoolDownMs: 600_000,
  stopDrainMs: 6_000,
  leaveTimeoutMs: 7_500,
  autonomyAfterMs: 2_000,
  autonomyAfterStartMs: 30_000,
  autonomyReportMs: 250,
  autonomySilentMs: 1_000,
  siteSilentMs: 5_000,
  branchStartMs: 3_000,
  reconcileAfterMs: 500,
  startsPerNodeMax: 32,
  startsReturnedMax: 4,
  returnedMs: 10_000,
  startTimeoutMs: 5_000,
  healthEveryMs: 1_000,
  degradedAfterMs: 5_000,
  wellAfterMs: 30_000,
  emptyPauseMs: 1_000,
  startFailuresMax: 3,
  startPauseMsMin: 10_000,
  startPauseMsMax: 300_000,
};

/**
 * Signs of an unhealthy node and the points that they cost, of 100: none up to `calm`, all `points` from `worst` on.
 */
export const healthSigns = {
  /** Response time to the leader, ms. */
  answer: { calm: 300, worst: 1_500, points: 60 },
  /** Event loop delay, ms. */
  loop: { calm: 50, worst: 500, points: 60 },
  /** Duration of disk writes, ms. */
  write: { calm: 50, worst: 300, points: 60 },
  /** Share of the node's cores that is in use. */
  busy: { calm: 0.9, worst: 2, points: 20 },
  /** Number of restarts within `restartsWithinMs`. */
  restarts: { calm: 1, worst: 4, points: 60 },
  /** Number of agents in a row that failed to start on the node. */
  failures: { calm: 0, worst: 3, points: 30 },
} as const;

/** Default priority of a task, from 0 to `taskPriorityMax`. */
export const taskPriorityDefault = 5;

/** Priority of an agent whose owner declared none. */
export const agentPriorityDefault = 5;

/**
 * Thresholds of the health score: a node below `bad` is about to be marked degraded, a node from `good` on is
 * recovering.
 */
export const healthScores = { most: 100, bad: 50, good: 75, restartsWithinMs: 300_000 } as const;

/** The cluster version with which a log begins. Only `node/migrations/` knows the versions below. */
export const firstLogVersion = 12;

/**
 * The highest cluster version that this program knows. Raise it with a command, or a rule of an applier, that the previous
 * program lacks, and use that only while `ClusterState.logVersion` is as high: see `ClusterVersion`.
 */
export const logVersion = 12;

/** The newest version of the log that a node with these settings applies. */
export const logVersionOf = ({ logVersionMax = logVersion }: Settings): number => logVersionMax;

/** Limits on what a node stores. Beyond them, a node refuses requests instead of using more memory. */
export const limits = {
  agentsMax: 1_000_000,
  membersMax: 5_000,
  /** Number of places kept free while there are members to forget, and maximum number of members forgotten at once. */
  membersSpare: 32,
  /** Number of nodes that the decision in an agent's record lists, for suitable and for rejected ones each. */
  explainedMax: 16,
  /** Number of nodes that a text lists with their reasons for rejecting an agent. */
  refusersToldMax: 16,
  /** Limits of the requirements of one agent. */
  resourcesMax: 16,
  amountMax: 1_000_000_000,
  portsMax: 16,
  tolerationsMax: 32,
  affinitiesMax: 16,
  agentPriorityMax: 9,
  /** Maximum number of agents that are preempted at once for one agent. */
  preemptedMax: 16,
  drainDeadlineMsMax: 7 * 24 * 3_600_000,
  /** Number of events in `EventHistory`: members that joined or left, changes of voters, recoveries. */
  historyMax: 500,
  eventDetailsMax: 2_000,
  typesMax: 256,
  groupsMax: 1_000,
  /** Number of versions of a type's code that agents run or may be rolled back to. */
  versionsOfTypeMax: 8,
  /** Number of agents that could not be rolled back which the end of a rollout lists. */
  staysListedMax: 64,
  settleMsMax: 3_600_000,
  rolloutFailuresMax: 100,
  sourceBytesMax: 256 * 1024,
  deployCountMax: 1_000,
  holdersMax: 5,
  stateBytesMax: 64 * 1024 * 1024,
  /** State size of agents in containers, and of processes that send the whole state on one line. */
  lineStateBytesMax: 1024 * 1024,
  /** Size of a state in one answer of the API. */
  readStateBytesMax: 1024 * 1024,
  /**
   * An agent's history in the memory of its host: number of states, size of one, size of the earlier ones together; and
   * their size for all agents there.
   */
  historyStepsMax: 20,
  historyStateBytesMax: 256 * 1024,
  historyBytesMax: 1024 * 1024,
  hostHistoryBytesMax: 8 * 1024 * 1024,
  /** Number and size of the printed lines that a host keeps of an agent; and their size for all agents there. */
  outputLinesMax: 500,
  outputBytesMax: 256 * 1024,
  hostOutputBytesMax: 4 * 1024 * 1024,
  resultBytesMax: 16 * 1024 * 1024,
  progressBytesMax: 64 * 1024,
  /** Code above `sourceBytesMax` is a blob of at most this size. */
  blobBytesMax: 16 * 1024 * 1024,
  /** Time that a container has to start its agent. */
  containerStartMsMax: 60_000,
  reasonLengthMax: 1_000,
  /** Undelivered messages of an agent, and the size of their payloads, at which it admits no more tasks of clients. */
  outboxMax: 100_000,
  outboxBytesMax: 1024 ** 3,
  /** Size of all messages that one task sends. */
  messagesBytesMax: 64 * 1024 * 1024,
  messageTtlMsMax: 365 * 86_400_000,
  timerEveryMsMin: 100,
  topicsOfAgentMax: 16,
  payloadBytesMax: 16 * 1024 * 1024,
  /** Size of a payload that a node has made: a reply around the largest result, or a value of a flow in base64. */
  wrappedPayloadBytesMax: 22 * 1024 * 1024,
  /** Size of an agent's tasks at its host, both waiting and running; and of the tasks of all agents there. */
  agentQueueBytesMax: 40 * 1024 * 1024,
  hostQueueBytesMax: 128 * 1024 * 1024,
  /** Number of an agent's waiting tasks that are listed one by one. */
  tasksListedMax: 100,
  /** Number and size of the tasks that are pending at an entry node. */
  tasksPendingMax: 10_000,
  tasksPendingBytesMax: 128 * 1024 * 1024,
  /** Size of these tasks for one agent. */
  agentEntryBytesMax: 48 * 1024 * 1024,
  taskTtlMsMax: 600_000,
  /** A task is dead-lettered after its runner ended this often on one host. */
  taskFailuresMax: 3,
  /**
   * A task is also dead-lettered after it was begun this often on any host without a known end. The limit is higher
   * because each attempt may have ended for another reason.
   */
  taskAttemptsMax: 5,
  taskPriorityMax: 9,
  /**
   * Number of an agent's branches to be reconciled, and of its forks; beyond it, the keepers keep the branches and
   * report that.
   */
  branchesMax: 16,
  /** Number of other ended branches that are remembered. */
  branchesEndedMax: 64,
  /** Tasks of a branch that the majority knows as well. A branch with more becomes a fork. */
  sharedTasksMax: 25_000,
  /** Messages and timers that a branch has added, and the size of these messages, from which on it takes no new task. */
  branchOutputsMax: 25_000,
  branchOutputsBytesMax: 32 * 1024 * 1024,
  /** Number of an agent's active epochs that are remembered, to find where its branches began. */
  lineageMax: 32,
  /** Number of a branch's latest numbers that are remembered; a copy with an older number is treated as diverged. */
  branchNumbersMax: 16,
  /**
   * Number of branches that a node keeps for all agents, and of agents whose states it reports to other autonomous
   * nodes.
   */
  branchesKeptMax: 4_096,
  forwardsPendingMax: 4_096,
  /** Size of a message between nodes, of an answer in it, and of a fragment of it. */
  messageBytesMax: 41 * 1024 * 1024,
  answerBytesMax: 40 * 1024 * 1024,
  fragmentBytesMax: 1024 * 1024,
  requestsRememberedMax: 1_000,
  /** Number of command outcomes kept for each member, in case the member asks again. */
  resultsOfSessionMax: 4_096,
  contactsMax: 5_120,
} as const;

/**
 * Timeout profiles, as factors for the settings. `election`: the timeouts of Raft. `probe`: failure detection. `retry`:
 * the intervals at which unanswered requests are repeated. `host`: the time for which a host and its leader may be
 * silent to each other, and that for which dead voters and replicas are waited for.
 */
export const timeoutProfiles = {
  lan: { election: 1, probe: 1, retry: 1, host: 1 },
  wan: { election: 3, probe: 3, retry: 3, host: 2 },
  busy: { election: 5, probe: 5, retry: 2, host: 3 },
} as const;
export type TimeoutProfile = keyof typeof timeoutProfiles;
export const timeoutProfileNames = Object.keys(timeoutProfiles) as TimeoutProfile[];
export const isTimeoutProfile = (name: unknown): name is TimeoutProfile =>
  timeoutProfileNames.includes(name as TimeoutProfile);

/** The choice of a timeout profile in the log. */
export interface ClusterTimeouts {
  profile: TimeoutProfile;
  /** The profile with the longest `host` timeouts that was ever in force. A host that is cut off may still use it. */
  slowest: TimeoutProfile;
}

/** The timeouts in force, for operators; ms. */
export interface TimeoutsView {
  profile: TimeoutProfile;
  /** Whether the profile is that of the log; otherwise it is the leader's own setting. */
  isInLog: boolean;
  electionMsMin: number;
  electionMsMax: number;
  probeTimeoutMs: number;
  hostSilentMs: number;
  autonomyAfterMs: number;
  /** The factor by which the leader lengthens its election timeouts at present, because it runs late. */
  patience: number;
}

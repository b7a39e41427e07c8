import type { Amounts } from '../../../strategies/candidate.ts';
import type { Constraints } from '../../../strategies/need.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { AgentLoss } from '../../agents/model/agent-loss.ts';
import type {
  CodeSpec,
  CrashLoop,
  Deployment,
  GroupCondition,
  GroupSpec,
  GroupView,
  Partition,
} from '../../agents/model/agent-spec.ts';
import type { NamedRequest } from '../../agents/model/asked-before.ts';
import type { BranchEntry, DeletionConsent } from '../../agents/model/branch.ts';
import type {
  Beginning,
  ChangingStep,
  Delivery,
  FailuresView,
  FenceView,
  StateSize,
  StuckView,
} from '../../agents/model/inspection.ts';
import type { BranchOutputs } from '../../agents/model/mailbox.ts';
import type { MigrationEnd, MigrationView, RebalanceView, RebalanceWish } from '../../agents/model/migration.ts';
import type { Plan, PlanApplied, PlanOperation } from '../../agents/model/plan.ts';
import type { TypeView } from '../../agents/model/rollout.ts';
import type { AuditFilter, AuditPage } from '../../core/model/access/audit.ts';
import type { InvitationKey, InvitationOperation, InvitationView, Rights } from '../../core/model/access/invitation.ts';
import type { RemovalOperation, RemovedNode } from '../../core/model/access/removal.ts';
import type { CutOperation, CutResults } from '../../features/backup/cut/cut.ts';
import type { RestoreOperation, RestoreResults } from '../../features/backup/operations.ts';
import type { ScheduleOperation, ScheduleResults } from '../../features/backup/schedule.ts';
import type { RegistrantOperation, RegistrantResults } from '../../features/registrants/operations.ts';
import type { RegistrantState } from '../../features/registrants/registrant.ts';
import type { HomeLine } from '../../features/sites/model/home.ts';
import type { SiteMoveView } from '../../features/sites/model/move.ts';
import type { MoveOperation, SealedResults } from '../../features/sites/move-operations.ts';
import type { ModuleOperation, ModuleResults } from '../../kernel/declared.ts';
import type { UnfinishedWork } from '../../lib/loss-text.ts';
import type { DrainView } from '../model/drain.ts';
import type { ErrorBody } from '../model/errors.ts';
import type { EventCommand } from '../model/event-codes.ts';
import type { ExitReason } from '../model/exit-reason.ts';
import type { HealthView } from '../model/health-score.ts';
import type { KeyKind, KeysView } from '../model/keys.ts';
import type { TimeoutProfile, TimeoutsView } from '../model/settings.ts';
import type { NodeId } from '../wire/message.ts';
import type { Consistency } from './consistency.ts';
import type { LogCounts } from './counts.ts';
import type { FlowOperation, FlowResults } from './flow-operations.ts';

/** A part of a list: at most `limit` items, beginning after the one with the key `after`. */
export interface Page {
  after?: string;
  limit?: number;
}

export interface AgentsAsked extends Page {
  /** Lists only the subscribers of this topic. */
  topic?: string;
}

/**
 * A request of a user to a node, by any interface: the HTTP API turns HTTP requests into operations, the simulator
 * creates them directly. Every node accepts every operation and forwards those that another node must handle.
 */
export type Operation =
  /** Without `consistency`, the result comes from the local state of the node that was asked. */
  | { type: 'status'; consistency?: Consistency }
  /** The status in numbers, for the metrics of the node that was asked. */
  | { type: 'counts' }
  | ({ type: 'nodes'; consistency?: Consistency } & Page)
  | ({ type: 'agents'; consistency?: Consistency } & AgentsAsked)
  /**
   * Without `consistency`, the result comes from the local state of the node that was asked; the error that there is no
   * such agent comes only after asking the leader.
   */
  | { type: 'agent'; agent: string; consistency?: Consistency }
  | ({
      type: 'deploy';
      /** `source` is built into the program: a type that the cluster knows keeps its own code. */
      builtin?: true;
      /**
       * Log index of the plan that this deployment follows. The deployment is refused if a later decision affects
       * plans.
       */
      plan?: number;
    } & NamedRequest &
      Deployment)
  | GroupOperation
  /** Rolls new code of a type out to its agents, one after the other. Answered as soon as it is decided. */
  | ({
      type: 'upgrade';
      agentType: string;
      /** Rolls back to the version before the present one, in place of new code. */
      previous?: true;
      /** Number of failures that each agent may have while it is watched; 2 when omitted. */
      maxFailures?: number;
      /** How long each agent has to run without failing before the next one is upgraded, ms; 10 s when omitted. */
      settleMs?: number;
    } & NamedRequest &
      CodeSpec)
  /** Rolls a rollout back, as if an agent had failed. */
  | { type: 'cancelUpgrade'; agentType: string }
  | { type: 'audit'; filter: AuditFilter; limit: number; consistency?: Consistency }
  | { type: 'agentTypes'; consistency?: Consistency }
  | { type: 'agentType'; agentType: string; consistency?: Consistency }
  | ({ type: 'delete'; agent: string } & DeletionConsent)
  /** Asks the host what a deletion would destroy. `closedBy`: the log index by which `DeletionGuard` closed the agent. */
  | { type: 'unfinishedWork'; agent: string; closedBy?: number | undefined; ttlMs: number }
  /** Explains why an agent is on its node, or on none; only the leader knows. */
  | { type: 'explain'; agent: string; consistency: 'leader' }
  /**
   * Moves an agent to another node. Answered once the agent answers there, or within 10 s; with `wait` false, as soon
   * as the move is decided.
   */
  | {
      type: 'migrate';
      agent: string;
      target?: NodeId;
      /** Id or name of a registrant. Without it and without `target`, a remote agent moves to any other registrant. */
      container?: string;
      reason?: string;
      wait?: boolean;
    }
  /**
   * Cancels a migration, as long as the agent still answers on its old node. Also runs a sealed copy whose move between
   * home and a site can no longer end, unless `unseal` is false.
   */
  | { type: 'cancelMigration'; agent: string; unseal?: boolean }
  /** Replaces the topics that the agent subscribes to. */
  | { type: 'setTopics'; agent: string; topics: string[] }
  /**
   * Recovers an agent without a majority of its holders, from the named surviving checkpoint; without `from`, from the
   * best one.
   */
  | { type: 'recoverAgent'; agent: string; from?: NodeId; epoch: number; sequence: number }
  /**
   * Moves all agents, states and roles away from a node. `deadlineMs`: time after which the drain is reported as
   * overdue.
   */
  | { type: 'drain'; node: NodeId; deadlineMs?: number }
  | { type: 'undrain'; node: NodeId }
  | InvitationOperation
  | RemovalOperation
  /** Reads how evenly the agents are spread and what the leader is doing about it. */
  | { type: 'rebalance'; consistency: 'leader' }
  | { type: 'settling'; node: NodeId; consistency: 'leader' }
  | { type: 'orderRebalance'; wish: RebalanceWish }
  | { type: 'timeouts'; consistency: 'leader' }
  | { type: 'setTimeouts'; profile: TimeoutProfile }
  | { type: 'keys'; consistency: 'leader' }
  /** The leader makes a network key itself, soon after the answer. Of a signing key it gets only the public half. */
  | ({ type: 'rotateKey' } & ({ kind: 'network' } | { kind: 'signing' | 'join'; publicKey: string }))
  /** Retires all generations but the newest. `spares`: a signing key from the leader's file that stays as well. */
  | { type: 'retireKeys'; kind: KeyKind; spares?: string }
  /** Between nodes: writes an event that one node saw into the log, so that all nodes report it. */
  | ({ type: 'reportEvent' } & Omit<EventCommand, 'kind'>)
  /** Transfers leadership to the given voter. Answered once the voter was told to stand for election. */
  | { type: 'lead'; node: NodeId }
  | PlanOperation
  | RegistrantOperation
  | RestoreOperation
  | TaskOperation
  | FlowOperation
  | MoveOperation
  | CutOperation
  | ScheduleOperation
  /** Lists an agent's running, waiting and dead-lettered tasks. */
  | { type: 'tasks'; agent: string; ttlMs: number }
  /**
   * Cancels a task without an effect: a waiting or dead-lettered one, or a running one if its code allows that.
   * `waitsAtHome`: at a site, the task is pending at an entry node of home.
   */
  | { type: 'taskCancel'; agent: string; task: string; ttlMs: number; waitsAtHome?: boolean }
  /**
   * Between nodes: asks an entry node for its tasks of an agent. With an empty `task`: those that wait there behind
   * others with the same key. With a task id: whether that task is pending there. `cancelled`: the task was cancelled,
   * and the entry node answers its client so. `branch`: only this branch has cancelled the task.
   */
  | { type: 'doorTasks'; agent: string; task: string; cancelled: boolean; branch?: string }
  | { type: 'state'; agent: string; ttlMs: number }
  /** Reads the latest states of an agent, as far as its host remembers them. */
  | { type: 'history'; agent: string; ttlMs: number }
  /** Reads the latest lines that an agent printed on its host. */
  | { type: 'output'; agent: string; ttlMs: number }
  /** Reads an agent's pending messages and its timers. */
  | { type: 'mailbox'; agent: string; ttlMs: number }
  /** Reads the state of a fork, from a node that keeps it. */
  | { type: 'fork'; agent: string; fork: string; number: number }
  | { type: 'forkDelete'; agent: string; fork: string; number: number }
  | ModuleOperation;

/** Operations on groups. A group keeps a number of agents of one type running for as long as it exists. */
export type GroupOperation =
  | { type: 'groups'; consistency?: Consistency }
  | { type: 'group'; group: string; consistency?: Consistency }
  /** Creates or changes a group. The code is as in `deploy`, for a new type. Answered as soon as it is decided. */
  | ({ type: 'setGroup'; builtin?: true } & CodeSpec & GroupSpec & GroupCondition & DeletionConsent)
  | ({ type: 'scaleGroup'; group: string; replicas: number } & GroupCondition & DeletionConsent)
  /** Deletes a group and its agents. */
  | ({ type: 'deleteGroup'; group: string } & GroupCondition & DeletionConsent)
  /** Asks whether all agents of a type run this code, or are being upgraded to it. */
  | ({ type: 'compareCode'; agentType: string; consistency?: Consistency } & CodeSpec);

export interface TaskOperation {
  type: 'task';
  agent: string;
  task: string;
  payload: Uint8Array;
  /** Hash of the payload, if the user chose the id: a different task with the same id is refused. */
  contentHash?: number;
  ttlMs: number;
  /** Priority, 0 to 9, higher first; 5 when omitted. */
  priority?: number;
  /**
   * Ordering key: tasks with the same key that arrive at the same entry node run one after the other, in their order.
   */
  key?: string;
  /** Id of a request to retry a dead-lettered task with the payload that was kept. Each id takes effect once. */
  retry?: string;
  /** The client wants the task's intermediate output, too. */
  progress?: boolean;
  /** For a task from another agent: the sender has settled all messages to this agent from steps below this one. */
  settledBelow?: number;
  /**
   * For a task from another agent that waits for the answer: the sender's name. It gets the outcome of a later retry as
   * well.
   */
  answerTo?: string;
  /** How long ago another node may have sent the task to the agent for the first time, ms. */
  sentBeforeMs?: number;
}

export { type Consistency, consistencies } from './consistency.ts';

export type OperationType = Operation['type'];
export type OperationOf<T extends OperationType> = Extract<Operation, { type: T }>;

export interface NodeView {
  id: NodeId;
  name: string;
  admin: string;
  /** Whether other machines may reach the API without TLS. */
  plainApi?: boolean | undefined;
  /** Hash of the key with which the API serves HTTPS. Undefined for a removed node, which no client may trust. */
  apiFingerprint?: string | undefined;
  /** How the node confines users' code, and what that leaves open. */
  confinement?: { mechanism: string; gaps: string[] } | undefined;
  /** The program of the node's last start; undefined while the node that answers has not heard of it. */
  program?: ProgramView | undefined;
  addresses: string[];
  site: string;
  machine: string;
  capabilities: string[];
  /** Membership according to the log. */
  membership: 'alive' | 'dead' | 'left';
  /** Whether the node that answers can reach this node. */
  reachable: boolean;
  /** Summary of `membership` and `reachable` for operators. */
  status: 'registering' | 'active' | 'inactive' | 'draining' | 'left';
  voter: boolean;
  /** Why the node votes, or why it does not. Only the leader knows the latter: undefined elsewhere. */
  voterReason: string | undefined;
  leader: boolean;
  agents: number;
  agentsMax: number;
  labels: Readonly<Record<string, string>>;
  /** Taints: agents that do not tolerate each of them are kept away. */
  taints: readonly string[];
  /** The only agent types that the node accepts; empty: all types. */
  dedicated: readonly string[];
  capacity: Amounts;
  /** Part of the capacity that the log has reserved for agents. */
  reserved: Amounts;
  /** Progress of the drain; undefined when the node is not being drained. */
  drain: DrainView | undefined;
  load: LoadView | undefined;
  /** Health as the leader judges it; undefined on other nodes. */
  health?: HealthView | undefined;
  /** Why the node's process ended, if it could report that; undefined once the node is back. */
  exit?: ExitReason | undefined;
  /** Whether an operator has removed the node for good; its membership is `left` then. */
  removed?: boolean;
}

/** A node's program, and the newest formats that it knows. It reads all earlier ones. */
export interface ProgramView {
  version: string;
  /** Undefined if the node named none at its last start. */
  build: string | undefined;
  wire: number;
  disk: number;
  log: number;
}

export interface LoadView {
  /** CPU time as a share of one core: 0 to 1, or above with several cores. */
  cpu: number;
  memoryBytes: number;
  loopDelayMs: number;
  tasksPerS: number;
  queueDepth: number;
}

export interface AgentView {
  id: string;
  type: string;
  strategy: string;
  /**
   * `pending`: no node yet; `recovering`: placed, but not answering yet; `active`: answering; `crash_looping`: the
   * agent fails repeatedly, and its tasks wait between the restarts; `paused`: restored, and waits for its
   * resumption or for a secret.
   */
  status: 'pending' | 'recovering' | 'active' | 'crash_looping' | 'paused';
  host: NodeId | undefined;
  hostName: string | undefined;
  epoch: number;
  holders: NodeId[];
  holdersWanted: number;
  topics: readonly string[];
  capabilities: string[];
  constraints?: Constraints | undefined;
  /** Why the agent is on its node, or on none. */
  decision: Decision | undefined;
  /** Cause of the leader's last decision: the agent was deployed, its host died, an operator moved it, … */
  reason: string;
  /** Planned move in progress. */
  migration: MigrationView | undefined;
  /** End of the last migration that did not bring the agent to its target. */
  migrationEnd: MigrationEnd | undefined;
  partition?: Partition;
  /** Set if the agent's code is part of the node's program. */
  runtime?: string;
  /** Branches in partitions without a majority, and how they were reconciled. */
  branches?: readonly BranchEntry[];
  crashLoop?: CrashLoop | undefined;
  /** Version of the type's code that the agent runs. */
  version?: number;
  /** Number of failures that the agent can tolerate now; known to the leader and to the agent's host. */
  failures: FailuresView | undefined;
  /** Size of the agent's state; known to the leader and to the agent's host. */
  size?: StateSize | undefined;
  /** Present when too many holders are missing for an automatic recovery; known to the leader. */
  stuck: StuckView | undefined;
  /** Last time that an operator accepted the loss of state to recover the agent. */
  loss: AgentLoss | undefined;
  /** Earlier host whose fence delays the placement after an accepted loss; known to the leader. */
  waits?: FenceView | undefined;
  /** Priority, 0 to 9; higher ones are placed first. */
  priority?: number;
  /** Whether the agent may preempt less important ones. */
  preempts?: boolean;
  /** Present for an agent at a site, of which home knows only the last account. */
  site?: { name: string; cutSinceMs: number | undefined };
  /** The latest move between home and a site, as home knows it. */
  siteMove?: SiteMoveView | undefined;
  /** Present while this copy is sealed. `isOrphaned`: its move can no longer end, so an operator has to decide. */
  sealed?: { isOrphaned: boolean } | undefined;
  /** Only for agents of the runtime `remote`. `container`: id of the registrant in which the agent runs, if any. */
  remote?: {
    container: string | undefined;
    containerName: string | undefined;
    preferred: string | undefined;
    protocol: string | undefined;
  };
}

/** Explains why an agent is on its node, or on none, and where it would be placed now. */
export interface ExplanationView {
  agent: string;
  status: AgentView['status'];
  host: NodeId | undefined;
  hostName: string | undefined;
  /**
   * Since when the agent is on its node, or waits for one; the leader's wall clock, ms since 1970.
   * Undefined until the first decision.
   */
  sinceMs: number | undefined;
  /** Why the agent is on its node, or on none. */
  reason: string;
  migration: MigrationView | undefined;
  /** The site of an agent that is at one. Home knows no decision of that site. */
  site?: string;
  /** Whether that site has no link, so that `status` may be untrue. */
  isSiteCut?: boolean;
  /** Why the agent stays on its node, or what it waits for. */
  text: string;
  /** The decision that placed the agent, with the data of that time. */
  decision: Decision | undefined;
  /** The decision that a placement from scratch would make now: it covers every node, however many there are. */
  now: Decision;
}

export interface AgentTasksView {
  running: { task: string; forMs: number } | undefined;
  /** Number of waiting tasks; `first` has the first of them. */
  waiting: number;
  /** `door`: the entry node where the task waits behind others with its key; undefined: the task waits at the host. */
  first: { task: string; priority: number; key: string; door?: NodeId; doorName?: string }[];
  setAside: { task: string; tries: number; reason: string; bytes: number }[];
  meanTaskMs: number;
  /** Number of entry nodes that did not report their waiting tasks in time; undefined: none was asked. */
  silent?: number;
}

export interface LeaderView {
  id: NodeId;
  name: string;
  admin: string;
  term: number;
}

/** State of a partition without a majority, as one of its nodes knows it. */
export interface AutonomyView {
  /** Wall clock, ms since 1970. */
  sinceMs: number;
  /** Node whose orders this node follows. */
  actingManager: NodeId;
  nodes: NodeId[];
  agents: {
    agent: string;
    branch: string | undefined;
    host: NodeId | undefined;
    keepers: readonly NodeId[];
    tasks: number;
    /** Why the agent runs on its host, or why it does not run; only the acting manager knows the latter. */
    reason: string;
  }[];
}

export interface StatusView {
  cluster: string;
  /** `quorum`: this node hears a leader that has a majority; `autonomous`: it does not. */
  mode: 'quorum' | 'autonomous';
  /** The node that answers. */
  self: NodeId;
  leader: LeaderView | undefined;
  nodes: NodeView[];
  agents: AgentView[];
  /** State of this node's partition, where `mode` is `autonomous` and this node takes part in it. */
  autonomy?: AutonomyView | undefined;
  /** Only in a cluster that is a site of another one. */
  home?: HomeLine | undefined;
  /** Only in a restored cluster that is paused: why, and how to go on. */
  paused?: string | undefined;
  /** Log index up to which this view holds. */
  index: number;
  /** The cluster version, which a program has to know to be a member. */
  logVersion?: number;
}

/** The status with numbers in place of the agents. */
export interface CountsView extends Omit<StatusView, 'agents' | 'autonomy'> {
  agents: Record<AgentView['status'], number>;
  /** Replicas of agent states that are wanted and have no node, or a node that is not alive. */
  replicasMissing: number;
  /** Agents that wait, and that a further node would take. */
  waitingForRoom: number;
  registrants: Record<RegistrantState, number>;
  log: LogCounts;
  /** The remote sites that have joined. */
  sites?: { name: string; isConnected: boolean; pending: number; agents: number }[];
  /** With a schedule: time since the last whole scheduled backup, or since the schedule was set if there is none. */
  backup?: { ageMs: number; hasFailed: boolean } | undefined;
}

/** The origin of an answer that only an agent's host can give. `branch`: a branch of the agent answered. */
export interface FromHost {
  agent: string;
  hostName: string;
  branch?: string;
}

export interface Results
  extends ModuleResults,
    SealedResults,
    CutResults,
    ScheduleResults,
    FlowResults,
    RegistrantResults,
    RestoreResults {
  status: StatusView;
  counts: CountsView;
  nodes: NodeView[];
  agents: AgentView[];
  agent: AgentView;
  deploy: { agents: AgentView[] };
  upgrade: { type: TypeView };
  cancelUpgrade: { type: TypeView };
  audit: AuditPage;
  agentTypes: TypeView[];
  agentType: TypeView;
  delete: { agent: string };
  explain: ExplanationView;
  groups: GroupView[];
  group: GroupView;
  setGroup: { group: GroupView };
  scaleGroup: { group: GroupView };
  deleteGroup: { group: string };
  unfinishedWork: UnfinishedWork;
  compareCode: { type: string; known: boolean; same: boolean };
  migrate: { agent: AgentView };
  cancelMigration: { agent: AgentView };
  setTopics: { agent: AgentView };
  recoverAgent: Omit<AgentLoss, 'index'> & { agent: string; waits?: FenceView | undefined; text: string };
  drain: { node: NodeView };
  undrain: { node: NodeView };
  invite: InvitationView;
  invitations: InvitationView[];
  invitationKey: InvitationKey;
  withdrawInvitation: InvitationView;
  removeNode: RemovedNode;
  /** A node that was a member before keeps the rights that it had. */
  redeemInvitation: Rights & { invitedBy: string };
  plan: Plan;
  applyPlan: PlanApplied;
  rebalance: RebalanceView;
  /** What a node still has to receive since its start; empty when it has settled. */
  settling: { waitsFor: string };
  orderRebalance: RebalanceView;
  timeouts: TimeoutsView;
  setTimeouts: TimeoutsView;
  keys: KeysView;
  rotateKey: KeysView;
  retireKeys: KeysView;
  reportEvent: { event: string };
  /** `from`: the previous leader; the same node when it was the leader already. */
  lead: { node: NodeId; from: NodeId };
  /**
   * `value`: the agent's result, JSON bytes. `provisional`: a branch ran the task, and its history has yet to be
   * reconciled with that of the majority.
   */
  task: { agent: string; task: string; value: Uint8Array; provisional?: true; branch?: string };
  tasks: { agent: string } & AgentTasksView;
  doorTasks: { agent: string; waiting: number; first: { task: string; priority: number; key: string }[] };
  /** `was`: status of the task when it was cancelled, perhaps by an earlier attempt of the same request. */
  taskCancel: {
    agent: string;
    task: string;
    was: 'waiting' | 'running' | 'setAside' | 'cancelled';
    provisional?: true;
    branch?: string;
  };
  /** `state`: the agent's checkpoint, JSON bytes for agents without their own `checkpoint`. */
  state: { agent: string; epoch: number; sequence: number; state: Uint8Array; provisional?: true; branch?: string };
  /** `steps`: newest first, without `state` where it is too large. */
  history: FromHost & { begins: Beginning; steps: (ChangingStep & { bytes: number; state?: Uint8Array })[] };
  /** `lines`: oldest first. */
  output: FromHost & { begins: Beginning; lines: { atMs: number; text: string }[] };
  /** `mailbox`: from `encodeMailbox`, which keeps users' JSON exact. `deliveries`: one for each of its messages. */
  mailbox: FromHost & { mailbox: Uint8Array; deliveries: Delivery[] };
  fork: {
    agent: string;
    fork: string;
    number: number;
    base: Uint8Array;
    state: Uint8Array;
    branch: BranchEntry;
  } & BranchOutputs;
  forkDelete: { agent: string; fork: string };
}

export type Outcome<T extends OperationType = OperationType> =
  /**
   * `asOf`, for reads: the log index up to which the result holds, and for how long the leader has not been heard, ms.
   */
  { ok: true; result: Results[T]; asOf?: { index: number; ageMs?: number } } | { ok: false; error: ErrorBody };

/** Takes the outcome of an operation. */
export type Done<T extends OperationType = OperationType> = (outcome: Outcome<T>) => void;

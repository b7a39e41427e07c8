import type { Amounts } from '../../../strategies/candidate.ts';
import type { Constraints } from '../../../strategies/need.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { AgentLoss } from '../../agents/model/agent-loss.ts';
import type { CrashLoop, Partition } from '../../agents/model/agent-spec.ts';
import type { BranchEntry } from '../../agents/model/branch.ts';
import type { FailuresView, FenceView, StateSize, StuckView } from '../../agents/model/inspection.ts';
import type { MigrationEnd, MigrationView } from '../../agents/model/migration.ts';
import type { DrainView, ExitReason, HealthView } from '../model/node-status.ts';
import type { NodeId } from '../wire/message.ts';
import type { LogCounts } from './metric.ts';

// What queries answer. A feature adds its fields to these interfaces with `declare module`, and fills them in `Hooks.views`.

/** A part of a list: at most `limit` items, beginning after the one with the key `after`. */
export interface Page {
  after?: string | undefined;
  limit?: number | undefined;
}

export interface AgentsAsked extends Page {
  /** Lists only the subscribers of this topic. */
  topic?: string | undefined;
}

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
  /** Size of one replica on disk; known where `size` is. */
  storedBytes?: number | undefined;
  /** Present when too many replicas are missing for an automatic recovery; known to the leader. */
  stuck: StuckView | undefined;
  /** Last time that an operator accepted the loss of state to recover the agent. */
  loss: AgentLoss | undefined;
  /** Earlier host whose fence delays the placement after an accepted loss; known to the leader. */
  waits?: FenceView | undefined;
  /** Priority, 0 to 9; higher ones are placed first. */
  priority?: number;
  /** Whether the agent may preempt less important ones. */
  preempts?: boolean;
  /** Only for agents of the runtime `remote`. `container`: id of the placement target in which the agent runs, if any. */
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
  /** One page of the dead letters, by id. `to`: the receiver, if it is a message of this agent. */
  setAside: { task: string; tries: number; reason: string; bytes: number; to?: string }[];
  setAsideCount: number;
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
  log: LogCounts;
}

/** The origin of an answer that only an agent's host can give. `branch`: a branch of the agent answered. */
export interface FromHost {
  agent: string;
  hostName: string;
  branch?: string;
}

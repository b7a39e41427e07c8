import type { Constraints } from '../../../strategies/need.ts';
import { agentPriorityDefault } from '../../kernel/model/settings.ts';
import type { TypeRuntime } from './agent-type.ts';
import type { RemoteOptions } from './placement-target.ts';

/**
 * Isolation of agents of the runtime `worker`. `agent`: each has its own thread. `type`: agents of one type share a
 * thread, which is cheaper, but all of them fail when one breaks the thread.
 */
export const isolations = ['agent', 'type'] as const;
export type Isolation = (typeof isolations)[number];

/** Behaviour of an agent in a partition without a majority. */
export const partitions = ['fenced', 'autonomous'] as const;
/**
 * `fenced`: the agent waits. `autonomous`: it continues as a branch, and the histories are reconciled after the
 * partition heals.
 */
export type Partition = (typeof partitions)[number];

/** The code of an agent type, as a request carries it. Without any of its fields, the cluster has the type. */
export interface CodeSpec extends TypeRuntime {
  /** One self-contained text. */
  source?: string | undefined;
}

/** What the owner of agents declares about them, whether they are deployed by count or belong to a group. */
export interface AgentSpec {
  agentType: string;
  strategy: string;
  capabilities: string[];
  /** Requirements on the agents' nodes besides capabilities. */
  constraints?: Constraints | undefined;
  /** Number of nodes that keep a replica of the state, 1 to 5. */
  holders: number;
  /** Topics that the agents subscribe to: each agent gets every task that is sent to one of them. */
  topics?: readonly string[] | undefined;
  /** Behaviour of the agents in a partition without a majority; `fenced` when omitted. */
  partition?: Partition | undefined;
  /** Gang scheduling: the agents are placed only when there is capacity for all of them. */
  together?: boolean | undefined;
  /** Priority, 0 to 9; agents of higher priority are placed first; `agentPriorityDefault` when omitted. */
  priority?: number | undefined;
  /** Whether the agents may preempt agents of lower priority when no node has capacity. */
  preempts?: boolean | undefined;
}

/** A number of agents to create, with their type's code if the cluster does not have it. */
export interface Deployment extends AgentSpec, CodeSpec, RemoteOptions {
  /**
   * Whether the type's agents may share threads. When omitted, a known type keeps its setting, and a new type gets
   * `agent`.
   */
  isolation?: Isolation | undefined;
  /** Time for which the type's agents know an id that a caller chose, ms. When omitted, a known type keeps its setting. */
  idsKeptMs?: number | undefined;
  /** Name of the agents: `name` alone for one agent, else `name-1`, `name-2`, …; the type's name when omitted. */
  name?: string | undefined;
  count: number;
}

/** The fields of a declaration that its records keep: those without which an agent would behave differently. */
export const agentSpecOf = (spec: AgentSpec): AgentSpec => ({
  agentType: spec.agentType,
  strategy: spec.strategy,
  capabilities: spec.capabilities,
  holders: spec.holders,
  ...((spec.priority ?? agentPriorityDefault) !== agentPriorityDefault && { priority: spec.priority }),
  ...(spec.preempts === true && { preempts: true }),
  ...(spec.constraints !== undefined && { constraints: spec.constraints }),
  ...(spec.topics !== undefined && spec.topics.length > 0 && { topics: spec.topics }),
  ...(spec.partition === 'autonomous' && { partition: spec.partition }),
  ...(spec.together === true && { together: true }),
});

/** A group as its owner declares it: a number of agents of one type that run for as long as the group exists. */
export interface GroupSpec extends AgentSpec {
  /** Name of the group. Its agents are called `<group>-1`, `<group>-2`, … */
  group: string;
  replicas: number;
}

export interface GroupRecord extends GroupSpec {
  /** Log index of the last change of the requirements. */
  since: number;
  /** The group was deleted; its record stays until its last agent is gone. */
  isLeaving?: boolean | undefined;
}

/**
 * The group of an agent. `since`: version of the group's requirements that the agent has, as the log index in the
 * group's record.
 */
export interface GroupMark {
  name: string;
  since: number;
}

/**
 * Number of agents that the client believes the group to have, 0 for no group. The command is refused if it would
 * delete agents that the client did not know of.
 */
export interface GroupCondition {
  ifReplicas?: number | undefined;
}

/** Log commands about groups. `GroupController` on the leader then creates and deletes agents to match. */
export type GroupCommand =
  /** The code defines a new type, as in `agentsCreate`. */
  | ({ kind: 'groupSet' } & CodeSpec & GroupSpec & GroupCondition)
  | ({ kind: 'groupScale'; group: string; replicas: number } & GroupCondition)
  | ({ kind: 'groupDelete'; group: string } & GroupCondition)
  /**
   * Applies the group's current requirements to an agent; `since` is their version as the proposer saw it. It is
   * accepted on a draining host too, which the agent then leaves under its new requirements.
   */
  | { kind: 'groupAdopt'; agent: string; since: number; mayDrain: true }
  /**
   * Reserves capacity for agents until they are placed: either for all of them, or all keep their earlier reservations.
   * An entry without a node releases the reservation.
   */
  | { kind: 'agentsSeat'; seats: { agent: string; node: string; boot: number }[] };

/** A group and the status of its agents. */
export interface GroupView extends GroupSpec {
  /** Names of the agents; scaling down deletes agents from the end of this list. */
  agents: string[];
  /** Number of agents that answer. */
  active: number;
  /**
   * Number of agents that still have earlier requirements of the group: their hosts do not meet the current ones, or
   * were not checked yet.
   */
  outdated: number;
  /** Why some agents have no node, or why the group is not changed as declared. */
  reason: string | undefined;
  isLeaving: boolean;
  /** See `NodeCode.retires`. */
  retires: boolean;
}

/** An agent that fails repeatedly. It is part of the agent's record until a restart stays up. */
export interface CrashLoop {
  /** Log index of the decision that first reported the crash loop. */
  readonly since: number;
  /** Wall clock of the leader at that decision, ms since 1970; for people only. */
  readonly sinceMs: number;
  /** Failures in a row, on all hosts. */
  readonly failures: number;
  /** Those of the failures that came before the placement of `epoch`. */
  readonly earlier: number;
  readonly epoch: number;
  /** Placements in a row that failed before that of `epoch`. */
  readonly placements: number;
  /** Reason of the last failure. */
  readonly reason: string;
  /** Time of the next or latest restart: wall clock of the leader, ms since 1970. */
  readonly nextMs: number;
}

/** Log commands about crash loops. `epoch`: the epoch of the placement that they refer to. */
export type CrashLoopCommand =
  | {
      kind: 'agentCrashLooping';
      agent: string;
      epoch: number;
      failures: number;
      earlier: number;
      placements: number;
      reason: string;
      retryInMs: number;
    }
  | { kind: 'agentHealed'; agent: string; epoch: number };

import type { Constraints } from '../../../strategies/need.ts';
import { agentPriorityDefault } from '../../kernel/model/settings.ts';
import type { RemoteOptions } from './remote-spec.ts';
import type { TypeRuntime } from './type-capability.ts';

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
  /** Gang scheduling: the agents are placed only when there is room for all of them. */
  together?: boolean | undefined;
  /** Priority, 0 to 9; agents of higher priority are placed first; `agentPriorityDefault` when omitted. */
  priority?: number | undefined;
  /** Whether the agents may preempt agents of lower priority when no node has room. */
  preempts?: boolean | undefined;
}

/** A number of agents to create, with their type's code if the cluster does not have it. */
export interface Deployment extends AgentSpec, CodeSpec, RemoteOptions {
  /**
   * Whether the type's agents may share threads. When omitted, a known type keeps its setting, and a new type gets
   * `agent`.
   */
  isolation?: Isolation | undefined;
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

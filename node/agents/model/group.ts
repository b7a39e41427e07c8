import type { AgentSpec, CodeSpec } from './agent-spec.ts';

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
   * Applies the group's present requirements to an agent; `since` is their version as the proposer saw it. This is
   * possible on a host that is being drained, which the agent then leaves by its new requirements. Nodes of the first
   * release would otherwise refuse that.
   */
  | { kind: 'groupAdopt'; agent: string; since: number; mayDrain: true }
  /**
   * Reserves room for agents until they are placed: either for all of them, or all keep their earlier reservations. An
   * entry without a node releases the reservation.
   */
  | { kind: 'agentsSeat'; seats: { agent: string; node: string; boot: number }[] };

/** A group and the status of its agents. */
export interface GroupView extends GroupSpec {
  /** Names of the agents; scaling down deletes agents from the end of this list. */
  agents: string[];
  /** Number of agents that answer. */
  active: number;
  /**
   * Number of agents that still have earlier requirements of the group: their hosts do not meet the present ones, or
   * were not checked yet.
   */
  outdated: number;
  /** Why some agents have no node, or why the group is not changed as declared. */
  reason: string | undefined;
  isLeaving: boolean;
}

import type { NodeId } from '../../kernel/wire/message.ts';
import type { Deployment } from './agent-spec.ts';

/**
 * Maximum number of agents that a plan places, and of agents that it lists as unplaced: bounds how long the leader is
 * busy with a plan.
 */
export const plannedMax = 1_000;

/** Change whose effect is to be planned. */
export type PlanAsked =
  | { kind: 'deploy'; deploy: Deployment }
  | { kind: 'drain'; node: NodeId }
  /** Loss of these nodes and of all nodes on these sites at once, or else of a remote site. */
  | { kind: 'lose'; nodes: NodeId[]; sites: string[]; remoteSite?: string }
  | { kind: 'rebalance' };

export interface PlanMove {
  agent: string;
  /** Undefined for a new agent. */
  from: NodeId | undefined;
  to: NodeId;
  reason: string;
  /** Size of the agent's state, as its host last reported; undefined when unknown. */
  bytes: number | undefined;
  /** Estimated time that the agent's tasks would wait, ms: the measured duration of moves and recoveries. */
  pauseMs: number;
  /** The agents that would be preempted for this one; omitted when there are none. */
  preempted?: string[] | undefined;
}

/** An agent that would run on no node, or would stay on a node that should be emptied. */
export interface Unplaced {
  agent: string;
  from: NodeId | undefined;
  reason: string;
}

export interface NodeLoad {
  agents: number;
  /** Share of the node's capacity that the log has reserved, in percent. */
  full: number;
}

export interface PlannedNode {
  node: NodeId;
  name: string;
  before: NodeLoad;
  /** Undefined when the node is lost. */
  after: NodeLoad | undefined;
}

/** Effect of a loss of nodes on the quorum of voters. */
export interface VotersLeft {
  lost: NodeId[];
  left: number;
  /** Number of voters in a majority. */
  needed: number;
}

/** An agent that would be lost with its site, and where another one like it could start: at home, at a site, or nowhere. */
export interface LostAgent {
  agent: string;
  type: string;
  node?: NodeId;
  site?: string;
  /** Why home, and the sites, have no place for it. */
  reason?: string;
}

/** The loss of a remote site, according to its last status report. No other cluster has the states of its agents. */
export interface SiteLoss {
  site: string;
  /** Time of the last status report, ms since 1970; undefined while the site is connected. */
  cutSinceMs: number | undefined;
  intentsPending: number;
  agents: LostAgent[];
}

/** Result of a dry run: nothing in it has been carried out. */
export interface Plan {
  /** Log index for which the plan was made. */
  version: number;
  moves: PlanMove[];
  unplaced: Unplaced[];
  /** Only in the plan of a drain: what the drain would wait for until an operator acts. Empty if it can finish. */
  obstacles?: string[];
  /** Why a rebalance moves nothing. */
  stays?: string | undefined;
  /**
   * What is missing from the plan because making it complete would keep the leader busy for too long; undefined when it
   * is complete.
   */
  cut: string | undefined;
  /**
   * States that would be copied to other nodes: their number, the bytes of those with a known size, and the number of
   * those without.
   */
  copies: { states: number; bytes: number; unknown: number };
  nodes: PlannedNode[];
  /** Only in the plan of a loss. */
  voters: VotersLeft | undefined;
  /** Only in the plan for the loss of a remote site. */
  remoteSite?: SiteLoss;
}

/** A plan to carry out: the log index for which it was made, and the target of each agent. */
export interface PlanToApply {
  /** Request id that the client chooses: the same request sent twice takes effect once. */
  request?: string | undefined;
  /** Hash of the request's content. */
  contentHash?: number | undefined;
  version: number;
  moves: { agent: string; to: NodeId }[];
}

/** A move from a plan that was applied, and that has not begun. */
export interface PlannedMove {
  from: NodeId;
  to: NodeId;
  /** The move empties a node that is being drained: it is dropped if the drain is undone. */
  drains: boolean;
}

/** Log command that applies a plan. The plan of a drain comes with `drainBegin` instead. */
export type PlanCommand = { kind: 'planApply' } & PlanToApply;

import type { PlanToApply } from '../../agents/model/plan.ts';
import type { NodeId } from '../wire/message.ts';

/** A node that is being emptied of agents, replicas of state, leadership and needed votes. */
export interface Drain {
  /** Log index of the decision that began the drain or changed its deadline. */
  since: number;
  /** Time within which the drain should end, ms; undefined: no deadline. */
  deadlineMs: number | undefined;
  /** An operator requested the drain: it continues after a restart of the node. */
  asked: boolean;
  /** The present process of the node was asked to stop: the node leaves when the drain is done or overdue. */
  stopping: boolean;
  /** What the drain waited for when its deadline passed; the drain continues all the same. */
  overdue: string[] | undefined;
  /** Nothing is left on the node that others need or could take. */
  done: boolean;
}

/** Log commands about drains. */
export type DrainCommand =
  | {
      kind: 'drainBegin';
      node: NodeId;
      /** Number of the start that was asked to stop; undefined when an operator requested the drain. */
      boot: number | undefined;
      deadlineMs: number | undefined;
      /** Targets of the node's agents, if the drain carries out a plan. */
      plan?: PlanToApply | undefined;
    }
  | { kind: 'drainUndo'; node: NodeId }
  | { kind: 'drainOverdue'; node: NodeId; since: number; waitsFor: string[] }
  | { kind: 'drainDone'; node: NodeId; since: number; kept: string[] };

/** Progress of a drain, for people and programs. */
export interface DrainView {
  stopping: boolean;
  deadlineMs: number | undefined;
  overdue: boolean;
  done: boolean;
  /** Agents that are still on the node, or on their way from it. */
  agents: number;
  /** Other agents whose state the node keeps until other nodes have a replica. */
  states: number;
  /** What the drain waits for and why; empty when nothing is left. */
  waitsFor: string[];
  /**
   * Replicas that stay on the node because they are no longer needed and no other node could take them, and forks that
   * no other node keeps.
   */
  kept: string[];
}

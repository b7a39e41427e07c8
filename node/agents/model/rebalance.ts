import type { Evenness } from '../../../strategies/planner/scales.ts';

/** Orders of an operator: to rebalance at once, to suspend rebalancing, or to resume it. */
export const rebalanceWishes = ['now', 'suspend', 'resume'] as const;
export type RebalanceWish = (typeof rebalanceWishes)[number];

/** Orders of operators, as recorded in the log. */
export interface RebalanceOrders {
  readonly suspended: boolean;
  /** Log index of the last order to rebalance at once; 0: there was none. */
  readonly askedAt: number;
}

export interface RebalanceCommand {
  kind: 'rebalanceOrder';
  wish: RebalanceWish;
}

/** How evenly the agents are spread, and the state of the rebalancer, for people and programs. */
export interface RebalanceView {
  /**
   * `waiting`: other work comes first; `due`: a rebalance is about to begin; `idle`: the agents are balanced, or the
   * next rebalance is not due yet.
   */
  phase: 'suspended' | 'waiting' | 'due' | 'moving' | 'idle';
  text: string;
  /** How evenly the nodes are filled. */
  fullness: Evenness;
  /** Progress of the present rebalance. */
  moves: { done: number; failed: number; all: number } | undefined;
  /** In a cluster with registrants: how evenly these are filled, and what a rebalance would move between them now. */
  containers?: { fullness: Evenness; moves: { agent: string; from: string; to: string }[] } | undefined;
}

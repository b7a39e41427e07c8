import type { Candidate } from './candidate.ts';
import type { Need } from './need.ts';
import type { ReasonCode } from './reason.ts';

export interface Ranked {
  node: string;
  name: string;
  /** 0 to 100; higher is better. Where a type is spread, the score decides only among equally crowded nodes. */
  score: number;
  /** Explains the score by its parts. */
  why: string;
}

export interface Rejected {
  node: string;
  name: string;
  reason: string;
  /**
   * The change that would help, as text: "fits with 200 MB more memory". Missing when no change helps.
   */
  hint?: string;
}

/** Number of rejected nodes by the first reason that applied. */
export type Rejections = Readonly<Partial<Record<ReasonCode, number>>>;

/** The result of a placement and its reasons: every node considered is in exactly one of the two lists. */
export interface Decision {
  strategy: string;
  /** The chosen node, or none when every node was rejected. */
  node: string | undefined;
  /** Feasible nodes, best first. */
  ranked: Ranked[];
  /** Rejected nodes. If all were rejected, those that need the least change come first. */
  rejected: Rejected[];
  /** Number of nodes that were left out of each list. */
  omitted?: { ranked: number; rejected: number };
  /** Rejection counts of the nodes that are not listed. */
  rejections?: Rejections;
  /** An operator chose the node, whatever the ranking says. */
  ordered?: boolean;
  /** For an agent that runs in a container beside its node: the choice among those containers, which comes first. */
  containers?: Decision;
}

/**
 * Number of agents of the type on the candidate's site, and on the eligible sites with the fewest and the most of them.
 */
export interface SiteStanding {
  readonly count: number;
  readonly least: number;
  readonly most: number;
}

/** The part of a feasible node's situation that depends on the other nodes. */
export interface Standing {
  /** Number of feasible nodes whose turn comes earlier. */
  readonly turnsUntil: number;
  readonly feasible: number;
  readonly site: SiteStanding;
}

/**
 * Scores feasible nodes in up to three parts. Each part depends on its arguments only, so that an index can find the
 * best node without checking all of them. Each part is an integer, and their sum is between 0 and `scoreMax`. All
 * functions are pure.
 */
export interface Strategy {
  readonly name: string;
  /** Whether nodes with fewer agents of the type come first, whatever their scores. A mix with weights ignores this. */
  readonly spreadsType?: boolean;
  /** The score of the node by itself. */
  score?(candidate: Candidate, need: Need): number;
  /** The score that all nodes of a site share; only used for needs with `spread`. */
  siteScore?(site: SiteStanding): number;
  /** The score of a node's turn: never higher for a later turn. */
  turnScore?(turnsUntil: number, feasible: number): number;
  /** The reason for the score, for display. */
  why(candidate: Candidate, need: Need, standing: Standing): string;
}

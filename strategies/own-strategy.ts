import type { Candidate } from './candidate.ts';
import type { Need } from './need.ts';
import { scoreOf } from './score.ts';
import type { Strategy } from './strategy.ts';

/**
 * A placement strategy that an operator supplies. Its functions are pure: the same arguments give the same result on
 * every node.
 */
export interface OwnStrategy {
  /** The name that deployments use. */
  readonly name: string;
  /** How well a feasible node suits the agent: 0 to 1, higher is better. */
  score(node: Candidate, need: Need): number;
  /** The reason for the score, for display. */
  why?(node: Candidate, need: Need): string;
}

const namePattern = /^[a-z][a-z0-9_]{0,62}$/;
const whyLengthMax = 200;

/** Validates the default export of a module: returns what is wrong, or undefined when it is a strategy. */
export function whatIsWrongWithStrategy(exported: unknown): string | undefined {
  if (typeof exported !== 'object' || exported === null) return 'its default export is no object';
  const { name, score, why } = exported as Partial<Record<keyof OwnStrategy, unknown>>;
  if (typeof name !== 'string' || !namePattern.test(name)) return 'its "name" is not small letters, digits and "_"';
  if (typeof score !== 'function') return 'it has no function "score"';
  return why === undefined || typeof why === 'function' ? undefined : 'its "why" is no function';
}

/**
 * Adapts an operator's strategy to the interface of the built-in ones. A score that throws or is not a number counts as
 * 0: such an error must neither crash the leader nor prevent placements.
 */
export function strategyOf(own: OwnStrategy): Strategy {
  const shareOf = (node: Candidate, need: Need): number => {
    try {
      const share = Number(own.score(node, need));
      return Number.isNaN(share) ? 0 : share;
    } catch {
      return 0;
    }
  };
  return {
    name: own.name,
    score: (node, need) => scoreOf(shareOf(node, need), 0),
    why(node, need) {
      try {
        return (
          String(own.why?.(node, need) ?? shareOf(node, need).toFixed(3)).slice(0, whyLengthMax) || 'no reason given'
        );
      } catch (error) {
        return `its function "why" failed: ${String(error).slice(0, whyLengthMax)}`;
      }
    },
  };
}

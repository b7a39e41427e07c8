import type { Candidate } from '../candidate.ts';

/** Stands for a match or a node where there is none. */
export const none = -1;

/**
 * Bracket says which nodes meet in a tournament in which each machine and each site is a subtree. Matches are numbers:
 * the first ones are the nodes themselves, by rank. A machine or a site has the number of its last match.
 */
export class Bracket {
  /** By match: the match that its winner plays next; `none` after the final. */
  readonly next: Int32Array;
  /** By match: the match against whose winner its winner plays next. */
  readonly rival: Int32Array;
  /** By rank. */
  readonly machine: Int32Array;
  /** By rank. */
  readonly site: Int32Array;
  /** By name. */
  readonly sites = new Map<string, number>();
  readonly final: number;
  #matchCount: number;

  /** `candidates`: in the order of their ids. */
  constructor(candidates: readonly Candidate[]) {
    const { length } = candidates;
    this.next = new Int32Array(2 * length).fill(none);
    this.rival = new Int32Array(2 * length).fill(none);
    this.machine = new Int32Array(length);
    this.site = new Int32Array(length);
    this.#matchCount = length;
    const at = (rank: number): Candidate => candidates[rank] as Candidate;
    for (const [name, onSite] of Map.groupBy(candidates.keys(), (rank) => at(rank).site)) {
      const machines = [...Map.groupBy(onSite, (rank) => at(rank).machine || rank).values()].map((onMachine) => {
        const machine = this.#join(onMachine);
        for (const rank of onMachine) this.machine[rank] = machine;
        return machine;
      });
      const site = this.#join(machines);
      for (const rank of onSite) this.site[rank] = site;
      this.sites.set(name, site);
    }
    this.final = length === 0 ? none : this.#join([...this.sites.values()]);
  }

  /** Joins matches, of which there is at least one, into a balanced tree; returns its last match. */
  #join(matches: readonly number[], from = 0, to = matches.length): number {
    if (to - from === 1) return matches[from] as number;
    const middle = (from + to) >> 1;
    const left = this.#join(matches, from, middle);
    const right = this.#join(matches, middle, to);
    const match = this.#matchCount++;
    this.next[left] = match;
    this.next[right] = match;
    this.rival[left] = right;
    this.rival[right] = left;
    return match;
  }
}

const brackets = new WeakMap<readonly Candidate[], Bracket>();

/**
 * The bracket of a list of nodes, which all rankings of that list share. A node that changes its machine or its site
 * needs a new list.
 */
export function bracketOf(candidates: readonly Candidate[]): Bracket {
  const bracket = brackets.get(candidates) ?? new Bracket(candidates);
  brackets.set(candidates, bracket);
  return bracket;
}

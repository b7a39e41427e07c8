import type { Candidate } from '../candidate.ts';
import { type Bracket, bracketOf, none } from './bracket.ts';
import { infeasible } from './score-tree.ts';

/**
 * TypeSpread orders nodes by the agents of one type on the node, then on its machine, then on its site, then by score.
 * The nodes play a tournament in which each machine and each site is a subtree. A new count of a machine changes no
 * result inside that subtree, so a change replays only the matches between one node and the final.
 *
 * Every reservation reaches the tournaments of all types. With an object for each match, most of the time went into
 * cache misses, so the results are in arrays of numbers.
 *
 * The spread is an order and not a weight, because some difference in load outweighs any weight: a node that has just
 * restarted would get all agents of a new type.
 */
export class TypeSpread {
  readonly #agentType: string;
  readonly #candidates: readonly Candidate[];
  readonly #bracket: Bracket;
  /** By match: the rank of the best feasible node at or below the match, or `none`. */
  readonly #winners: Int32Array;
  /** Number of agents of the type, by the match that stands for a node, a machine or a site. */
  readonly #counts: Int32Array;
  /** By rank. */
  readonly #scores: Float64Array;

  /** `candidates`: in the order of their ids. No node is feasible until `update` gives it a score. */
  constructor(agentType: string, candidates: readonly Candidate[]) {
    const bracket = bracketOf(candidates);
    this.#agentType = agentType;
    this.#candidates = candidates;
    this.#bracket = bracket;
    this.#winners = new Int32Array(bracket.next.length).fill(none);
    this.#counts = new Int32Array(bracket.next.length);
    this.#scores = new Float64Array(candidates.length).fill(infeasible);
  }

  /** Takes in the score of a node, or `infeasible`, and counts its agents again. */
  update(rank: number, score: number): void {
    const { byType, draining } = this.#candidates[rank] as Candidate;
    // The agents of a draining node are about to leave, and must not keep each other off the rest of its machine.
    const change = (draining ? 0 : (byType?.get(this.#agentType) ?? 0)) - this.#count(rank);
    if (change === 0 && score === this.#scores[rank]) return;
    if (change !== 0) this.#add(rank, change);
    this.#scores[rank] = score;
    const { next, rival } = this.#bracket;
    const winners = this.#winners;
    let winner = score === infeasible ? none : rank;
    for (let match = rank; match !== none; match = next[match] as number) {
      // A new score alone changes nothing beyond a match that the same other node wins again.
      if (change === 0 && winner !== rank && winner === winners[match]) return;
      winners[match] = winner;
      winner = this.#better(winner, this.#winnerOf(rival[match] as number));
    }
  }

  #add(rank: number, change: number): void {
    const machine = this.#bracket.machine[rank] as number;
    const site = this.#bracket.site[rank] as number;
    (this.#counts[rank] as number) += change;
    // A machine with one node, or a site with one machine, is the same match as that part.
    if (machine !== rank) (this.#counts[machine] as number) += change;
    if (site !== machine) (this.#counts[site] as number) += change;
  }

  #count(match: number | undefined): number {
    return this.#counts[match as number] as number;
  }

  #winnerOf(match: number): number {
    return match === none ? none : (this.#winners[match] as number);
  }

  #better(rank: number, other: number): number {
    if (rank === none) return other;
    if (other === none) return rank;
    const scores = this.#scores;
    const order = this.compare(rank, other) || (scores[other] as number) - (scores[rank] as number) || rank - other;
    return order < 0 ? rank : other;
  }

  /** The best feasible node; with `sites`, the best one on these sites. */
  first(sites?: readonly string[]): { rank: number; total: number } | undefined {
    const matches = sites?.map((site) => this.#bracket.sites.get(site) ?? none) ?? [this.#bracket.final];
    let rank = none;
    for (const match of matches) rank = this.#better(rank, this.#winnerOf(match));
    return rank === none ? undefined : { rank, total: this.#scores[rank] as number };
  }

  /** Below 0 when the first node is less crowded than the second. */
  compare(rank: number, other: number): number {
    const { machine, site } = this.#bracket;
    return (
      this.#count(rank) - this.#count(other) ||
      this.#count(machine[rank]) - this.#count(machine[other]) ||
      this.#count(site[rank]) - this.#count(site[other])
    );
  }

  /** Whether an agent that counts on `from` would have more of its type around it on another node. */
  wouldCrowd(from: number, to: number): boolean {
    const { machine, site } = this.#bracket;
    const more = (left: number | undefined, entered: number | undefined): number =>
      left === entered ? 0 : this.#count(entered) - (this.#count(left) - 1);
    return (more(from, to) || more(machine[from], machine[to]) || more(site[from], site[to])) > 0;
  }

  /** Says why a node comes before another, more crowded one. */
  whyBefore(rank: number, other: number): string {
    const { name } = this.#candidates[other] as Candidate;
    const lead = `spreads type ${this.#agentType}:`;
    if (this.#count(rank) !== this.#count(other))
      return `${lead} ${this.#count(rank)} on this node, ${this.#count(other)} on ${name}`;
    const on = (level: 'machine' | 'site', node: number): number => this.#count(this.#bracket[level][node]);
    const level = on('machine', rank) === on('machine', other) ? 'site' : 'machine';
    return `${lead} ${on(level, rank)} on this ${level}, ${on(level, other)} on the ${level} of ${name}`;
  }
}

import type { Candidate } from '../candidate.ts';
import { infeasible } from './score-tree.ts';

/** A node, a machine or a site. */
interface Domain {
  /** Number of agents of the type. */
  count: number;
}

/** A match of the tournament. A leaf is a node, and has no sides. */
interface Match {
  /** The best feasible node at or below this match. */
  winner: Entrant | undefined;
  parent: Match | undefined;
  readonly left: Match | undefined;
  readonly right: Match | undefined;
}

interface Entrant extends Domain, Match {
  readonly rank: number;
  readonly machine: Domain;
  readonly site: Domain;
  score: number;
}

const byCrowding = (a: Entrant, b: Entrant): number =>
  a.count - b.count || a.machine.count - b.machine.count || a.site.count - b.site.count;

function better(a: Entrant | undefined, b: Entrant | undefined): Entrant | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return (byCrowding(a, b) || b.score - a.score || a.rank - b.rank) < 0 ? a : b;
}

/** Joins matches, of which there is at least one, into a balanced tree. */
function joined(matches: readonly Match[], from = 0, to = matches.length): Match {
  if (to - from === 1) return matches[from] as Match;
  const middle = (from + to) >> 1;
  const left = joined(matches, from, middle);
  const right = joined(matches, middle, to);
  const match = { winner: better(left.winner, right.winner), parent: undefined, left, right };
  left.parent = match;
  right.parent = match;
  return match;
}

/**
 * TypeSpread orders nodes by the agents of one type on the node, then on its machine, then on its site, then by score
 * (ADR 79). The nodes play a tournament in which each machine and each site is a subtree. A new count of a machine
 * changes no result inside that subtree, so a change replays only the matches between one node and the final.
 */
export class TypeSpread {
  readonly #agentType: string;
  readonly #candidates: readonly Candidate[];
  readonly #entrants: Entrant[] = [];
  /** The last match of each site. */
  readonly #sites = new Map<string, Match>();
  readonly #final: Match | undefined;

  /** `candidates`: in the order of their ids. No node is feasible until `update` gives it a score. */
  constructor(agentType: string, candidates: readonly Candidate[]) {
    this.#agentType = agentType;
    this.#candidates = candidates;
    const at = (rank: number): Candidate => candidates[rank] as Candidate;
    for (const [name, onSite] of Map.groupBy(candidates.keys(), (rank) => at(rank).site)) {
      const site = { count: 0 };
      const machines = [...Map.groupBy(onSite, (rank) => at(rank).machine || rank).values()];
      this.#sites.set(name, joined(machines.map((ranks) => this.#enter(ranks, site))));
    }
    this.#final = candidates.length === 0 ? undefined : joined([...this.#sites.values()]);
  }

  #enter(ranks: readonly number[], site: Domain): Match {
    const machine = { count: 0 };
    const entrants = ranks.map((rank) => {
      const entrant: Entrant = {
        winner: undefined,
        parent: undefined,
        left: undefined,
        right: undefined,
        rank,
        machine,
        site,
        count: 0,
        score: infeasible,
      };
      this.#entrants[rank] = entrant;
      return entrant;
    });
    return joined(entrants);
  }

  /** Takes in the score of a node, or `infeasible`, and counts its agents again. */
  update(rank: number, score: number): void {
    const entrant = this.#entrants[rank] as Entrant;
    const { byType, draining } = this.#candidates[rank] as Candidate;
    // The agents of a draining node are about to leave, and must not keep each other off the rest of its machine.
    const change = (draining ? 0 : (byType?.get(this.#agentType) ?? 0)) - entrant.count;
    if (change === 0 && score === entrant.score) return;
    entrant.count += change;
    entrant.machine.count += change;
    entrant.site.count += change;
    entrant.score = score;
    entrant.winner = score === infeasible ? undefined : entrant;
    for (let match = entrant.parent; match !== undefined; match = match.parent) {
      match.winner = better(match.left?.winner, match.right?.winner);
    }
  }

  /** The best feasible node; with `sites`, the best one on these sites. */
  first(sites?: readonly string[]): { rank: number; score: number } | undefined {
    if (sites === undefined) return this.#final?.winner;
    return sites.map((site) => this.#sites.get(site)?.winner).reduce(better, undefined);
  }

  /** Below 0 when the first node is less crowded than the second. */
  compare(rank: number, other: number): number {
    return byCrowding(this.#entrants[rank] as Entrant, this.#entrants[other] as Entrant);
  }

  /** Whether an agent that counts on `from` would have more of its type around it on another node. */
  wouldCrowd(from: number, to: number): boolean {
    const here = this.#entrants[from] as Entrant;
    const there = this.#entrants[to] as Entrant;
    const more = (left: Domain, entered: Domain): number => (left === entered ? 0 : entered.count - (left.count - 1));
    return (more(here, there) || more(here.machine, there.machine) || more(here.site, there.site)) > 0;
  }

  /** Says why a node comes before another, more crowded one. */
  whyBefore(rank: number, other: number): string {
    const own = this.#entrants[rank] as Entrant;
    const theirs = this.#entrants[other] as Entrant;
    const { name } = this.#candidates[other] as Candidate;
    const lead = `spreads type ${this.#agentType}:`;
    if (own.count !== theirs.count) return `${lead} ${own.count} on this node, ${theirs.count} on ${name}`;
    const level = own.machine.count === theirs.machine.count ? 'site' : 'machine';
    return `${lead} ${own[level].count} on this ${level}, ${theirs[level].count} on the ${level} of ${name}`;
  }
}

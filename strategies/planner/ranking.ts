import { byNode, type Candidate } from '../candidate.ts';
import { type Filter, filtersFor } from '../feasibility.ts';
import { byNearness, type WayOut, wayOut } from '../hint.ts';
import { hasTurns, isSpreadByType, type Mix, nodeTotal, siteTotal, turnTotal, whyTotal } from '../mix.ts';
import type { Need, PlacementRequest } from '../need.ts';
import { type Reason, type ReasonCode, reasonText } from '../reason.ts';
import { shownScore } from '../score.ts';
import { SiteSpread } from '../site-spread.ts';
import type { Decision, Rejected, Rejections, SiteStanding, Standing } from '../strategy.ts';
import { infeasible, ScoreTree } from './score-tree.ts';
import { TypeSpread } from './type-spread.ts';

/** The summary of a decision: the chosen node, the runners-up, and the number of rejected nodes by reason. */
export interface Choice {
  node: string | undefined;
  /** 0 to 100; 0 when there is no node. */
  score: number;
  /** Says that the spread of the type decided against the node with the best score; undefined when it did not. */
  spreading?: string | undefined;
  next: readonly { node: string; score: number }[];
  /** Number of nodes that could take the agent. */
  feasible: number;
  /** Shared between choices while nothing changes. */
  rejected: Rejections;
}

/** The node that a choice would name, and the node with the best score. They differ only where a type is spread. */
export interface Leaders {
  chosen: string;
  byScore: string;
}

/** The nodes of one site, or all nodes when the agents of the type are not spread over sites. */
interface Site {
  readonly name: string;
  /** Positions of the nodes; their scores are in the same order. */
  readonly ranks: readonly number[];
  readonly scores: ScoreTree;
  /** Number of nodes that could take the agent if they had room. */
  eligible: number;
  /** Number of agents of the type. */
  ofType: number;
}

interface Pick {
  rank: number;
  total: number;
}

const fits = 0;
/** Number of nodes in a choice: the chosen one and two runners-up. */
const picksMax = 3;
const anywhere = new SiteSpread(new Map(), []);

const byTotal = (a: Pick, b: Pick): number => b.total - a.total || a.rank - b.rank;

/** The best of all picks, without sorting the others. */
function firstOf(all: readonly Pick[]): Pick[] {
  const first: Pick[] = [];
  for (const pick of all) {
    const at = first.findLastIndex((better) => byTotal(better, pick) < 0) + 1;
    if (at < picksMax) first.splice(at, 0, pick);
    if (first.length > picksMax) first.pop();
  }
  return first;
}

/**
 * Filters and scores all nodes for agents with the same need and the same mix of strategies. A caller that keeps a
 * ranking reports each node that changed, so that a decision does not have to examine the others again.
 */
export class Ranking {
  readonly #mix: Mix;
  readonly #need: Need;
  readonly #candidates: readonly Candidate[];
  readonly #filters: readonly Filter[];
  /** Number of filters whose result depends on the node only. They come first. */
  readonly #fixedCount: number;
  readonly #hasTurns: boolean;
  /** Only where agents are spread by type. Such a strategy has neither turns nor scores of sites. */
  readonly #typeSpread: TypeSpread | undefined;
  readonly #sites: Site[] = [];
  // The next four are by rank. Each reservation reaches all rankings, and an object per node cost a cache miss in each.
  /** Position of the node's site in `#sites`. */
  readonly #siteAt: Int32Array;
  /** Position of the node in its site. */
  readonly #leaves: Int32Array;
  /** Position of the first filter that rejects the node, plus 1; `fits` when none does. */
  readonly #codes: Uint8Array;
  /** Number of agents of the type. */
  readonly #ofType: Int32Array;
  /** Number of nodes by code. */
  readonly #counts: number[];
  #lastRejections: Rejections | undefined;

  /** `candidates`: in the order of their ids. */
  constructor(mix: Mix, need: Need, candidates: readonly Candidate[]) {
    this.#mix = mix;
    this.#need = need;
    this.#candidates = candidates;
    this.#filters = filtersFor(need);
    this.#fixedCount = this.#filters.filter(({ fixed }) => fixed).length;
    this.#hasTurns = hasTurns(mix);
    this.#typeSpread = isSpreadByType(mix, need) ? new TypeSpread(need.agentType, candidates) : undefined;
    this.#siteAt = new Int32Array(candidates.length);
    this.#leaves = new Int32Array(candidates.length);
    this.#ofType = new Int32Array(candidates.length);
    // Until a node is examined, it counts as rejected by the first filter.
    this.#codes = new Uint8Array(candidates.length).fill(1);
    this.#counts = [0, candidates.length, ...this.#filters.slice(1).map(() => 0)];
    const ranks = [...candidates.keys()];
    const siteOf = (rank: number): string => (need.spread === undefined ? '' : (candidates[rank] as Candidate).site);
    for (const [name, there] of Map.groupBy(ranks, siteOf)) {
      for (const [leaf, rank] of there.entries()) {
        this.#siteAt[rank] = this.#sites.length;
        this.#leaves[rank] = leaf;
      }
      this.#sites.push({ name, ranks: there, scores: new ScoreTree(there.length), eligible: 0, ofType: 0 });
    }
    for (const rank of ranks) this.update(rank);
  }

  /** Examines a node again after a change. `isNewProfile`: whether more changed than the agents on the node. */
  update(rank: number, isNewProfile = true): void {
    const candidate = this.#candidates[rank] as Candidate;
    const site = this.#siteOf(rank);
    const before = this.#codes[rank] as number;
    const mayFit = isNewProfile || this.#isEligible(before);
    const code = mayFit ? this.#firstRejecting(candidate, isNewProfile ? 0 : this.#fixedCount) : before;
    if (code !== before) {
      (this.#counts[before] as number) -= 1;
      (this.#counts[code] as number) += 1;
      site.eligible += Number(this.#isEligible(code)) - Number(this.#isEligible(before));
      this.#codes[rank] = code;
      this.#lastRejections = undefined;
    }
    if (this.#need.spread !== undefined) {
      const ofType = candidate.byType?.get(this.#need.agentType) ?? 0;
      site.ofType += ofType - (this.#ofType[rank] as number);
      this.#ofType[rank] = ofType;
    }
    const score = code === fits ? nodeTotal(this.#mix, candidate, this.#need) : infeasible;
    if (code === fits || before === fits) site.scores.set(this.#leaves[rank] as number, score);
    this.#typeSpread?.update(rank, score);
  }

  #siteOf(rank: number): Site {
    return this.#sites[this.#siteAt[rank] as number] as Site;
  }

  #scoreOf(rank: number): number {
    return this.#siteOf(rank).scores.scoreOf(this.#leaves[rank] as number);
  }

  /** Whether the move of an agent from one node to another would bring agents closer together that are to be spread. */
  wouldCrowd(from: number, to: number): boolean {
    return this.#typeSpread?.wouldCrowd(from, to) === true;
  }

  #firstRejecting(candidate: Candidate, from: number): number {
    const filters = this.#filters;
    for (let at = from; at < filters.length; at++)
      if (filters[at]?.rejects(candidate, this.#need) === true) return at + 1;
    return fits;
  }

  #isEligible(code: number): boolean {
    return code === fits || code > this.#fixedCount;
  }

  /** Chooses a node, in a time that hardly depends on the number of nodes. */
  choose(turn: number): Choice {
    const sites = this.#spread();
    // Turns run across all sites, while each site has its own scores.
    const needsAll = this.#hasTurns && sites !== anywhere;
    const picks = needsAll ? firstOf(this.#all(turn, sites)) : this.#first(turn, sites);
    const listed = picks.map(({ rank, total }) => ({
      node: (this.#candidates[rank] as Candidate).node,
      score: shownScore(total),
    }));
    const [first, ...next] = listed;
    const spreading = this.#whySpread(picks[0], turn, sites);
    return { node: first?.node, score: first?.score ?? 0, spreading, next, ...this.#tally(sites) };
  }

  /**
   * The leading nodes, without the cost of runners-up and reasons. Only for a strategy without turns. A `barred` node
   * takes time only if it would lead: it is hidden until the others are found.
   */
  leaders(barred?: ReadonlySet<string>): Leaders | undefined {
    const sites = this.#spread();
    const nodeOf = ({ rank }: Pick): string => (this.#candidates[rank] as Candidate).node;
    const hidden: [rank: number, score: number][] = [];
    const firstOpen = (best: () => Pick | undefined): string | undefined => {
      for (let pick = best(); pick !== undefined; pick = best()) {
        if (!barred?.has(nodeOf(pick))) return nodeOf(pick);
        hidden.push([pick.rank, this.#scoreOf(pick.rank)]);
        this.#show(pick.rank, infeasible);
      }
      return undefined;
    };
    const byScore = firstOpen(() => this.#bestByScore(0, sites));
    const chosen = firstOpen(() => this.#best(0, sites));
    for (const [rank, score] of hidden) this.#show(rank, score);
    return chosen === undefined || byScore === undefined ? undefined : { chosen, byScore };
  }

  #whySpread(chosen: Pick | undefined, turn: number, sites: SiteSpread): string | undefined {
    if (this.#typeSpread === undefined || chosen === undefined) return undefined;
    const { rank } = this.#bestByScore(turn, sites) as Pick;
    return rank === chosen.rank ? undefined : this.#typeSpread.whyBefore(chosen.rank, rank);
  }

  /** The full decision: every node with its score or the reason for its rejection. */
  explain(turn: number): Decision {
    const sites = this.#spread();
    const picks = this.#all(turn, sites);
    picks.sort((a, b) => this.#typeSpread?.compare(a.rank, b.rank) || b.total - a.total || a.rank - b.rank);
    const spreading = this.#whySpread(picks[0], turn, sites);
    const ranked = picks.map(({ rank, total, standing }, at) => {
      const candidate = this.#candidates[rank] as Candidate;
      const scored = whyTotal(this.#mix, candidate, this.#need, standing);
      const why = at === 0 && spreading !== undefined ? `${spreading}; ${scored}` : scored;
      return { node: candidate.node, name: candidate.name, score: shownScore(total), why };
    });
    const refused: { rejected: Rejected; way: WayOut | undefined }[] = [];
    for (const [rank, candidate] of this.#candidates.entries()) {
      const reason = this.#whyNot(rank, sites);
      if (reason === undefined) continue;
      const { node, name } = candidate;
      const way = wayOut(candidate, this.#need, sites);
      refused.push({ rejected: { node, name, reason: reasonText(reason), ...(way && { hint: way.text }) }, way });
    }
    // When no node is feasible, the one that needs the least change comes first.
    if (ranked.length === 0) refused.sort((a, b) => byNearness(a.way, b.way) || byNode(a.rejected, b.rejected));
    return {
      strategy: this.#mix.name,
      node: ranked[0]?.node,
      ranked,
      rejected: refused.map(({ rejected }) => rejected),
    };
  }

  #whyNot(rank: number, sites: SiteSpread): Reason | undefined {
    const candidate = this.#candidates[rank] as Candidate;
    const code = this.#codes[rank] as number;
    if (code === fits) return sites.whyNot(candidate.site, this.#need);
    return this.#filters[code - 1]?.reason(candidate, this.#need);
  }

  #spread(): SiteSpread {
    if (this.#need.spread === undefined) return anywhere;
    const eligible = this.#sites.filter((site) => site.eligible > 0).map(({ name }) => name);
    return new SiteSpread(new Map(this.#sites.map(({ name, ofType }) => [name, ofType])), eligible);
  }

  /** Every node that can take the agent, in the order of node ids. */
  #all(turn: number, sites: SiteSpread): (Pick & { standing: Standing })[] {
    const { feasible } = this.#tally(sites);
    const open = new Map<Site, { site: SiteStanding; total: number }>();
    for (const site of this.#sites) {
      if (sites.whyNot(site.name, this.#need) === undefined)
        open.set(site, { site: sites.standing(site.name), total: this.#siteTotal(site, sites) });
    }
    const found: (Pick & { standing: Standing })[] = [];
    for (let rank = 0; rank < this.#candidates.length; rank++) {
      const shared = this.#codes[rank] === fits ? open.get(this.#siteOf(rank)) : undefined;
      if (shared === undefined) continue;
      const turnsUntil = (found.length - (turn % feasible) + feasible) % feasible;
      const total = this.#scoreOf(rank) + shared.total + turnTotal(this.#mix, turnsUntil, feasible);
      found.push({ rank, total, standing: { turnsUntil, feasible, site: shared.site } });
    }
    return found;
  }

  /** The first nodes of the ranking. Each one is hidden until the next ones are found. */
  #first(turn: number, sites: SiteSpread): Pick[] {
    const picks: Pick[] = [];
    const hidden: [rank: number, score: number][] = [];
    for (let best = this.#best(turn, sites); best !== undefined; best = this.#best(turn, sites)) {
      picks.push(best);
      if (picks.length === picksMax) break;
      hidden.push([best.rank, this.#scoreOf(best.rank)]);
      this.#show(best.rank, infeasible);
    }
    for (const [rank, score] of hidden) this.#show(rank, score);
    return picks;
  }

  /** Changes a score in the trees that `#best` and `#bestByScore` read. */
  #show(rank: number, score: number): void {
    this.#siteOf(rank).scores.show(this.#leaves[rank] as number, score);
    this.#typeSpread?.update(rank, score);
  }

  #best(turn: number, sites: SiteSpread): Pick | undefined {
    if (this.#typeSpread === undefined) return this.#bestByScore(turn, sites);
    const isOpen = (site: string): boolean => sites.whyNot(site, this.#need) === undefined;
    const open = sites === anywhere ? undefined : this.#sites.map(({ name }) => name).filter(isOpen);
    return this.#typeSpread.first(open);
  }

  #bestByScore(turn: number, sites: SiteSpread): Pick | undefined {
    let found: Pick | undefined;
    for (const site of this.#sites) {
      if (sites.whyNot(site.name, this.#need) !== undefined) continue;
      const best = this.#hasTurns
        ? site.scores.firstInTurn(turn, (turnsUntil, feasible) => turnTotal(this.#mix, turnsUntil, feasible))
        : site.scores.first();
      if (best === undefined) continue;
      const pick = { rank: site.ranks[best.leaf] as number, total: best.total + this.#siteTotal(site, sites) };
      if (found === undefined || byTotal(pick, found) < 0) found = pick;
    }
    return found;
  }

  #siteTotal({ name }: Site, sites: SiteSpread): number {
    return sites === anywhere ? 0 : siteTotal(this.#mix, sites.standing(name));
  }

  #tally(sites: SiteSpread): Omit<Choice, 'node' | 'score' | 'spreading' | 'next'> {
    this.#lastRejections ??= this.#rejections();
    let spread = 0;
    for (const site of this.#sites) {
      if (sites.whyNot(site.name, this.#need) !== undefined) spread += site.scores.feasible;
    }
    const feasible = (this.#counts[fits] as number) - spread;
    return { feasible, rejected: spread === 0 ? this.#lastRejections : { ...this.#lastRejections, spread } };
  }

  #rejections(): Rejections {
    const rejected: Partial<Record<ReasonCode, number>> = {};
    for (const [at, { code }] of this.#filters.entries()) {
      const count = this.#counts[at + 1] as number;
      if (count > 0) rejected[code] = count;
    }
    return rejected;
  }
}

/** Filters, scores and ranks nodes for one agent. The result does not depend on the order of the candidates. */
export const choose = (mix: Mix, request: PlacementRequest, candidates: readonly Candidate[]): Decision =>
  new Ranking(mix, request, [...candidates].sort(byNode)).explain(request.turn);

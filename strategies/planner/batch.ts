import type { Candidate } from '../candidate.ts';
import { whyInfeasible } from '../feasibility.ts';
import { leastLoaded, loadAlone } from '../least-loaded.ts';
import type { Need } from '../need.ts';
import type { Ask, Planner } from './planner.ts';
import { type MoveCost, planRebalance, rebalanceRules } from './rebalance.ts';
import { swapBetween } from './swaps.ts';

export interface BatchOptions {
  /**
   * Maximum number of attempts to make room, for callers with little time; when omitted, only the limits below apply.
   */
  triesMax?: number;
}

/**
 * Maximum number of attempts to make room for agents by moving others of the batch, and of agents moved in one attempt.
 */
const shiftsMax = 20_000;
const chainMax = 2;
/** Number of quick checks allowed per attempt: most attempts end with this check, which is cheaper by this factor. */
const looksPerTry = 40;
/** Maximum number of attempts to fit two or more agents in the place of one. */
const exchangesMax = 5_000;
/** Maximum number of attempts to swap two agents, per round. */
const swapsMax = 50_000;
/** Number of rounds that even out the load after placing the agents; an agent moves at most once per round. */
const rounds = 3;
/** No agent is running yet, so a move costs nothing, and every gain counts. */
const eveningRules = { ...rebalanceRules, startAt: 0, stopAt: 0 };

/**
 * Number of nodes that could take an agent, and the largest share that it needs of the cluster's total of any resource.
 */
interface Size {
  nodes: number;
  share: number;
}

type Order = (a: Size, b: Size) => number;

/**
 * Orders in which the agents are placed. The first starts with agents that the fewest nodes can take, large ones before
 * small ones; the others may fit more agents.
 */
const orders: readonly Order[] = [
  (a, b) => a.nodes - b.nodes || b.share - a.share,
  (a, b) => a.nodes - b.nodes || a.share - b.share,
  (a, b) => a.share - b.share || a.nodes - b.nodes,
];

interface Attempt {
  order: Order;
  asks: ReadonlyMap<string, Ask>;
}

/**
 * The ways to place a batch, the preferred one first. Spreading fills small nodes early, and those may be the only ones
 * for some agents. So the last attempt goes by load alone: a node for every agent matters more than the spread.
 */
function* attemptsFor(asks: ReadonlyMap<string, Ask>): Generator<Attempt> {
  for (const order of orders) yield { order, asks };
  const spread = [...asks.values()].filter(({ strategy }) => strategy === leastLoaded.name);
  if (spread.length === 0) return;
  const byLoad = new Map(asks);
  for (const ask of spread) byLoad.set(ask.agent, { ...ask, strategy: loadAlone });
  yield { order: orders[0] as Order, asks: byLoad };
}

/**
 * Whether an agent has a limit per site. Such agents are not moved: each attempt would have to count the sites again.
 */
const isTied = ({ need }: Ask): boolean => need.spread?.skewMax !== undefined;

class Batch {
  readonly #planner: Planner;
  #asks: ReadonlyMap<string, Ask>;
  readonly #triesMax: number;
  #shiftsLeft = 0;
  #looksLeft = 0;

  constructor(planner: Planner, asks: readonly Ask[], triesMax: number) {
    this.#planner = planner;
    this.#triesMax = triesMax;
    this.#asks = new Map(
      asks.filter(({ agent }) => planner.nodeOf(agent) === undefined).map((ask) => [ask.agent, ask]),
    );
  }

  /** Places the agents; returns those that found no node. */
  place(): Ask[] {
    const asked = this.#asks;
    let best: Attempt | undefined;
    let unplaced: Ask[] = [];
    let last: Attempt | undefined;
    for (const attempt of attemptsFor(asked)) {
      const left = this.#try(attempt);
      last = attempt;
      if (best !== undefined && left.length >= unplaced.length) continue;
      [best, unplaced] = [attempt, left];
      // The order only matters when not all agents fit.
      if (left.length === 0) break;
    }
    if (best !== undefined && last !== best) unplaced = this.#try(best);
    this.#evenOut();
    return unplaced.map(({ agent }) => asked.get(agent) as Ask);
  }

  #try({ order, asks }: Attempt): Ask[] {
    this.#giveUp();
    this.#asks = asks;
    this.#shiftsLeft = Math.min(shiftsMax, this.#triesMax);
    this.#looksLeft = looksPerTry * this.#triesMax;
    let left = this.#sorted(order).filter((ask) => this.#planner.place(ask)?.node === undefined);
    const size = this.#sizes();
    // From here on the smallest agents come first, so that more of them find room.
    left.sort((a, b) => size(a).share - size(b).share || (a.agent < b.agent ? -1 : 1));
    for (let before = Number.POSITIVE_INFINITY; left.length > 0 && left.length < before;) {
      before = left.length;
      this.#evenOut();
      const hopeless = new Set<Need>();
      left = left.filter((ask) => {
        if (hopeless.has(ask.need)) return true;
        if (this.#planner.place(ask)?.node !== undefined || this.#freeCapacity(ask, chainMax)) return false;
        hopeless.add(ask.need);
        return true;
      });
    }
    return this.#exchange(left);
  }

  #giveUp(): void {
    for (const agent of this.#asks.keys()) this.#planner.release(agent);
  }

  #sorted(order: Order): Ask[] {
    const size = this.#sizes();
    const byName = (a: Ask, b: Ask): number => (a.agent < b.agent ? -1 : 1);
    return [...this.#asks.values()].sort((a, b) => order(size(a), size(b)) || byName(a, b));
  }

  #sizes(): (ask: Ask) => Size {
    const totals = new Map<string, number>();
    for (const { capacity = {} } of this.#planner.candidates()) {
      for (const [name, amount] of Object.entries(capacity)) totals.set(name, (totals.get(name) ?? 0) + amount);
    }
    const sizes = new Map<Need, Size>();
    return (ask) => {
      const known = sizes.get(ask.need);
      if (known !== undefined) return known;
      const amounts = Object.entries(ask.need.resources ?? {});
      const shares = amounts.map(([name, amount]) => amount / Math.max(1, totals.get(name) ?? 0));
      const made = { nodes: this.#planner.choose(ask)?.feasible ?? 0, share: Math.max(0, ...shares) };
      sizes.set(ask.need, made);
      return made;
    };
  }

  /**
   * Places an agent on a node where it fits once another agent of the batch has moved. Room for the other agent is made
   * in the same way, with at most `chain` moves in total.
   */
  #freeCapacity(ask: Ask, chain: number): boolean {
    if (chain === 0 || isTied(ask)) return false;
    const movable = this.#oneOfEach();
    for (const candidate of this.#planner.candidates()) {
      for (const other of movable(candidate)) {
        if (this.#shiftsLeft === 0 || this.#looksLeft <= 0) return false;
        this.#looksLeft -= 1;
        if (this.#shift(ask, candidate, other, chain)) return true;
      }
    }
    return false;
  }

  #shift(ask: Ask, candidate: Candidate, other: Ask, chain: number): boolean {
    const planner = this.#planner;
    planner.release(other.agent);
    if (whyInfeasible(candidate, ask.need) === undefined) {
      this.#shiftsLeft -= 1;
      planner.reserve(ask.agent, candidate.node, ask.need);
      if (planner.place(other)?.node !== undefined || this.#freeCapacity(other, chain - 1)) return true;
      planner.release(ask.agent);
    }
    planner.reserve(other.agent, candidate.node, other.need);
    return false;
  }

  /** Returns the agents of the batch by their current node, one for each distinct need. */
  #oneOfEach(isMeant: (ask: Ask) => boolean = () => true): (candidate: Candidate) => Ask[] {
    const found = new Map<string, Map<Need, Ask>>();
    for (const ask of this.#asks.values()) {
      const node = this.#planner.nodeOf(ask.agent);
      if (node === undefined || isTied(ask) || !isMeant(ask)) continue;
      const there = found.get(node);
      if (there === undefined) found.set(node, new Map([[ask.need, ask]]));
      else if (!there.has(ask.need)) there.set(ask.need, ask);
    }
    return ({ node }) => [...(found.get(node)?.values() ?? [])];
  }

  /**
   * Replaces an agent where two or more unplaced ones fit in its place. Returns the agents that are unplaced
   * afterwards.
   */
  #exchange(unplaced: readonly Ask[]): Ask[] {
    let left = [...unplaced];
    let triesLeft = Math.min(exchangesMax, this.#triesMax);
    for (let before = Number.POSITIVE_INFINITY; left.length > 1 && left.length < before;) {
      before = left.length;
      const movable = this.#oneOfEach();
      for (const candidate of this.#planner.candidates()) {
        for (const large of movable(candidate)) {
          if (triesLeft === 0) return left;
          triesLeft -= 1;
          left = this.#exchangeOne(candidate, large, left);
        }
      }
    }
    return left;
  }

  #exchangeOne(candidate: Candidate, large: Ask, left: Ask[]): Ask[] {
    const planner = this.#planner;
    planner.release(large.agent);
    const placed = new Set<string>();
    const hopeless = new Set<Need>();
    for (const ask of left) {
      if (hopeless.has(ask.need)) continue;
      if (isTied(ask) || whyInfeasible(candidate, ask.need) !== undefined) hopeless.add(ask.need);
      else {
        planner.reserve(ask.agent, candidate.node, ask.need);
        placed.add(ask.agent);
      }
    }
    if (placed.size > 1) return [...left.filter(({ agent }) => !placed.has(agent)), large];
    for (const agent of placed) planner.release(agent);
    planner.reserve(large.agent, candidate.node, large.need);
    return left;
  }

  /**
   * Evens out the load of `least_loaded` agents: each went to the node that was least full at the time, and later
   * placements may have changed which node that is.
   */
  #evenOut(): void {
    const isEvened = ({ strategy }: Ask): boolean => strategy === leastLoaded.name || strategy === loadAlone;
    const costOf = (agent: string): MoveCost => ({ costS: 0, mayCrowd: this.#asks.get(agent)?.strategy === loadAlone });
    for (let round = 0; round < rounds; round++) {
      const there = Map.groupBy([...this.#asks.values()].filter(isEvened), ({ agent }) => this.#planner.nodeOf(agent));
      const agentsOn = ({ node }: Candidate): string[] => (there.get(node) ?? []).map(({ agent }) => agent);
      const { moves } = planRebalance(this.#planner, costOf, eveningRules, agentsOn);
      const triesMax = Math.min(swapsMax, this.#triesMax);
      const swaps = swapBetween(this.#planner, () => this.#oneOfEach(isEvened), triesMax);
      if (moves.length + swaps === 0) return;
    }
  }
}

/**
 * Places a batch of agents, with a better result than one by one: agents that the fewest nodes can take come first,
 * others are moved to make room, and the load is evened out at the end. Returns the agents that found no node.
 * Agents that have a reservation keep it.
 */
export function placeBatch(
  planner: Planner,
  asks: readonly Ask[],
  { triesMax = Number.POSITIVE_INFINITY }: BatchOptions = {},
): Ask[] {
  return new Batch(planner, asks, triesMax).place();
}

import { byNode, type Candidate } from '../candidate.ts';
import { mixOf } from '../mix.ts';
import type { Need } from '../need.ts';
import { strategies as known } from '../registry.ts';
import type { Decision, Strategy } from '../strategy.ts';
import { type Choice, type Leaders, Ranking } from './ranking.ts';
import { type NodeProfile, Slot } from './slot.ts';

/** Maximum number of nodes times rankings that a planner keeps, 60 to 90 bytes each; others are computed again. */
const cellsMaxDefault = 4_000_000;
const rankingsMin = 16;

/** A request to place one agent. Identical agents should share one `need`. */
export interface Ask {
  agent: string;
  need: Need;
  /** Name of a strategy, or names with weights. */
  strategy: string;
  /** As in `PlacementRequest`. */
  turn: number;
  /** Nodes that have a replica of the agent's state. */
  holders?: readonly string[];
}

interface Reserved {
  slot: Slot;
  need: Need;
}

/** A ranking that is kept, and the number of the last change that it contains. */
interface Kept {
  ranking: Ranking;
  seen: number;
}

/**
 * Places agents one after the other. Each placement is reserved at once, so that later decisions take it into account,
 * however old the gossiped loads are. The planner keeps a ranking of the nodes for each need, and only examines the
 * nodes that changed since the ranking was last used.
 */
export class Planner {
  readonly #strategies: ReadonlyMap<string, Strategy>;
  readonly #cellsMax: number;
  readonly #slots = new Map<string, Slot>();
  readonly #reservations = new Map<string, Reserved>();
  readonly #rankings = new Map<Need, Map<string, Kept>>();
  #rankingCount = 0;
  /** The nodes in the order of their ids; undefined after a node was added, removed or moved to another place. */
  #sortedSlots: readonly Slot[] | undefined;
  #changes = 0;
  /** The node that changed last. The others follow by `older`. */
  #newest: Slot | undefined;

  constructor(strategies: ReadonlyMap<string, Strategy> = known, cellsMax: number = cellsMaxDefault) {
    this.#strategies = strategies;
    this.#cellsMax = cellsMax;
  }

  get nodes(): number {
    return this.#slots.size;
  }

  get agents(): number {
    return this.#reservations.size;
  }

  /** The node on which an agent has its reservation. */
  nodeOf(agent: string): string | undefined {
    return this.#reservations.get(agent)?.slot.node;
  }

  needOf(agent: string): Need | undefined {
    return this.#reservations.get(agent)?.need;
  }

  /** The nodes with their reservations, in the order of their ids; the objects change with the planner. */
  candidates(): readonly Candidate[] {
    return this.#inOrder();
  }

  /** Adds a node or updates its profile; its reservations stay. */
  setNode(profile: NodeProfile): void {
    const slot = this.#slots.get(profile.node);
    if (slot?.site !== profile.site || slot.machine !== profile.machine) this.#sortedSlots = undefined;
    if (slot === undefined) this.#slots.set(profile.node, new Slot(profile));
    else {
      slot.become(profile);
      this.#note(slot);
      slot.profiledAt = slot.changedAt;
    }
  }

  /** Removes a node and its reservations; returns the agents that had one. */
  removeNode(node: string): string[] {
    const slot = this.#slots.get(node);
    if (slot === undefined) return [];
    const agents = [...slot.agentIds];
    for (const agent of agents) this.release(agent);
    this.#slots.delete(node);
    this.#sortedSlots = undefined;
    return agents;
  }

  /**
   * Reserves a node for an agent that was placed earlier. There is no check that the agent fits, since the placement is
   * already committed. Returns false, state unchanged, when the node is unknown or the agent has a reservation.
   */
  reserve(agent: string, node: string, need: Need): boolean {
    const slot = this.#slots.get(node);
    if (slot === undefined || this.#reservations.has(agent)) return false;
    slot.add(agent, need);
    this.#reservations.set(agent, { slot, need });
    this.#note(slot);
    return true;
  }

  release(agent: string): boolean {
    const reserved = this.#reservations.get(agent);
    if (reserved === undefined) return false;
    reserved.slot.remove(agent, reserved.need);
    this.#reservations.delete(agent);
    this.#note(reserved.slot);
    return true;
  }

  /** Chooses a node for an agent without reserving it; undefined when the strategy is unknown. */
  choose(ask: Ask): Choice | undefined {
    return this.#answer(ask, (ranking) => ranking.choose(ask.turn));
  }

  /** Chooses a node and reserves it. An agent that has a reservation keeps it until it is released. */
  place(ask: Ask): Choice | undefined {
    const choice = this.choose(ask);
    if (choice?.node !== undefined && !this.#reservations.has(ask.agent))
      this.reserve(ask.agent, choice.node, ask.need);
    return choice;
  }

  /** As `choose`, with every node and its score or the reason for its rejection. Takes time for each node. */
  explain(ask: Ask): Decision | undefined {
    return this.#answer(ask, (ranking) => ranking.explain(ask.turn));
  }

  /** As in `Ranking`; undefined when no node can take the agent or the strategy is unknown. */
  leaders(need: Need, strategy: string, barred?: ReadonlySet<string>): Leaders | undefined {
    return this.#rankingOf(need, strategy)?.leaders(barred);
  }

  /** Whether a move would bring a placed agent closer to others of its type, which its strategy keeps apart. */
  wouldCrowd({ agent, need, strategy }: Omit<Ask, 'turn'>, to: string): boolean {
    const ranking = this.#rankingOf(need, strategy);
    const from = this.#reservations.get(agent)?.slot;
    const target = this.#slots.get(to);
    return from !== undefined && target !== undefined && ranking?.wouldCrowd(from.rank, target.rank) === true;
  }

  #answer<T>({ need, strategy, holders = [] }: Ask, answer: (ranking: Ranking) => T): T | undefined {
    const ranking = this.#rankingOf(need, strategy);
    if (ranking === undefined) return undefined;
    const mark = (holdsState: boolean): void => {
      for (const node of holders) {
        const slot = this.#slots.get(node);
        if (slot === undefined) continue;
        slot.holdsState = holdsState;
        ranking.update(slot.rank);
      }
    };
    mark(true);
    const answered = answer(ranking);
    mark(false);
    return answered;
  }

  #rankingOf(need: Need, strategy: string): Ranking | undefined {
    const nodes = this.#inOrder();
    const known = this.#rankings.get(need)?.get(strategy);
    if (known === undefined) return this.#rank(nodes, need, strategy);
    for (let slot = this.#newest; slot !== undefined && slot.changedAt > known.seen; slot = slot.older) {
      known.ranking.update(slot.rank, slot.profiledAt > known.seen);
    }
    known.seen = this.#changes;
    return known.ranking;
  }

  #rank(nodes: readonly Slot[], need: Need, strategy: string): Ranking | undefined {
    const mix = mixOf(strategy, this.#strategies);
    if (mix === undefined) return undefined;
    const rankingsMax = Math.max(rankingsMin, Math.floor(this.#cellsMax / Math.max(1, nodes.length)));
    for (const [oldest, { size }] of this.#rankings) {
      if (this.#rankingCount < rankingsMax) break;
      this.#rankings.delete(oldest);
      this.#rankingCount -= size;
    }
    const ranking = new Ranking(mix, need, nodes);
    const ofNeed = this.#rankings.get(need) ?? new Map<string, Kept>();
    this.#rankings.set(need, ofNeed.set(strategy, { ranking, seen: this.#changes }));
    this.#rankingCount += 1;
    return ranking;
  }

  /** Notes a change of a node for the rankings that are kept. */
  #note(slot: Slot): void {
    this.#changes += 1;
    slot.changedAt = this.#changes;
    if (this.#newest === slot) return;
    if (slot.newer !== undefined) slot.newer.older = slot.older;
    if (slot.older !== undefined) slot.older.newer = slot.newer;
    slot.newer = undefined;
    slot.older = this.#newest;
    if (this.#newest !== undefined) this.#newest.newer = slot;
    this.#newest = slot;
  }

  #inOrder(): readonly Slot[] {
    if (this.#sortedSlots !== undefined) return this.#sortedSlots;
    this.#sortedSlots = [...this.#slots.values()].sort(byNode);
    this.#rankings.clear();
    this.#rankingCount = 0;
    this.#newest = undefined;
    for (const [rank, slot] of this.#sortedSlots.entries()) {
      slot.rank = rank;
      slot.older = undefined;
      slot.newer = undefined;
    }
    return this.#sortedSlots;
  }
}

import type { Candidate } from '../candidate.ts';
import { fullnessWith, leastLoaded, loadAlone } from '../least-loaded.ts';
import type { Need } from '../need.ts';
import type { Planner } from './planner.ts';
import { Scales } from './scales.ts';

export interface RebalanceRules {
  /** Rebalancing starts when a node deviates from the mean by more than this share of the mean. */
  startAt: number;
  /**
   * Rebalancing ends when no node deviates by more than this share; less than `startAt`, or it would soon start again.
   */
  stopAt: number;
  movesMax: number;
}

export const rebalanceRules: RebalanceRules = {
  startAt: 0.2,
  stopAt: 0.1,
  movesMax: 100_000,
};

/** By how many percentage points the fullness of two nodes must converge for each second that a move costs. */
const gainPerCostS = 0.05;

/** What a move of an agent costs, or what prevents it. */
export interface MoveCost {
  /** Measured time for which the agent's tasks would wait, s. */
  costS: number;
  /** Whether the agent's strategy does not spread its type, so that the agent may join others of the type. */
  mayCrowd?: boolean | undefined;
  /** Nodes to which this agent must not move, although they meet its need. */
  barred?: ReadonlySet<string> | undefined;
  /** Why the agent must stay, whatever a move would gain; `counted` follows the number of agents with that reason. */
  stays?: { why: string; counted: string } | undefined;
}

export interface Move {
  agent: string;
  from: string;
  to: string;
  /** By how many percentage points the fullness of the two nodes converges. */
  gain: number;
  costS: number;
}

export interface RebalancePlan {
  moves: Move[];
  /** Why the agents that are left on the fuller nodes stay there. */
  stays: string;
  end: 'even' | 'nothing_gains' | 'moves_max';
}

/** Returns the agents of a node that may be moved. */
type AgentsOn = (candidate: Candidate) => Iterable<string>;

/** Where an agent would go, or why it stays. */
type Target = Pick<Move, 'to' | 'gain'> | string;

class Rebalance {
  readonly #planner: Planner;
  readonly #costOf: (agent: string) => MoveCost;
  readonly #stopAt: number;
  readonly #agentsOn: AgentsOn;
  readonly #scales: Scales;
  readonly #moves = new Map<string, Move>();
  /** The last reason that was found for each agent that stays. */
  readonly #stays = new Map<string, string>();

  constructor(planner: Planner, costOf: (agent: string) => MoveCost, stopAt: number, agentsOn: AgentsOn) {
    this.#planner = planner;
    this.#costOf = costOf;
    this.#stopAt = stopAt;
    this.#agentsOn = agentsOn;
    this.#scales = new Scales(planner.candidates());
  }

  plan({ startAt, movesMax }: RebalanceRules): RebalancePlan {
    const end = this.#scales.isWithin(startAt) ? 'even' : this.#moveAll(movesMax);
    for (const agent of this.#moves.keys()) this.#stays.delete(agent);
    const stays = staysText(this.#stays.values());
    return { moves: [...this.#moves.values()], stays, end };
  }

  #moveAll(movesMax: number): RebalancePlan['end'] {
    while (!this.#scales.isWithin(this.#stopAt)) {
      if (this.#moves.size >= movesMax) return 'moves_max';
      const from = this.#scales.giving();
      if (from === undefined) return 'nothing_gains';
      const best = this.#bestFrom(from);
      if (best === undefined) this.#scales.keeps(from.node);
      else this.#move(best);
    }
    return 'even';
  }

  /**
   * The move from a node with the highest gain beyond its cost. Agents with the same need and the same limits would go to
   * the same node, so the target is determined once for them.
   */
  #bestFrom(from: Candidate): Move | undefined {
    const targetsByLimits = new Map<string, Map<Need, Target>>();
    let best: Move | undefined;
    let most = 0;
    for (const agent of this.#agentsOn(from)) {
      if (this.#moves.has(agent)) continue;
      const cost = this.#costOf(agent);
      const { costS, stays } = cost;
      const limits = limitsOf(cost);
      let targets = targetsByLimits.get(limits);
      if (targets === undefined) targetsByLimits.set(limits, (targets = new Map()));
      const need = this.#planner.needOf(agent) as Need;
      let target = stays?.counted ?? targets.get(need);
      if (target === undefined) targets.set(need, (target = this.#target(agent, from, need, cost)));
      const worth = typeof target === 'string' ? 0 : target.gain - costS * gainPerCostS;
      if (typeof target === 'string') this.#stays.set(agent, target);
      else if (worth <= 0) this.#stays.set(agent, 'would cost more than they gain');
      else if (worth > most) {
        most = worth;
        best = { agent, from: from.node, costS, ...target };
      }
    }
    return best;
  }

  /** The emptiest node. If the agent would crowd its type there, the node on which a new agent would be placed. */
  #target(agent: string, from: Candidate, need: Need, { mayCrowd, barred }: MoveCost): Target {
    const planner = this.#planner;
    const strategy = mayCrowd ? loadAlone : leastLoaded.name;
    // While the agent is on its site it counts there, which alone could prevent the move.
    const isSpread = need.spread?.skewMax !== undefined;
    if (isSpread) planner.release(agent);
    const leaders = planner.leaders(need, strategy, barred);
    if (isSpread) planner.reserve(agent, from.node, need);
    if (leaders === undefined) return 'fit on no other node';
    const isAllowed = (to: string): boolean => !planner.wouldCrowd({ agent, need, strategy }, to);
    const emptiest = this.#ifGaining(from, leaders.byScore, need);
    if (typeof emptiest === 'string' || isAllowed(emptiest.to)) return emptiest;
    const apart = this.#ifGaining(from, leaders.chosen, need);
    return typeof apart !== 'string' && isAllowed(apart.to) ? apart : 'would come closer to others of their type';
  }

  #ifGaining(from: Candidate, to: string, need: Need): Target {
    const gain = this.#gain(from, to, need);
    return gain > 0 ? { to, gain } : 'would not improve the balance';
  }

  /** By how many percentage points the fullness of two nodes converges; 0 when both are close enough to the mean. */
  #gain(from: Candidate, to: string, need: Need): number {
    const scales = this.#scales;
    const target = scales.candidate(to);
    if (target === undefined || target === from) return 0;
    const full = scales.full(from.node);
    const empty = scales.full(to);
    if (!scales.isAbove(full, this.#stopAt) && !scales.isBelow(empty, this.#stopAt)) return 0;
    return 100 * (full - empty - Math.abs(fullnessWith(from, need, -1) - fullnessWith(target, need, 1)));
  }

  #move(move: Move): void {
    const { agent, from, to } = move;
    const need = this.#planner.needOf(agent) as Need;
    this.#planner.release(agent);
    this.#planner.reserve(agent, to, need);
    this.#moves.set(agent, move);
    for (const node of [from, to]) this.#scales.weigh(node);
  }
}

/** A key for what limits the targets of an agent besides its need. */
function limitsOf({ mayCrowd, barred }: MoveCost): string {
  const crowding = mayCrowd ? 'anywhere' : 'apart';
  return barred?.size ? [crowding, ...barred].join() : crowding;
}

function staysText(reasons: Iterable<string>): string {
  const counts = [...Map.groupBy(reasons, (reason) => reason)].map(([reason, { length }]) => `${length} ${reason}`);
  return counts.length === 0 ? 'no move would gain anything' : `no agent moves: ${counts.join(', ')}`;
}

/**
 * Plans moves that even out how full the nodes are: agents move one by one from the fullest node to the emptiest one
 * that can take them, as long as the gain exceeds the cost. No agent moves twice, and no move undoes the spread of a
 * type. The planner is left in the state after all moves. `agentsOn`: the agents that may move, if these are only a
 * few.
 */
export function planRebalance(
  planner: Planner,
  costOf: (agent: string) => MoveCost,
  rules: RebalanceRules = rebalanceRules,
  agentsOn: AgentsOn = ({ agentIds = [] }) => agentIds,
): RebalancePlan {
  return new Rebalance(planner, costOf, rules.stopAt, agentsOn).plan(rules);
}

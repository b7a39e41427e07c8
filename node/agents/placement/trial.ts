import type { Need } from '../../../strategies/need.ts';
import type { Ask, Planner } from '../../../strategies/planner/planner.ts';
import type { Choice } from '../../../strategies/planner/ranking.ts';
import {
  type MoveCost,
  planRebalance,
  type RebalancePlan,
  type RebalanceRules,
} from '../../../strategies/planner/rebalance.ts';
import type { NodeProfile } from '../../../strategies/planner/slot.ts';

/**
 * Trial tries out changes on a shared planner, and undoes all of them at the end. To create a separate planner would
 * take as long as there are agents in the cluster.
 */
export class Trial {
  readonly planner: Planner;
  readonly #undo: (() => void)[] = [];

  constructor(planner: Planner) {
    this.planner = planner;
  }

  reserve(agent: string, node: string, need: Need): void {
    if (this.planner.reserve(agent, node, need)) this.#undo.push(() => this.planner.release(agent));
  }

  release(agent: string): void {
    const node = this.planner.nodeOf(agent);
    const need = this.planner.needOf(agent);
    if (node === undefined || need === undefined) return;
    this.planner.release(agent);
    this.#undo.push(() => this.planner.reserve(agent, node, need));
  }

  /** Chooses a node for an agent that has none, and reserves room there. */
  place(ask: Ask): Choice | undefined {
    const choice = this.planner.choose(ask);
    if (choice?.node !== undefined) this.reserve(ask.agent, choice.node, ask.need);
    return choice;
  }

  /** Changes the profile of a node; `before` is its present profile. */
  changeNode(before: NodeProfile, changes: Partial<NodeProfile>): void {
    this.planner.setNode({ ...before, ...changes });
    this.#undo.push(() => this.planner.setNode(before));
  }

  rebalance(costOf: (agent: string) => MoveCost, rules: RebalanceRules): RebalancePlan {
    const plan = planRebalance(this.planner, costOf, rules);
    for (const { agent, from } of plan.moves) {
      const need = this.planner.needOf(agent) as Need;
      this.#undo.push(() => {
        this.planner.release(agent);
        this.planner.reserve(agent, from, need);
      });
    }
    return plan;
  }

  end(): void {
    for (const takeBack of this.#undo.reverse()) takeBack();
    this.#undo.length = 0;
  }
}

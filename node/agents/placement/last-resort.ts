import type { Decision } from '../../../strategies/strategy.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { PreemptedAgent } from '../../kernel/state/command.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { needOf } from '../model/constraints.ts';
import { findPreemption, type Preemption, priorityOf, tenantsOf } from '../registry/preemption.ts';
import type { Health } from './health.ts';
import type { Placer } from './placer.ts';

/**
 * The outcome for an agent that fits on no healthy node without preemption. If `decision` has no node, the agent stays
 * pending.
 */
export interface Found {
  decision: Decision;
  preempted?: readonly PreemptedAgent[];
}

/**
 * Limits for preemption searches, each of which goes through all agents: searches at one moment, and the delay after a
 * search without result, ms.
 */
const searchesMax = 4;
const searchAgainMs = 1_000;

/**
 * LastResort finds a node for agents that no node can take: it preempts agents of lower priority, or uses a degraded
 * node.
 */
export class LastResort {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #health: Health;
  readonly #placer: Placer;
  readonly #isSilent: (node: NodeId) => boolean;
  /** When to search again for agents with the same needs, by priority, after a search without result. */
  #againMs = new WeakMap<object, Map<number, number>>();
  #searches = { atMs: 0, count: 0 };

  constructor(
    context: Context,
    state: ClusterState,
    health: Health,
    placer: Placer,
    isSilent: (node: NodeId) => boolean,
  ) {
    this.#context = context;
    this.#state = state;
    this.#health = health;
    this.#placer = placer;
    this.#isSilent = isSilent;
  }

  /** `wanted`: the agent with other needs than those that it was placed with. */
  find(agent: AgentRecord, decision: Decision, turn: number, wanted = agent): Found {
    const preemption = wanted.preempts === true ? this.#search(wanted) : undefined;
    if (preemption !== undefined)
      return { decision: this.#explained(decision, preemption), preempted: preemption.preempted };
    return { decision: this.#onDegraded(agent, turn, (node) => this.#health.isLastResort(node), wanted) ?? decision };
  }

  /**
   * A degraded target for a move whose other targets are `barred`: they lack capacity for the state, or a link to the
   * host.
   */
  besideBarred(agent: AgentRecord, turn: number, barred: ReadonlySet<NodeId>): Decision | undefined {
    const decision = this.#onDegraded(agent, turn, (node) => this.#health.isLastResort(node) && !barred.has(node));
    const ranked = decision?.ranked.filter(({ node }) => !barred.has(node)) ?? [];
    return decision && ranked[0] && { ...decision, node: ranked[0].node, ranked };
  }

  #onDegraded(
    agent: AgentRecord,
    turn: number,
    isLast: (node: NodeId) => boolean,
    wanted = agent,
  ): Decision | undefined {
    if (!this.#state.alive().some(({ node }) => isLast(node))) return undefined;
    const atWorst = this.#placer.decideAtWorst(agent, turn, isLast, wanted);
    if (atWorst.node === undefined) return undefined;
    const ranked = atWorst.ranked.map((one) => ({ ...one, why: `is degraded, but no other can take it; ${one.why}` }));
    return { ...atWorst, ranked };
  }

  #search(agent: AgentRecord): Preemption | undefined {
    const { nowMs } = this.#context;
    const need = needOf(agent);
    const againMs = this.#againMs.get(need) ?? new Map<number, number>();
    if (nowMs < (againMs.get(priorityOf(agent)) ?? 0)) return undefined;
    if (this.#searches.atMs !== nowMs) this.#searches = { atMs: nowMs, count: 0 };
    if (this.#searches.count >= searchesMax) return undefined;
    this.#searches.count += 1;
    const isOpen = (node: NodeId): boolean =>
      !this.#health.isAvoided(node) && !this.#isSilent(node) && !this.#placer.lacksEngine(agent, node);
    const preemption = findPreemption(this.#state, agent, tenantsOf(this.#state, isOpen));
    if (preemption === undefined) this.#againMs.set(need, againMs.set(priorityOf(agent), nowMs + searchAgainMs));
    return preemption;
  }

  /** Adds the node to the ranked ones, with the agents that can be preempted there. */
  #explained(decision: Decision, { node, preempted }: Preemption): Decision {
    const why = `${preempted.map(({ agent }) => agent).join(', ')} can be preempted`;
    const ranked = [{ node, name: nameOf(this.#state, node), score: 0, why }];
    return { ...decision, node, ranked, rejected: decision.rejected.filter((one) => one.node !== node) };
  }
}

import type { Candidate } from '../../../strategies/candidate.ts';
import { filters, whyInfeasible } from '../../../strategies/feasibility.ts';
import type { Need } from '../../../strategies/need.ts';
import { Usage } from '../../../strategies/usage.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { needOf } from '../model/constraints.ts';
import { candidateOf, needAt, withUsage } from '../registry/reservations.ts';

/** The filters by which a branch competes with the other agents of a node. */
const competing = filters.filter(({ fixed, code }) => !fixed && code !== 'agents');

/**
 * The room on the nodes of a side without a majority, at one moment. The log has no branches, so they are added to its
 * reservations. Those stay: an agent that waits for a majority still has its ports and its memory.
 */
export class BranchRoom {
  readonly #state: ClusterState;
  /** The agents with a branch on each node. */
  readonly #branches = new Map<NodeId, Set<string>>();
  /** Cached, since every agent without a host asks about every node. */
  readonly #usages = new Map<NodeId, Usage>();

  constructor(state: ClusterState) {
    this.#state = state;
  }

  /** Counts a branch that runs on a node, or was ordered to. */
  add(node: NodeId, agent: string): void {
    this.#branches.set(node, (this.#branches.get(node) ?? new Set<string>()).add(agent));
    const usage = this.#usages.get(node);
    if (usage !== undefined) this.#count(usage, node, agent);
  }

  /**
   * Runs a function with the nodes as a strategy sees them for a branch of the agent: without the agent's own share, and
   * with only the branches counted toward a node's limit of agents.
   */
  offer<T>(agent: AgentRecord, candidates: readonly Candidate[], choose: (candidates: Candidate[]) => T): T {
    const shares = candidates
      .map(({ node }) => ({ usage: this.#usageOf(node), need: this.#needAt(agent, node) }))
      .filter(({ usage }) => usage.agentIds.has(agent.id));
    const seen = (candidate: Candidate): Candidate => {
      const branches = this.#branches.get(candidate.node);
      const agents = (branches?.size ?? 0) - Number(branches?.has(agent.id) ?? 0);
      return { ...withUsage(candidate, this.#usageOf(candidate.node)), agents };
    };
    for (const { usage, need } of shares) usage.remove(agent.id, need);
    try {
      return choose(candidates.map(seen));
    } finally {
      for (const { usage, need } of shares) usage.add(agent.id, need);
    }
  }

  /** Whether the agent has its room on the node already, or fits beside the agents and branches there. */
  hasRoom(node: NodeId, agent: AgentRecord): boolean {
    const need = needOf(agent);
    // These cases need no count of the node's agents, which a host would make for each order.
    if (this.#isReserved(agent, node) || !competing.some((filter) => filter.concerns(need))) return true;
    const usage = this.#usageOf(node);
    const member = this.#state.members.get(node);
    if (usage.agentIds.has(agent.id)) return true;
    return member !== undefined && whyInfeasible(candidateOf(member, usage), need, competing) === undefined;
  }

  #isReserved({ id }: AgentRecord, node: NodeId): boolean {
    return this.#state.reservations.on(node).agentIds.has(id);
  }

  #needAt(agent: AgentRecord, node: NodeId): Need {
    return this.#isReserved(agent, node) ? needAt(agent, node) : needOf(agent);
  }

  #usageOf(node: NodeId): Usage {
    let usage = this.#usages.get(node);
    if (usage !== undefined) return usage;
    this.#usages.set(node, (usage = new Usage()));
    for (const ids of [this.#state.reservations.on(node).agentIds, this.#branches.get(node) ?? []])
      for (const id of ids) this.#count(usage, node, id);
    return usage;
  }

  /** An agent counts once: a branch on its own host takes the place of the suspended instance. */
  #count(usage: Usage, node: NodeId, id: string): void {
    const agent = this.#state.agents.get(id);
    if (agent !== undefined && !usage.agentIds.has(id)) usage.add(id, this.#needAt(agent, node));
  }
}

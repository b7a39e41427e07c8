import type { Candidate } from '../../../strategies/candidate.ts';
import { filters, whyInfeasible } from '../../../strategies/feasibility.ts';
import { Usage } from '../../../strategies/usage.ts';
import { needOf } from '../model/constraints.ts';
import type { AgentRecord, ClusterState } from '../state-machine/cluster-state.ts';
import { candidateOf, needAt, withUsage } from '../state-machine/reservations.ts';
import type { NodeId } from '../wire/message.ts';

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
    if (usage !== undefined) this.#addBranch(usage, agent);
  }

  /** The node as a strategy sees it for a branch of the agent. Only branches count toward its limit of agents. */
  seenBy(agent: AgentRecord, candidate: Candidate): Candidate {
    const all = this.#usageOf(candidate.node);
    const others = all.agentIds.has(agent.id) ? this.#count(candidate.node, agent.id) : all;
    const branches = this.#branches.get(candidate.node);
    return { ...withUsage(candidate, others), agents: (branches?.size ?? 0) - Number(branches?.has(agent.id) ?? 0) };
  }

  /** Whether the agent has its room on the node already, or fits beside the agents and branches there. */
  hasRoom(node: NodeId, agent: AgentRecord): boolean {
    const usage = this.#usageOf(node);
    const member = this.#state.members.get(node);
    if (usage.agentIds.has(agent.id)) return true;
    return member !== undefined && whyInfeasible(candidateOf(member, usage), needOf(agent), competing) === undefined;
  }

  #usageOf(node: NodeId): Usage {
    let usage = this.#usages.get(node);
    if (usage === undefined) this.#usages.set(node, (usage = this.#count(node)));
    return usage;
  }

  #count(node: NodeId, except?: string): Usage {
    const { agents, reservations } = this.#state;
    const usage = new Usage();
    for (const agent of agents.named(reservations.on(node).agentIds))
      if (agent.id !== except) usage.add(agent.id, needAt(agent, node));
    for (const id of this.#branches.get(node) ?? []) if (id !== except) this.#addBranch(usage, id);
    return usage;
  }

  /** A branch on the agent's own host takes the place of the suspended instance. */
  #addBranch(usage: Usage, id: string): void {
    const agent = this.#state.agents.get(id);
    if (agent !== undefined && !usage.agentIds.has(id)) usage.add(id, needOf(agent));
  }
}

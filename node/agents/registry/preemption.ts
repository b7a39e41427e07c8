import { byNode, type Candidate } from '../../../strategies/candidate.ts';
import { filters, whyInfeasible } from '../../../strategies/feasibility.ts';
import type { Need } from '../../../strategies/need.ts';
import { SiteSpread } from '../../../strategies/site-spread.ts';
import { Usage } from '../../../strategies/usage.ts';
import { agentPriorityDefault, limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { PreemptedAgent } from '../../kernel/state/command.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { isSuperseded } from '../model/agent-loss.ts';
import { needOf } from '../model/constraints.ts';
import { candidateOf, type Placed, placesOf, withUsage } from './reservations.ts';

/** An agent's priority, 0 to 9; agents of higher priority are placed first. */
export const priorityOf = ({ priority }: Pick<AgentRecord, 'priority'>): number => priority ?? agentPriorityDefault;

/** Agents of the highest priority first, and among equals the oldest, as in the state. */
export function byPriority(agents: Iterable<AgentRecord>): AgentRecord[] {
  const levels: AgentRecord[][] = Array.from({ length: limits.agentPriorityMax + 1 }, () => []);
  for (const agent of agents) levels[priorityOf(agent)]?.push(agent);
  return levels.reverse().flat();
}

/** A node that could take an agent if other agents there were preempted. */
export interface Preemption {
  readonly node: NodeId;
  readonly preempted: readonly PreemptedAgent[];
}

/** The part of an agent's record that decides which agents it may preempt. */
type Preemptor = Placed & Pick<AgentRecord, 'priority'>;

/** Why `other` may not preempt `agent`; undefined when it may. */
function whyNotPreempted(agent: AgentRecord | undefined, host: NodeId, epoch: number, other: Preemptor) {
  if (agent?.placement?.epoch !== epoch || agent.placement.host !== host || agent.gaveWay !== undefined)
    return 'is not there';
  if (priorityOf(agent) >= priorityOf(other)) return 'has the same priority or a higher one';
  if (agent.migration !== undefined) return 'is being moved';
  return isSuperseded(agent) ? 'waits for what an operator decided' : undefined;
}

/** The view of the nodes and their agents in which preemption searches. */
interface Tenants {
  /** All living nodes, in the order of their ids. */
  readonly candidates: readonly Candidate[];
  /** What an agent needed when it was placed. */
  needOf(agent: string): Need | undefined;
}

/**
 * The nodes and agents according to the reservations in the log. A node that is not open is shown as silent: it takes
 * no agent, but its agents count for a spread.
 */
export function tenantsOf(state: ClusterState, isOpen: (node: NodeId) => boolean = () => true): Tenants {
  const nodes = state.alive().map((member) => candidateOf(member, state.reservations.on(member.node)));
  return {
    candidates: nodes.sort(byNode).map((one) => (isOpen(one.node) ? one : { ...one, silent: true })),
    needOf(id) {
      const agent = state.agents.get(id);
      return agent && needOf(agent);
    },
  };
}

/**
 * Finds the node where the fewest agents have to be preempted and, among equals, the least important ones. Only agents
 * of lower priority are preempted, so a chain of preemptions comes to an end. Takes time in proportion to the number of
 * agents.
 */
export function findPreemption(
  state: ClusterState,
  agent: Preemptor,
  tenants: Tenants = tenantsOf(state),
): Preemption | undefined {
  let best: (Preemption & { highest: number }) | undefined;
  for (const candidate of openTo(tenants, agent)) {
    const preempted = fewestToPreempt(state, tenants, candidate, agent);
    // A node that has capacity already was refused for a reason that the log does not show, and no preemption changes
    // that.
    if (preempted === undefined || preempted.length === 0) continue;
    const highest = Math.max(...preempted.map(priorityOf));
    const isWorse =
      best !== undefined &&
      (preempted.length > best.preempted.length ||
        (preempted.length === best.preempted.length && highest >= best.highest));
    if (isWorse) continue;
    const named = preempted.map(({ id, placement }) => ({ agent: id, epoch: placement?.epoch ?? 0 }));
    best = { node: candidate.node, preempted: named, highest };
  }
  return best && { node: best.node, preempted: best.preempted };
}

/**
 * Whether preemption can give the agent a node. A node that has spare capacity according to the log counts too, since
 * an uncommitted placement may take that capacity.
 */
export function mayFitByPreemption(state: ClusterState, agent: Preemptor): boolean {
  const tenants = tenantsOf(state);
  return openTo(tenants, agent).some((candidate) => fewestToPreempt(state, tenants, candidate, agent) !== undefined);
}

const fixedFilters = filters.filter(({ fixed }) => fixed);

/**
 * Nodes that could take the agent if they had capacity, on sites that may have one more agent of its type. Sites are
 * counted as by the planner: with the agents on all nodes, but without the agent itself.
 */
function openTo({ candidates }: Tenants, agent: Preemptor): readonly Candidate[] {
  const need = needOf(agent);
  const eligible = candidates.filter((candidate) => whyInfeasible(candidate, need, fixedFilters) === undefined);
  if (need.spread?.skewMax === undefined) return eligible;
  const places = placesOf(agent);
  const counts = new Map<string, number>();
  for (const { node, site, byType, agentIds } of candidates) {
    // A plan has released the agent already.
    const own = places.includes(node) && agentIds?.has(agent.id) === true ? 1 : 0;
    counts.set(site, (counts.get(site) ?? 0) + (byType?.get(need.agentType) ?? 0) - own);
  }
  const sites = new SiteSpread(counts, new Set(eligible.map(({ site }) => site)));
  return eligible.filter(({ site }) => sites.whyNot(site, need) === undefined);
}

/**
 * The agents that have to leave a node: none if it has capacity beside them, undefined if preemption cannot free
 * capacity.
 */
function fewestToPreempt(
  state: ClusterState,
  tenants: Tenants,
  candidate: Candidate,
  agent: Preemptor,
): AgentRecord[] | undefined {
  const need = needOf(agent);
  const fits = (usage: Usage): boolean => whyInfeasible(withUsage(candidate, usage), need) === undefined;
  const all = new Usage();
  const staying = new Usage();
  const lower: AgentRecord[] = [];
  for (const id of candidate.agentIds ?? []) {
    const taken = tenants.needOf(id);
    if (taken === undefined || id === agent.id) continue;
    all.add(id, taken);
    const other = state.agents.get(id);
    const stays = whyNotPreempted(other, candidate.node, other?.placement?.epoch ?? 0, agent);
    if (other !== undefined && stays === undefined) lower.push(other);
    else staying.add(id, taken);
  }
  if (lower.length === 0 || !fits(staying)) return undefined;
  if (fits(all)) return [];
  // The least important agents come first, and among equals the youngest.
  lower.sort((a, b) => priorityOf(a) - priorityOf(b) || b.created - a.created || (a.id < b.id ? -1 : 1));
  for (const one of lower) {
    all.remove(one.id, needOf(one));
    if (fits(all)) return [one];
    all.add(one.id, needOf(one));
  }
  // Where one is not enough, all are removed, and the most important are put back as long as there is capacity.
  const preempted: AgentRecord[] = [];
  for (const one of lower.reverse()) {
    staying.add(one.id, needOf(one));
    if (fits(staying)) continue;
    staying.remove(one.id, needOf(one));
    preempted.push(one);
  }
  return preempted.length > limits.preemptedMax ? undefined : preempted;
}

/** Runs a function that sees the nodes without the reservations of these agents. */
export function withoutAll<T>(state: ClusterState, agents: readonly AgentRecord[], run: () => T): T {
  const [first, ...others] = agents;
  if (first === undefined) return run();
  return state.reservations.without(first, () => withoutAll(state, others, run));
}

/** The agents that a placement preempts, or why they cannot be preempted. */
export function agentsToPreempt(
  state: ClusterState,
  agent: AgentRecord,
  host: NodeId,
  preempted: readonly PreemptedAgent[] = [],
): AgentRecord[] | string {
  if (preempted.length > 0 && agent.preempts !== true) return `${agent.id} may not preempt other agents`;
  if (preempted.length > limits.preemptedMax) return 'too many agents would be preempted';
  const leaving: AgentRecord[] = [];
  for (const { agent: id, epoch } of preempted) {
    const other = state.agents.get(id);
    const why = whyNotPreempted(other, host, epoch, agent);
    if (other === undefined || why !== undefined) return `${id} cannot be preempted: it ${why}`;
    leaving.push(other);
  }
  return new Set(leaving).size === leaving.length ? leaving : 'an agent can be preempted only once';
}

/**
 * Preempts agents: their placements get the epoch `index`, which no host starts. Their next epoch recovers from the
 * last active one, as after the loss of a host.
 */
export function preempt(state: ClusterState, agents: readonly AgentRecord[], to: string, index: number): void {
  for (const agent of agents) {
    const { placement } = agent;
    if (placement === undefined) continue;
    const left = { placement: { ...placement, epoch: index }, gaveWay: to, reason: `was preempted by ${to}` };
    state.changeAgent(agent, left);
  }
}

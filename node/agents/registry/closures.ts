import type { Order } from '../../features/sites/model/intent.ts';
import { isNeededByMove } from '../../features/sites/state/site-names.ts';
import { type Applied, accepted, unreported } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import { type Clearance, type ClosureCommand, forksIn } from '../model/deletion.ts';

/** The agents that a smaller group loses. Those that are surplus already belong to an earlier deletion. */
function beyond(state: ClusterState, group: string, replicas: number, ifReplicas: number | undefined): AgentRecord[] {
  const known = state.groups.get(group)?.replicas ?? 0;
  const shrinks = replicas < known && (ifReplicas ?? known) === known;
  return shrinks ? state.agents.ofGroup(group).slice(replicas, known) : [];
}

function single(state: ClusterState, id: string, created?: number): AgentRecord[] {
  const agent = state.agents.get(id);
  const isMeant = agent !== undefined && (created ?? agent.created) === agent.created;
  return isMeant && !isNeededByMove(state, agent) ? [agent] : [];
}

/** Home can delete only its own agents, so it cannot close those of the site's owner either. */
function deletedByOrder(state: ClusterState, order: Order): AgentRecord[] {
  const { groups, agents } = state.home;
  if (order.kind === 'deploy' || order.kind === 'scale')
    return groups.has(order.group) ? beyond(state, order.group, order.replicas, order.ifReplicas) : [];
  if (order.kind !== 'delete') return [];
  if (order.isAgent !== true && groups.has(order.name)) return beyond(state, order.name, 0, undefined);
  return agents.has(order.name) ? single(state, order.name) : [];
}

/** The agents that a user's command would delete in this state, at once or as the surplus of their group. */
export function deletedBy(state: ClusterState, draft: Draft): AgentRecord[] {
  switch (draft.kind) {
    case 'agentDelete':
      return single(state, draft.agent);
    case 'groupSet':
    case 'groupScale':
      return beyond(state, draft.group, draft.replicas, draft.ifReplicas);
    case 'groupDelete':
      return beyond(state, draft.group, 0, draft.ifReplicas);
    case 'agentsRestore':
      return draft.replaces === undefined
        ? []
        : draft.agents.flatMap(({ name }) => single(state, name, draft.replaces));
    case 'homeIntent':
      return draft.refusal === undefined ? deletedByOrder(state, draft.intent.order) : [];
    default:
      return [];
  }
}

/**
 * An agent that the command would delete, and that its clearance does not cover: the agent was not reviewed, was open
 * since, or has a branch that may have brought work without passing its host's closure.
 */
export function unclearedBy(state: ClusterState, draft: Draft, { index, agents }: Clearance): AgentRecord | undefined {
  const reviewed = new Set(agents);
  const isCleared = ({ id, branches = [] }: AgentRecord): boolean =>
    reviewed.has(id) &&
    (state.closedAgents.get(id) ?? Number.POSITIVE_INFINITY) <= index &&
    forksIn(branches) === 0 &&
    branches.every(({ end }) => (end?.index ?? 0) <= index);
  return deletedBy(state, draft).find((agent) => !isCleared(agent));
}

/** The surplus agents in the groups of these agents: the leader is going to delete them. */
export function surplusAmong(state: ClusterState, ids: IteratorObject<string>): Set<string> {
  const groups = new Set(ids.flatMap((id) => [state.groups.get(state.agents.get(id)?.group?.name ?? '')]));
  const surplus = [...groups].flatMap((group) =>
    group ? state.agents.ofGroup(group.group).slice(group.replicas) : [],
  );
  return new Set(surplus.map(({ id }) => id));
}

const namesText = (ids: readonly string[]): string => (ids.length === 1 ? `${ids[0]}` : `${ids.length} agents`);

/** Applies the commands that close agents for their deletion, and open them again. Deterministic, like `apply`. */
export const closureAppliers = {
  agentsClose(state: ClusterState, command: ClosureCommand, index: number): Applied {
    const agents = command.agents.filter((id) => state.agents.has(id) && !state.closedAgents.has(id));
    if (agents.length === 0) return unreported;
    for (const id of agents) state.closedAgents.set(id, index);
    return accepted('deletionBegun', `${namesText(agents)} closed for deletion`, { agents }, agents);
  },

  agentsReopen(state: ClusterState, command: ClosureCommand): Applied {
    const agents = command.agents.filter((id) => state.closedAgents.delete(id));
    if (agents.length === 0) return unreported;
    return accepted('deletionCalledOff', `the deletion of ${namesText(agents)} is called off`, { agents }, agents);
  },
};

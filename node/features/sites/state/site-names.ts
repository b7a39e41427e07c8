import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { NamedAgent } from '../model/move.ts';
import type { Site } from '../model/site.ts';

/** Where an agent runs that home knows by a name. */
export interface AtSite {
  site: Site;
  /** The agent under the name that it has there. */
  agent: NamedAgent;
}

/**
 * The agent at a site that a name means at home: a name that home has given to it, or `<site>:<agent>`. A given name
 * comes before a record of home, which is the sealed copy of a move then.
 */
export function atSite({ sites, agents }: Pick<ClusterState, 'sites' | 'agents'>, name: string): AtSite | undefined {
  if (sites.size === 0) return undefined;
  const named = sites.ofAgent(name);
  const colon = name.indexOf(':');
  if (named !== undefined || colon === -1 || agents.has(name)) return named;
  const site = sites.get(name.slice(0, colon));
  const agent = site?.status?.agents.find(({ id }) => id === name.slice(colon + 1));
  return site && agent && { site, agent: { id: agent.id, type: agent.type } };
}

/** Whether a move decides about the agent, so that it must not be deleted. */
export const isMoving = ({ siteMoves }: ClusterState, agent: string): boolean =>
  siteMoves.openOf(agent).some(({ phase, direction }) => phase !== 'aborting' || direction === 'in');

/** Whether a copy is sealed for a move that can no longer end, because the other side is gone. */
export function isOrphaned(state: ClusterState, { id, sealedFor }: AgentRecord): boolean {
  const isOfHome = state.home.record !== undefined && state.home.agents.has(id);
  return sealedFor !== undefined && !isOfHome && !state.siteMoves.open.some((move) => move.id === sealedFor);
}

/** Whether a move counts on this copy of an agent, so that a user may neither delete nor replace it. */
export const isNeededByMove = (state: ClusterState, agent: AgentRecord): boolean =>
  isMoving(state, agent.id) || (agent.sealedFor !== undefined && !isOrphaned(state, agent));

import type { SiteAgent, SiteStatus } from '../../model/sites/account.ts';
import type { NamedAgent } from '../../model/sites/move.ts';
import type { Site } from '../../model/sites/site.ts';
import type { ClusterState } from '../cluster-state.ts';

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

/** Replaces the names of a site's agents. */
export function setNames(state: ClusterState, site: Site, named: readonly NamedAgent[]): void {
  state.sites.set({ ...site, named });
  state.names.forget();
}

/** The names that a site keeps with this status. */
export function namesKept({ siteMoves }: ClusterState, { named = [] }: Site, status: SiteStatus): NamedAgent[] {
  const there = new Set(status.agents.map(({ id }) => id));
  return named.filter(({ id }) => there.has(id) || siteMoves.openOf(id).length > 0);
}

/**
 * The names after a site's new status. An agent of a group that home has ordered there gets its name if that is free,
 * so a site can take no other names. A name is released when the agent is gone, but not during a move: the status may be
 * older than the agent's arrival.
 */
export function namesAfter(state: ClusterState, site: Site, status: SiteStatus): Pick<Site, 'named' | 'ordered'> {
  const deployed = site.pending.flatMap(({ order }) =>
    order.kind === 'deploy' ? [{ group: order.group, type: order.agentType }] : [],
  );
  const reported = new Set(status.groups.map(({ group, type }) => `${group} ${type}`));
  const wanted = [...(site.ordered ?? []), ...deployed].filter(({ group, type }) => reported.has(`${group} ${type}`));
  const types = new Map(wanted.map(({ group, type }) => [group, type]));
  const kept = namesKept(state, site, status);
  const isNew = ({ id, type, group = '' }: SiteAgent): boolean =>
    types.get(group) === type && /^(.*)-\d+$/.exec(id)?.[1] === group && !state.isNameTaken(id);
  const added = new Map(status.agents.filter(isNew).map(({ id, type }) => [id, { id, type }]));
  if (kept.length < (site.named?.length ?? 0)) state.names.forget();
  return { named: [...kept, ...added.values()], ordered: [...types].map(([group, type]) => ({ group, type })) };
}

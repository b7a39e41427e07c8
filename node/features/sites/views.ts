import { originOf } from '../../agents/model/federation.ts';
import type { ViewExtension } from '../../agents/requests/views.ts';
import type { AgentView, ExplanationView } from '../../kernel/interface/views.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { timeText } from '../../lib/text.ts';
import { type HomeLine, isJoined, type SiteMoveView } from './model.ts';
import { atSite, homeOf, movesOf, sitesOf } from './state.ts';

/** The latest move of an agent between home and a site. */
function siteMoveView(state: ClusterState, agent: string): SiteMoveView | undefined {
  const move = movesOf(state).latestOf(agent);
  if (move === undefined) return undefined;
  const { id, site, direction, phase, sinceMs, reason } = move;
  return { id, site, direction, phase, sinceMs, reason };
}

/** What the view of an agent of this cluster says about its moves between home and a site. */
function moveFields(state: ClusterState, agent: AgentRecord): Pick<AgentView, 'siteMove' | 'sealed'> {
  const siteMove = siteMoveView(state, agent.id);
  // The move of an earlier agent of the same name does not count.
  const isOwn = siteMove !== undefined && (siteMove.id > agent.created || agent.origin?.id === originOf(siteMove.id));
  return {
    ...(isOwn && { siteMove }),
    ...(agent.sealedFor !== undefined && { sealed: { isOrphaned: state.federation.isOrphaned(agent) } }),
  };
}

/**
 * An agent at a site as of the site's last status report, so also while the connection is cut. Its replicas and its
 * placement are the owner's business, and are left out. Undefined for any other name.
 */
export function siteAgentView(state: ClusterState, name: string): AgentView | undefined {
  const { site, agent } = atSite(state, name) ?? {};
  if (site === undefined || agent === undefined) return undefined;
  const reported = site.status?.agents.find(({ id }) => id === agent.id);
  const { strategy = '', capabilities = [], constraints } = agent.moved?.agent ?? {};
  const cutSinceMs = site.link === undefined ? site.sinceMs : undefined;
  return {
    id: name,
    type: agent.type,
    strategy,
    status: reported?.status ?? 'recovering',
    host: undefined,
    hostName: reported?.node && `${site.name}:${reported.node}`,
    epoch: reported?.epoch ?? 0,
    holders: [],
    holdersWanted: 0,
    topics: [],
    capabilities,
    constraints,
    decision: undefined,
    reason: reported?.reason ?? `${agent.moved ? 'moved to' : 'deployed at'} the site ${site.name}`,
    migration: undefined,
    migrationEnd: undefined,
    version: reported?.version ?? 1,
    failures: undefined,
    stuck: undefined,
    loss: undefined,
    site: { name: site.name, cutSinceMs },
    siteMove: siteMoveView(state, name),
  };
}

function siteAgentExplanation(state: ClusterState, name: string): ExplanationView | undefined {
  const view = siteAgentView(state, name);
  if (view?.site === undefined) return undefined;
  const { status, host, hostName, reason, strategy, site } = view;
  const cut =
    site.cutSinceMs === undefined ? '' : `; this is as of ${timeText(site.cutSinceMs)}, when the line was cut`;
  const text = `The site ${site.name} chooses its node, and "conclave explain" there says why${cut}`;
  const now = { strategy, node: undefined, ranked: [], rejected: [] };
  const undecided = { sinceMs: undefined, migration: undefined, decision: undefined, now };
  return {
    agent: name,
    status,
    host,
    hostName,
    reason,
    text,
    site: site.name,
    isSiteCut: site.cutSinceMs !== undefined,
    ...undecided,
  };
}

/** Whether this site is in contact with its home; undefined in a cluster that is no site. */
export function homeLine(log: ReplicatedLog): HomeLine | undefined {
  const { record } = homeOf(log.state);
  if (record === undefined) return undefined;
  const { site, cluster, isConnected, sinceMs } = record;
  // Without a leader there is no link, and nobody who could write that into the log.
  if (isConnected && !log.hearsQuorum()) return { site, cluster, state: 'autonomous', sinceMs: undefined };
  return { site, cluster, state: isConnected ? 'connected' : 'autonomous', sinceMs };
}

export const siteViewsOf = (log: ReplicatedLog): ViewExtension => ({
  status() {
    const home = homeLine(log);
    return home === undefined ? {} : { home };
  },
  counts: () => ({
    sites: [...sitesOf(log.state).values()].filter(isJoined).map(({ name, link, pending, status }) => ({
      name,
      isConnected: link !== undefined,
      pending: pending.length,
      agents: status?.agents.length ?? 0,
    })),
  }),
  agentFields: (agent) => moveFields(log.state, agent),
  agent: (name) => siteAgentView(log.state, name),
  explain: (name) => siteAgentExplanation(log.state, name),
});

import type { AgentView } from '../../../kernel/interface/operation.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { SiteAgent, SiteStatus } from '../model/account.ts';
import { runtimeKind } from '../model/allowance.ts';
import type { Home } from '../model/home.ts';
import { siteLimits, textForHome } from '../model/limits.ts';
import { homeOf } from '../state.ts';

/** What a site tells its home of its nodes, and of home's agents. */
export function statusOfSite(
  state: ClusterState,
  { allow }: Home,
  viewOf: (agent: string) => AgentView | undefined,
): SiteStatus {
  const members = state.members.values().filter(({ membership }) => membership !== 'left');
  const nodes = members.map(({ node, profile, membership, drain }) => {
    const free = drain === undefined ? profile.agentsMax - (state.agents.countsByHost.get(node) ?? 0) : 0;
    const room = Math.max(0, Math.min(free, allow.agentsMax));
    return { name: profile.name, isAlive: membership === 'alive', capabilities: listed(profile.capabilities), room };
  });
  const views = [...homeOf(state).agents].flatMap((agent) => viewOf(agent) ?? []);
  const groups = [...homeOf(state).groups].flatMap((group) => state.groups.get(group) ?? []);
  return {
    nodes: nodes.take(siteLimits.nodesMax).toArray(),
    agents: views.slice(0, siteLimits.agentsMax).map((view) => siteAgent(state, view)),
    groups: groups.map(({ group, agentType, replicas }) => ({ group, type: agentType, replicas })),
    allow,
  };
}

function siteAgent(state: ClusterState, view: AgentView): SiteAgent {
  const { id, type, status, hostName: node, epoch, version = 1 } = view;
  const { group } = state.agents.get(id) ?? {};
  const reason = status === 'active' ? undefined : textForHome(view.crashLoop?.reason ?? view.reason);
  return { id, type, status, node, epoch, version, group: group?.name, needs: needsOf(state, id), reason };
}

function needsOf({ agents, types }: ClusterState, id: string): SiteAgent['needs'] {
  const { type = '', capabilities = [], constraints } = agents.get(id) ?? {};
  const runtime = runtimeKind(types.get(type) ?? {});
  const resources = constraints?.resources ?? {};
  const isPlain = runtime === 'worker' && capabilities.length + Object.keys(resources).length === 0;
  return isPlain ? undefined : { runtime, capabilities: listed(capabilities), resources };
}

/** Home refuses an account with more, or longer ones. */
const listed = (capabilities: readonly string[]): string[] =>
  capabilities.filter(({ length }) => length <= 128).slice(0, siteLimits.capabilitiesMax);

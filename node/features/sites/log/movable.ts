import { needsBlobs } from '../../../agents/model/blob-references.ts';
import { isPaused } from '../../../agents/registry/availability.ts';
import { isAway } from '../../../agents/registry/rollout-apply.ts';
import type { AgentRecord, ClusterState } from '../../../kernel/state/cluster-state.ts';

export const ofGroup = (group: string): string =>
  `it belongs to the group ${group}, which would replace it; scale groups on both sides instead`;

/** Why an agent cannot move to another cluster; undefined when it can. */
export function whyImmovable(state: ClusterState, agent: AgentRecord): string | undefined {
  const { types, modules } = state;
  const { id, group, partition, remote, topics = [], active, arrival, upgrade, writtenBy } = agent;
  if (isPaused(state, agent)) return 'it is paused after its restore; resume it first';
  const pinned = (modules.systemTypeOf(id) ?? modules.nodeCodeIn(types.get(agent.type)?.source))?.whyPinned;
  if (pinned !== undefined) return pinned;
  if (remote !== undefined) return 'it is remote: its code is in a container that has registered with this cluster';
  if (group !== undefined) return ofGroup(group.name);
  const code = types.get(agent.type);
  if ([code, ...(code?.others ?? [])].some((version) => needsBlobs(version?.source ?? '')))
    return 'its code is kept as a blob, which another cluster cannot read';
  if (partition === 'autonomous')
    return 'it is autonomous: nodes that are cut off may run a branch of it, which no seal reaches';
  if (topics.length > 0) return 'it subscribes to topics, which do not reach another cluster; remove them first';
  if (active === undefined || arrival !== undefined) return 'it has not run yet';
  const isUpgrading = types.get(agent.type)?.rollout !== undefined || upgrade?.settled === false;
  if (isUpgrading) return 'its type is being upgraded; move it afterwards';
  // An agent that answers has converted its state. A sealed one runs no code, so it could not do that later.
  const mayNeedOtherCode = (writtenBy ?? agent.firstWrittenBy) !== undefined && isAway(state, agent);
  return mayNeedOtherCode ? 'a rollout has ended without it; move it once it answers again' : undefined;
}

import { limits, logVersion } from '../model/settings.ts';
import type { Profile } from '../wire/message.ts';
import type { ClusterState } from './cluster-state.ts';

type ClusterLimits = Readonly<Record<'agentsMax' | 'membersMax', number>>;

/** Nodes of log version 1 refuse commands beyond these limits, and their state would then differ from the others'. */
const firstLimits: ClusterLimits = { agentsMax: 50_000, membersMax: 1_000 };

const isPresentVersion = (profile: Profile): boolean => (profile.logVersion ?? 1) >= logVersion;

/** Whether all members apply the present rules. A dead member counts: it may come back with the program that it had. */
export function haveAllPresentVersion(state: ClusterState): boolean {
  if (state.logVersion >= logVersion) return true;
  for (const { membership, profile } of state.members.values())
    if (membership !== 'left' && !isPresentVersion(profile)) return false;
  return true;
}

/** The limits that all members apply. */
export const limitsOf = (state: ClusterState): ClusterLimits => (haveAllPresentVersion(state) ? limits : firstLimits);

/** The number of agents that may still be created. */
export const roomForAgents = (state: ClusterState): number =>
  limitsOf(state).agentsMax - state.agents.size - state.deletedAgents.size;

/** Why a node with this profile cannot be a member; undefined when it can. `isNew`: the node is not listed yet. */
export function whyNoMember(state: ClusterState, profile: Profile, isNew: boolean): string | undefined {
  if (state.logVersion >= logVersion && !isPresentVersion(profile)) {
    return (
      `the cluster has had named tokens, or more than ${firstLimits.membersMax} members or ${firstLimits.agentsMax} agents, ` +
      'and the program of this node is too old to read its log. Start the node with the program of the others'
    );
  }
  if (!isNew || state.members.size < firstLimits.membersMax) return undefined;
  const { membersMax } = isPresentVersion(profile) ? limitsOf(state) : firstLimits;
  if (state.members.size < membersMax) return undefined;
  return (
    `the cluster has reached its limit of ${membersMax} members. The node is admitted as soon as a member can be removed: ` +
    'one that left or died, and on which nothing depends'
  );
}

/** Raises the version of the log for good once it has an entry that older nodes would refuse. */
export function noteGrowth(state: ClusterState): void {
  const agents = state.agents.size + state.deletedAgents.size;
  if (agents > firstLimits.agentsMax || state.members.size > firstLimits.membersMax) state.logVersion = logVersion;
}

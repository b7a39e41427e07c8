import { limits } from '../model/settings.ts';
import type { Profile } from '../wire/message.ts';
import type { ClusterState } from './cluster-state.ts';

/** The number of members that the log lists at most, dead ones included. */
export const membersMaxOf = ({ quotas }: ClusterState): number => quotas.membersMax ?? limits.membersMax;

/** Whether the program of a node with this profile cannot apply the log. */
export const isTooOld = (state: ClusterState, profile: Profile): boolean =>
  profile.logVersion !== undefined && profile.logVersion < state.logVersion;

/** Why a node with this profile cannot be a member; undefined when it can. `isNew`: the node is not listed yet. */
export function whyNoMember(state: ClusterState, profile: Profile, isNew: boolean): string | undefined {
  if (isTooOld(state, profile))
    return `its program is too old to read a log of version ${state.logVersion}. Start it with the program of the others`;
  const membersMax = membersMaxOf(state);
  if (!isNew || state.members.size < membersMax) return undefined;
  return (
    `the cluster has reached its limit of ${membersMax} members. The node is admitted as soon as a member can be removed: ` +
    'one that left or died, and on which nothing depends'
  );
}

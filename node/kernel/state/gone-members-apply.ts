import { isFork, isOpen } from '../../agents/model/branch.ts';
import type { NodeId } from '../wire/message.ts';
import { type Applied, accepted, refuse } from './applied.ts';
import type { ClusterState, Placement } from './cluster-state.ts';

/**
 * Forgets members that are dead or have left, and to which nothing in the state refers. `since`: as the proposer saw
 * each.
 */
export interface MembersForgetCommand {
  kind: 'membersForget';
  members: { node: NodeId; since: number }[];
}

/**
 * Applies the command. Deterministic, like `apply`. A forgotten node that comes back joins as a new member: its session
 * ended when it was gone, and no epoch that it knows of relies on it.
 */
export const goneMembersAppliers = {
  membersForget(state: ClusterState, { members }: MembersForgetCommand): Applied {
    const named = namedNodes(state);
    const forgotten = members.flatMap(({ node, since }) => {
      const member = state.members.get(node);
      return member?.since === since && member.membership !== 'alive' && !named.has(node) ? [member] : [];
    });
    if (forgotten.length === 0) return refuse('each of these nodes has returned or is still needed');
    for (const { node } of forgotten) state.members.delete(node);
    const names = forgotten.map(({ profile }) => profile.name);
    const text = `${names.join(', ')} ${names.length === 1 ? 'is' : 'are'} gone and removed from the members`;
    return accepted('membersForgotten', text, { nodes: forgotten.map(({ node }) => node), names });
  },
};

/** Nodes on which something in the state may still depend, whether they are alive or not. */
export function namedNodes(state: ClusterState): Set<NodeId> {
  const named = new Set<NodeId>(state.voters.keys());
  const add = (placement: Placement | undefined): void => {
    if (placement === undefined) return;
    named.add(placement.host);
    for (const holder of placement.holders) named.add(holder);
  };
  if (state.voterNote !== undefined) named.add(state.voterNote.node);
  for (const { placement, active, migration, seat, branches = [] } of state.agents.values()) {
    add(placement);
    add(active);
    if (migration !== undefined) named.add(migration.target);
    if (seat !== undefined && placement === undefined) named.add(seat);
    for (const branch of branches)
      if (isOpen(branch) || isFork(branch)) for (const keeper of branch.keepers) named.add(keeper);
  }
  for (const { holders } of state.deletedAgents.values()) for (const holder of holders) named.add(holder);
  for (const { from, to } of state.plannedMoves.values()) named.add(from).add(to);
  for (const { node, membership, drain } of state.members.values())
    if (membership === 'dead' && drain?.done === false) named.add(node);
  return named;
}

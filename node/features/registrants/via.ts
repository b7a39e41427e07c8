import { whyInfeasible } from '../../../strategies/feasibility.ts';
import { candidateOf } from '../../agents/registry/reservations.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { Registrant } from './registrant.ts';

/** Number of further remote agents, of any type, of which a node can be the host. They tolerate no taints. */
function roomOf(state: ClusterState, node: NodeId): number {
  const member = state.members.get(node);
  if (member?.membership !== 'alive') return 0;
  const candidate = candidateOf(member, state.reservations.on(node));
  // No node is dedicated to the empty name.
  if (whyInfeasible(candidate, { agentType: '', capabilities: [] }) !== undefined) return 0;
  return candidate.agentsMax - candidate.agents;
}

/**
 * Returns a function that says whether `self` can host any remote agent, and none of the nodes in a `via` can. So two
 * nodes never replace each other in turn. The function is valid until the state changes.
 */
export function isBetterHost(state: ClusterState, self: NodeId): (via: readonly NodeId[]) => boolean {
  const known = new Map<NodeId, boolean>();
  const takesAny = (node: NodeId): boolean => {
    if (!known.has(node)) known.set(node, roomOf(state, node) > 0);
    return known.get(node) as boolean;
  };
  return (via) => takesAny(self) && !via.some(takesAny);
}

/**
 * The node that leaves a full `via` for `self`. Its agents in the registrant lose their placements, so it is one without
 * any, or else the draining one with the fewest, if `self` has room for them: they have to leave it anyway.
 */
export function nodeToReplace(state: ClusterState, self: NodeId, { id, via }: Registrant): NodeId | undefined {
  const agents = state.agents.named(state.reservations.onRegistrant(id).agentIds);
  const countOn = (node: NodeId): number =>
    agents.filter(({ placement, migration }) => placement?.host === node || migration?.target === node).length;
  const hosts = via.map((node) => ({ node, count: countOn(node) }));
  const room = roomOf(state, self);
  const free = hosts.filter(({ node, count }) => count === 0 || (state.isDraining(node) && count <= room));
  return free.sort((a, b) => a.count - b.count)[0]?.node;
}

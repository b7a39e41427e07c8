import { whyInfeasible } from '../../../strategies/feasibility.ts';
import type { Registrant } from '../model/registrants/registrant.ts';
import type { ClusterState } from '../state-machine/cluster-state.ts';
import { candidateOf } from '../state-machine/reservations.ts';
import type { NodeId } from '../wire/message.ts';

/** The remote agents of which a node can be the host. They tolerate no taints. */
const takes = { none: 0, someTypes: 1, all: 2 } as const;

function takenBy(state: ClusterState, node: NodeId): number {
  const member = state.members.get(node);
  if (member?.membership !== 'alive') return takes.none;
  const candidate = candidateOf(member, state.reservations.on(node));
  const [agentType] = candidate.dedicated ?? [];
  if (whyInfeasible(candidate, { agentType: agentType ?? '', capabilities: [] }) !== undefined) return takes.none;
  return agentType === undefined ? takes.all : takes.someTypes;
}

/**
 * Returns a function that says whether `self` can host remote agents that none of the nodes in a `via` can. The order is
 * strict, so two nodes never replace each other in turn. The function is valid until the state changes.
 */
export function isBetterHost(state: ClusterState, self: NodeId): (via: readonly NodeId[]) => boolean {
  const known = new Map<NodeId, number>();
  const of = (node: NodeId): number => {
    if (!known.has(node)) known.set(node, takenBy(state, node));
    return known.get(node) as number;
  };
  return (via) => via.every((node) => of(node) < of(self));
}

/**
 * The node that leaves a full `via` for a better host. Its agents in the registrant lose their placements, so it is one
 * without any, or else the draining one with the fewest: they have to leave it anyway.
 */
export function nodeToReplace(state: ClusterState, { id, via }: Registrant): NodeId | undefined {
  const agents = state.agents.named(state.reservations.onRegistrant(id).agentIds);
  const countOn = (node: NodeId): number =>
    agents.filter(({ placement, migration }) => placement?.host === node || migration?.target === node).length;
  const hosts = via.map((node) => ({ node, count: countOn(node) }));
  const free = hosts.filter(({ node, count }) => count === 0 || state.isDraining(node));
  return free.sort((a, b) => a.count - b.count)[0]?.node;
}

import type { NodeId } from '../wire/message.ts';
import type { ClusterState, Member } from './cluster-state.ts';

/** The name of a node for people; the end of its id if the log knows no name. */
export function nameOf(state: ClusterState, node: NodeId): string {
  return state.members.get(node)?.profile.name ?? node.slice(-8);
}

/** Why an agent that was placed on a start of a node has to be placed elsewhere. */
export function whyHostIsGone(host: Member | undefined, boot: number): string {
  if (host === undefined) return 'its host is unknown';
  if (host.membership === 'left') return `its host ${host.profile.name} left`;
  if (host.membership === 'dead') return `its host ${host.profile.name} died`;
  return host.boot === boot ? 'its host is gone' : `its host ${host.profile.name} started again`;
}

/**
 * Whether all nodes are on one machine, so that overload affects all of them. Their sites do not matter, since users
 * try out several sites on a single machine.
 */
export function areOnOneMachine(state: ClusterState, nodes: readonly NodeId[]): boolean {
  const machineOf = (node: NodeId): string => state.members.get(node)?.profile.machine || `alone ${node}`;
  return new Set(nodes.map(machineOf)).size <= 1;
}

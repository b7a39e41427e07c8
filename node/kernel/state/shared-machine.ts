import type { NodeId } from '../wire/message.ts';
import type { ClusterState } from './cluster-state.ts';

/**
 * Whether all nodes are on one machine, so that overload affects all of them. Their sites do not matter, since users
 * try out several sites on a single machine.
 */
export function areOnOneMachine(state: ClusterState, nodes: readonly NodeId[]): boolean {
  const machineOf = (node: NodeId): string => state.members.get(node)?.profile.machine || `alone ${node}`;
  return new Set(nodes.map(machineOf)).size <= 1;
}

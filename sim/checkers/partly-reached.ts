import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { World } from '../world/world.ts';

const reachEachOther = ({ network }: World, one: NodeId, other: NodeId): boolean =>
  network.reaches(one, other) && network.reaches(other, one);

/** Returns the running nodes that are not among `nodes`, but reach some of these. Such a node may stay a member. */
export function partlyReached(world: World, nodes: readonly NodeId[]): NodeId[] {
  const isReached = (node: NodeId): boolean => nodes.some((other) => reachEachOther(world, node, other));
  return world.running.filter((node) => !nodes.includes(node) && isReached(node));
}

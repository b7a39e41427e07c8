import type { NodeId } from '../wire/message.ts';

/**
 * The ring of a large cluster: its living members in the order of their ids. Each member watches its nearest
 * neighbours, half of them on each side, and is watched by the same ones, so that one connection and one probe serve
 * both ends.
 */
export type Ring = readonly NodeId[];

/** Index of a node on the ring; for a node that is not on it, the index that it would have. */
function placeOf(ring: Ring, node: NodeId): number {
  let low = 0;
  let high = ring.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ring[middle] as NodeId) < node) low = middle + 1;
    else high = middle;
  }
  return low;
}

export const isOnRing = (ring: Ring, node: NodeId): boolean => ring[placeOf(ring, node)] === node;

/** The ring with or without a node. Cheaper than sorting again, which matters where many nodes join together. */
export function ringWith(ring: Ring, node: NodeId, isOn: boolean): Ring {
  if (isOnRing(ring, node) === isOn) return ring;
  const place = placeOf(ring, node);
  return isOn ? ring.toSpliced(place, 0, node) : ring.toSpliced(place, 1);
}

/** Number of steps between two nodes, on the shorter way. */
export function ringDistance(ring: Ring, one: NodeId, other: NodeId): number {
  const apart = Math.abs(placeOf(ring, one) - placeOf(ring, other));
  // A node that is not on the ring stands before the one whose index it has.
  return Math.max(1, Math.min(apart, ring.length - apart));
}

/** Number of neighbours on each side of a node that has this number of them. */
export const neighboursPerSide = (neighbours: number): number => Math.max(1, Math.ceil(neighbours / 2));

/**
 * The nearest neighbours of a node. `counts`: a node for which it is false is returned as well, but another one beyond
 * it takes its place.
 */
export function neighboursOf(
  ring: Ring,
  node: NodeId,
  neighbours: number,
  counts: (node: NodeId) => boolean = () => true,
): Set<NodeId> {
  const found = new Set<NodeId>();
  const { length } = ring;
  const place = placeOf(ring, node);
  const next = ring[place] === node ? place + 1 : place;
  for (const [start, step] of [
    [next, 1],
    [place - 1, -1],
  ] as const) {
    let missing = neighboursPerSide(neighbours);
    for (let walked = 0; walked < length && missing > 0; walked++) {
      const other = ring[(start + step * walked + 2 * length) % length] as NodeId;
      if (other === node) break;
      found.add(other);
      if (counts(other)) missing -= 1;
    }
  }
  return found;
}

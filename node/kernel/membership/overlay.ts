import { textHash } from '../../lib/text.ts';
import type { Settings } from '../model/settings.ts';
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

const isOnRing = (ring: Ring, node: NodeId): boolean => ring[placeOf(ring, node)] === node;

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
const neighboursPerSide = (neighbours: number): number => Math.max(1, Math.ceil(neighbours / 2));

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

/**
 * Which connections a node keeps open. In a cluster of at most `fullMeshMax` members it keeps one to every member. In a
 * larger one it keeps those to its neighbours on the ring, which watch it and which it watches, to the other voters if
 * it votes itself, and two chords across the ring, so that gossip needs few hops. Other connections are opened when
 * there is something to send, and closed when they are idle.
 *
 * The choice is a symmetric function of the members and voters, so no node closes a connection that the other one
 * needs.
 *
 * Random neighbours, as in HyParView, would need no member list. But the log has one, and a node that knows its
 * watchers can tell a crash from an idle close at once. Messages never take several hops, which would put other nodes
 * between a host and its replicas.
 */
export class Overlay {
  readonly #self: NodeId;
  readonly #settings: Pick<Settings, 'fullMeshMax' | 'watchersMax'>;
  #members: Ring = [];
  #voters: readonly NodeId[] = [];
  /** Members to which this node keeps a connection; undefined until somebody asks for them after a change. */
  #keptNodes: ReadonlySet<NodeId> | undefined;
  /**
   * Whether this node is cut off from the majority. Then it looks for every member that it can reach, one after the other,
   * and closes no connection.
   */
  isCutOff = false;

  constructor(self: NodeId, settings: Pick<Settings, 'fullMeshMax' | 'watchersMax'>) {
    this.#self = self;
    this.#settings = settings;
  }

  /** Ids of the living members, sorted. */
  get members(): Ring {
    return this.#members;
  }

  set members(members: Ring) {
    this.#members = members;
    this.#keptNodes = undefined;
  }

  set voters(voters: readonly NodeId[]) {
    if (voters === this.#voters) return;
    this.#voters = voters;
    this.#keptNodes = undefined;
  }

  /** Members to which this node keeps a connection: another object after each change of members or voters. */
  get keptNodes(): ReadonlySet<NodeId> {
    this.#keptNodes ??= this.#choose();
    return this.#keptNodes;
  }

  #choose(): ReadonlySet<NodeId> {
    const others = this.#members.filter((node) => node !== this.#self);
    if (!this.isLarge) return new Set(others);
    return new Set([
      ...neighboursOf(this.#members, this.#self, this.#settings.watchersMax),
      ...others.filter((node) => this.areVoters(node)),
      ...chordsOf(this.#self, others),
    ]);
  }

  /** Whether the cluster has too many members for a connection between each two of them. */
  get isLarge(): boolean {
    return this.#members.length > this.#settings.fullMeshMax;
  }

  isMember(node: NodeId): boolean {
    return isOnRing(this.#members, node);
  }

  /** Whether this node and another one vote, and so need a connection for elections. */
  areVoters(node: NodeId): boolean {
    return this.#voters.includes(node) && this.#voters.includes(this.#self);
  }

  /** Whether this node keeps a connection to another one. It tries to connect again to one that is dead. */
  keeps(node: NodeId): boolean {
    if (!this.isLarge) return true;
    return this.isMember(node) ? this.keptNodes.has(node) : this.#wouldKeep(node);
  }

  /** Whether this node would vote with one that is no living member, or be its neighbour, if that node were back. */
  #wouldKeep(node: NodeId): boolean {
    if (node === this.#self) return false;
    if (this.areVoters(node)) return true;
    return ringDistance(this.#members, this.#self, node) <= neighboursPerSide(this.#settings.watchersMax);
  }
}

/**
 * The chords of a node lead to its two neighbours on a second ring, which is ordered by the hashes of the ids. No node has
 * more than two, and a member that joins or leaves changes those of two others. `others` is sorted by id, which also
 * orders equal hashes.
 */
function chordsOf(self: NodeId, others: Ring): NodeId[] {
  const own = textHash(self);
  let next = { node: self, ahead: Number.POSITIVE_INFINITY };
  let previous = { node: self, ahead: Number.NEGATIVE_INFINITY };
  for (const node of others) {
    const ahead = (textHash(node) - own) >>> 0 || (node > self ? 0 : 2 ** 32);
    if (ahead < next.ahead) next = { node, ahead };
    if (ahead >= previous.ahead) previous = { node, ahead };
  }
  return [next.node, previous.node];
}

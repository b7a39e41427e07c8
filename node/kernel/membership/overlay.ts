import { textHash } from '../../lib/text-hash.ts';
import type { Settings } from '../model/settings.ts';
import type { NodeId } from '../wire/message.ts';
import { isOnRing, neighboursOf, neighboursPerSide, type Ring, ringDistance } from './ring.ts';

/**
 * Which connections a node keeps open. In a cluster of at most `fullMeshMax` members it keeps one to every member. In a
 * larger one it keeps those to its neighbours on the ring, which watch it and which it watches, to the other voters if it
 * votes itself, and two chords across the ring, so that gossip needs few hops. Other connections are opened when there is
 * something to send, and closed when they are idle.
 *
 * The answer follows from the members and voters alone and is the same at both ends, so no node closes a connection that
 * the other one needs.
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

import type { Context } from '../interface/context.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { type NodeKeys, newestOf, noProofs, type ProofKind, type Proofs } from '../model/keys.ts';
import type { Joiner } from '../state/command.ts';
import { isKeyHolder } from '../state/member-apply.ts';
import type { MessageOf, NodeId, Proof } from '../wire/message.ts';

/** Why a node is not admitted. `isTransient`: the cause normally ends without an operator. */
export interface Denial {
  reason: string;
  isTransient?: true;
}

/** What the entry of an admission records of the node's proofs. */
type Proven = Pick<Joiner, 'host' | 'joinKey'>;

const orInvite = 'or join by an invitation ("conclave invite")';

const denials = {
  noKey: {
    reason: `it has only the network key. Set CONCLAVE_JOIN_KEY_FILE to the cluster's join.key, ${orInvite}`,
  },
  otherKey: {
    reason: `its join key is not the cluster's present one. Replace the file of CONCLAVE_JOIN_KEY_FILE, ${orInvite}`,
  },
  clusterWithoutKey: {
    reason: `the cluster has no join key yet. Run "conclave keys rotate join" and give the node that file as CONCLAVE_JOIN_KEY_FILE, ${orInvite}`,
  },
  hostRemoved: {
    reason: `its host was removed from the cluster. Start it with an empty data directory and the join key, ${orInvite}`,
  },
  superseded: {
    reason: 'its host has joined under a later id. To use this data directory again, delete the folder "store" in it',
  },
  predecessorAlive: {
    reason:
      'the former id of its host is still a living member. If that node runs, this data directory is a copy: start with an empty one',
    isTransient: true,
  },
} satisfies Record<string, Denial>;

/**
 * Decides who may become a member. The network key only opens a connection. A node id that the log does not know needs
 * the grant of an invitation, a signature of the join key, or a signature of its host's key
 * (docs/design/membership.md).
 *
 * A signature names the id, so a member that forwards it gains nothing. A log without a join key adopts the first one
 * that is proven by a listed node that was not invited. A successor waits until the former id of its host is dead and
 * then supersedes it for good, so a host has one member at a time. A denied node keeps asking, because the denial may
 * have come from a deposed leader.
 */
export class Credentials {
  readonly #context: Context;
  readonly #log: Pick<ReplicatedLog, 'state' | 'raft'>;
  readonly #keys: NodeKeys;
  readonly #proofs: Proofs;
  /** Without a network key, the node listens only on loopback. */
  readonly #hasNetworkKey: boolean;
  /** The peers that have proven this node's join key before either had a cluster. */
  readonly #founders = new Set<NodeId>();

  constructor(context: Context, log: ReplicatedLog, keys: NodeKeys) {
    this.#context = context;
    this.#log = log;
    this.#keys = keys;
    this.#proofs = keys.proofs ?? noProofs;
    this.#hasNetworkKey = keys.ring.network.length > 0;
  }

  inJoin(): Pick<MessageOf<'join'>, ProofKind> {
    return this.#proofs.own();
  }

  inHello(): Pick<MessageOf<'hello'>, 'joinKey'> {
    const { joinKey } = this.#proofs.own();
    return joinKey !== undefined && this.#context.out.cluster === '' ? { joinKey } : {};
  }

  /** Like `mayFound`, after a look at the peer's `hello`. */
  provesFounder(from: NodeId, { joinKey }: MessageOf<'hello'>): boolean {
    if (!this.mayFound(from) && this.#signerOf('joinKey', from, joinKey) === this.#ownJoinKey) this.#founders.add(from);
    return this.mayFound(from);
  }

  /** Whether a peer may found a cluster with this node. Founders become voters, and no log exists yet that could refuse them. */
  mayFound(node: NodeId): boolean {
    return this.#ownJoinKey === undefined || this.#founders.has(node);
  }

  /**
   * Adds to a join request which network key the joining node has at least. A node that lags behind still accepts
   * connections with an outdated key, so the leader must not trust a forwarded request without this.
   */
  vouch(from: NodeId, join: MessageOf<'join'>): MessageOf<'join'> {
    const own = newestOf(this.#keys.durable.network);
    const { keyGeneration: said = 0, ...rest } = join;
    if (join.node === from && this.#mayUseOlderKey(from)) return rest;
    const keyGeneration = join.node === from ? own : Math.min(said, own);
    return keyGeneration > 1 ? { ...rest, keyGeneration } : rest;
  }

  /**
   * Whether a peer's connection proves nothing about its keys: a member may open or keep one with an older key until it
   * has confirmed the newest. The leader may have forgotten that member by now, and retired its key.
   */
  #mayUseOlderKey(peer: NodeId): boolean {
    const { state } = this.#log;
    const { behind, network } = this.#keys.durable;
    const isUnconfirmed = (state.keys.held[peer] ?? 0) < (network.at(-1)?.revision ?? 0);
    return behind.includes(peer) || (isUnconfirmed && isKeyHolder(state, peer));
  }

  /** Judges a join request on the leader. */
  judge({ node, joinKey: keyProof, host: hostProof }: MessageOf<'join'>): Proven | Denial {
    const { admissions } = this.#log.state;
    if (admissions.isSuperseded(node)) return denials.superseded;
    if (admissions.isOusted(node)) return denials.hostRemoved;
    if (this.#isListed(node)) {
      const bringsKey = admissions.joinKey === undefined && !admissions.grants.has(node);
      const joinKey = bringsKey ? this.#signerOf('joinKey', node, keyProof) : undefined;
      return joinKey === undefined ? {} : { joinKey };
    }
    const host = hostProof?.signer === node ? undefined : this.#signerOf('host', node, hostProof);
    const proven = host === undefined ? {} : { host };
    if (host !== undefined) {
      const predecessor = admissions.presentIdOf(host);
      if (admissions.isOusted(predecessor)) return denials.hostRemoved;
      if (this.#log.state.isAlive(predecessor)) return denials.predecessorAlive;
      if (this.#isListed(predecessor) || admissions.grants.has(predecessor)) return proven;
    }
    if (admissions.grants.has(node)) return proven;
    const joinKey = this.#clusterJoinKey;
    if (joinKey === undefined) return this.#hasNetworkKey ? denials.clusterWithoutKey : proven;
    if (keyProof === undefined) return denials.noKey;
    return this.#signerOf('joinKey', node, keyProof) === joinKey ? { ...proven, joinKey } : denials.otherKey;
  }

  /** Founders and the survivors of a recovery are in Raft's configuration before they are members. */
  #isListed(node: NodeId): boolean {
    const { voters, learners } = this.#log.raft.configuration();
    return this.#log.state.members.has(node) || voters.includes(node) || learners.includes(node);
  }

  /** Until the log has a join key, the leader's own counts: the next admission records it. */
  get #clusterJoinKey(): string | undefined {
    const { joinKey, grants } = this.#log.state.admissions;
    return joinKey?.key ?? (grants.has(this.#context.self) ? undefined : this.#ownJoinKey);
  }

  get #ownJoinKey(): string | undefined {
    return this.#proofs.own().joinKey?.signer;
  }

  #signerOf(kind: ProofKind, node: NodeId, proof: Proof | undefined): string | undefined {
    return proof !== undefined && this.#proofs.verify(kind, node, proof) ? proof.signer : undefined;
  }
}

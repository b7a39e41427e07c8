import type { JoinKey } from '../model/keys.ts';
import { limits } from '../model/settings.ts';
import type { NodeId } from '../wire/message.ts';

/** What a node may become. Where the site or the labels are left out, the node's own settings count. */
export interface NodeRights {
  site?: string | undefined;
  /** Each `key=value`. The node has no labels but these. */
  labels?: string[] | undefined;
  mayVote: boolean;
}

/** The rights that an invitation has bound to one node id. They outlive the invitation. */
export interface NodeGrant extends NodeRights {
  name: string;
  /** Id of the invitation. */
  invitation: string;
  invitedBy: string;
  /** When the node was given the keys, by the leader's clock, ms since 1970. */
  redeemedMs: number;
}

/** The decision that a node is out for good. */
export interface Removal {
  name: string;
  /** Name of the token with which the node was removed. */
  removedBy: string;
  /** The leader's clock, ms since 1970. */
  removedMs: number;
}

export type RemovedNode = Removal & { node: NodeId };

export interface StoredAdmissions {
  grants: [NodeId, NodeGrant][];
  removals: [NodeId, Removal][];
  joinKey?: JoinKey;
  hosts?: [NodeId, NodeId][];
  ousted?: [NodeId, string][];
}

/** Every member may have a grant, and as many nodes again that have not joined yet or were forgotten. */
const grantsMax = 2 * limits.membersMax;
const removalsMax = limits.membersMax;
const successorsMax = grantsMax;

/**
 * The part of the replicated state that says which node ids may join, with which rights, and which are removed for good.
 * An id is *superseded* once its host has joined under a later one, and *ousted* if it is a former id of a removed node.
 */
export class Admissions {
  /** A grant stays when its member is forgotten: the node has the keys, and may return. */
  grants = new Map<NodeId, NodeGrant>();
  /** Oldest first. */
  removals = new Map<NodeId, Removal>();

  /** The former ids of removed nodes that the leader has yet to remove, each with `Removal.removedBy`. */
  ousted = new Map<NodeId, string>();
  joinKey: JoinKey | undefined;
  /** The first id of its host for each id that has succeeded another one, oldest first. */
  #hosts = new Map<NodeId, NodeId>();
  /** The last id in `#hosts` for each host. */
  #presentIds = new Map<NodeId, NodeId>();

  mayVote(node: NodeId): boolean {
    return this.grants.get(node)?.mayVote !== false && !this.ousted.has(node);
  }

  /** Whether a node is removed, or is about to be as the former id of a removed one. */
  isOusted(node: NodeId): boolean {
    return this.removals.has(node) || this.ousted.has(node);
  }

  /** The newest id of the host that has, or had, this id. */
  presentIdOf(node: NodeId): NodeId {
    return this.#presentIds.get(this.#hosts.get(node) ?? node) ?? node;
  }

  isSuperseded(node: NodeId): boolean {
    return this.presentIdOf(node) !== node;
  }

  /**
   * Makes `node` the only id of the host of `former`, and moves the host's grant to it. Beyond the limit, the oldest id that
   * has no rights left is dropped.
   */
  succeed(former: NodeId, node: NodeId, isMember: (node: NodeId) => boolean): void {
    const predecessor = this.presentIdOf(former);
    const grant = this.grants.get(predecessor);
    this.grants.delete(predecessor);
    if (grant !== undefined && !this.grants.has(node)) this.grants.set(node, grant);
    const host = this.#hosts.get(former) ?? former;
    if (this.#hosts.size >= successorsMax) {
      const oldest = this.#hosts.keys().find((one) => !isMember(one) && !this.grants.has(one));
      this.#loadHosts([...this.#hosts].filter(([one]) => one !== oldest));
    }
    this.#hosts.delete(node);
    this.#hosts.set(node, host);
    this.#presentIds.set(host, node);
  }

  #loadHosts(hosts: readonly [NodeId, NodeId][] = []): void {
    this.#hosts = new Map(hosts);
    this.#presentIds = new Map(hosts.map(([node, host]) => [host, node]));
  }

  /** Binds rights to a node. Beyond the limit, the oldest grant of a node that is no member is dropped. */
  grant(node: NodeId, grant: NodeGrant, isMember: (node: NodeId) => boolean): void {
    this.grants.set(node, grant);
    if (this.grants.size <= grantsMax) return;
    const oldest = this.grants.keys().find((one) => !isMember(one));
    if (oldest !== undefined) this.grants.delete(oldest);
  }

  /** Records a removal. Beyond the limit the oldest one is dropped, whose node has an outdated network key by then. */
  remove(node: NodeId, removal: Removal): void {
    this.grants.delete(node);
    this.ousted.delete(node);
    this.removals.set(node, removal);
    const [oldest = node] = this.removals.keys();
    if (this.removals.size > removalsMax) this.removals.delete(oldest);
  }

  /** Undefined while there is nothing. */
  encode(): StoredAdmissions | undefined {
    const { grants, removals, ousted, joinKey } = this;
    if (grants.size + removals.size + this.#hosts.size === 0 && !joinKey) return undefined;
    return {
      grants: [...grants],
      removals: [...removals],
      ...(joinKey && { joinKey }),
      ...(this.#hosts.size > 0 && { hosts: [...this.#hosts] }),
      ...(ousted.size > 0 && { ousted: [...ousted] }),
    };
  }

  load(stored: StoredAdmissions | undefined): void {
    this.grants = new Map(stored?.grants);
    this.removals = new Map(stored?.removals);
    this.ousted = new Map(stored?.ousted);
    this.joinKey = stored?.joinKey;
    this.#loadHosts(stored?.hosts);
  }
}

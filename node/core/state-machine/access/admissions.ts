import type { Grant, Invitation } from '../../model/access/invitation.ts';
import type { Removal } from '../../model/access/removal.ts';
import { limits } from '../../model/settings.ts';
import type { NodeId } from '../../wire/message.ts';

export interface StoredAdmissions {
  invitations: Invitation[];
  grants: [NodeId, Grant][];
  removals: [NodeId, Removal][];
}

/** Every member may have a grant, and as many nodes again that have not joined yet or were forgotten. */
const grantsMax = 2 * limits.membersMax;
const removalsMax = limits.membersMax;

/** The part of the replicated state that says who may come in, with which rights, and who is out for good. */
export class Admissions {
  /** By id, oldest first. */
  invitations = new Map<string, Invitation>();
  /** A grant stays when its member is forgotten: the node has the keys, and may return. */
  grants = new Map<NodeId, Grant>();
  /** Oldest first. */
  removals = new Map<NodeId, Removal>();

  mayVote(node: NodeId): boolean {
    return this.grants.get(node)?.mayVote !== false;
  }

  /** Binds rights to a node. Beyond the limit, the oldest grant of a node that is no member is dropped. */
  grant(node: NodeId, grant: Grant, isMember: (node: NodeId) => boolean): void {
    this.grants.set(node, grant);
    if (this.grants.size <= grantsMax) return;
    const oldest = this.grants.keys().find((one) => !isMember(one));
    if (oldest !== undefined) this.grants.delete(oldest);
  }

  /** Records a removal. Beyond the limit the oldest one is dropped, whose node has an outdated network key by then. */
  remove(node: NodeId, removal: Removal): void {
    this.grants.delete(node);
    this.removals.set(node, removal);
    const [oldest = node] = this.removals.keys();
    if (this.removals.size > removalsMax) this.removals.delete(oldest);
  }

  /** Undefined while there is nothing, so that the snapshots of a cluster without these features stay as they were. */
  encode(): StoredAdmissions | undefined {
    const { invitations, grants, removals } = this;
    if (invitations.size + grants.size + removals.size === 0) return undefined;
    return { invitations: [...invitations.values()], grants: [...grants], removals: [...removals] };
  }

  load(stored: StoredAdmissions | undefined): void {
    this.invitations = new Map(stored?.invitations.map((invitation) => [invitation.id, invitation]));
    this.grants = new Map(stored?.grants);
    this.removals = new Map(stored?.removals);
  }
}

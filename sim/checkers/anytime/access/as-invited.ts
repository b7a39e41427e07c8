import type { Report } from '../../../../node/kernel/interface/effect.ts';
import type { Operation, OperationOf, Outcome, StatusView } from '../../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../../engine/checker.ts';

/** An invitation as the operator asked for it, and what became of it. */
interface Followed extends Omit<OperationOf<'invite'>, 'type'> {
  /** By the clock of the leader that made it, ms since 1970; undefined until a node reports that entry. */
  endMs?: number;
  withdrawnIndex?: number;
  admitted: Set<NodeId>;
}

/**
 * An invitation admits only nodes that have its secret, no more than its uses, and none after its end by the clock of the
 * leader that decides. A newcomer has the invitation's site and labels, and votes only if it may. A host that tried an
 * invitation and was never admitted is no member.
 */
export class AsInvited implements Checker {
  readonly name = 'anytime-as-invited';
  readonly #invitations = new Map<string, Followed>();
  /** The hosts that have tried an invitation, and those of them that showed its secret. */
  readonly #candidates = new Map<NodeId, { invitation: Followed | undefined; hasSecret: boolean }>();

  readonly #hostOf: (node: NodeId) => NodeId;

  /** `hostOf`: the first id of a node's host. The rights of an invitation bind all later ids. */
  constructor(hostOf = (node: NodeId): NodeId => node) {
    this.#hostOf = hostOf;
  }

  #rightsOf(node: NodeId): Followed['invitation'] | undefined {
    return this.#candidates.get(this.#hostOf(node))?.invitation?.invitation;
  }

  /** The site that an invitation gave to a newcomer, in place of its own. */
  siteOf(node: NodeId): string | undefined {
    return this.#rightsOf(node)?.site;
  }

  asked(_node: NodeId, _request: string, operation: Operation): void {
    if (operation.type === 'invite')
      this.#invitations.set(operation.invitation.id, { ...operation, admitted: new Set() });
    if (operation.type !== 'redeemInvitation' || this.#candidates.get(operation.node)?.hasSecret) return;
    const invitation = this.#invitations.get(operation.id);
    const hasSecret = invitation?.invitation.secretHash === operation.secretHash;
    this.#candidates.set(operation.node, { invitation, hasSecret });
  }

  answered(node: NodeId, _request: string, operation: Operation, outcome: Outcome): void {
    if (!outcome.ok || this.#candidates.size === 0) return;
    if (operation.type === 'redeemInvitation' && operation.checksOnly !== true) this.#admit(operation.node);
    if (operation.type !== 'status') return;
    for (const { id, site, labels } of (outcome.result as StatusView).nodes) {
      const rights = this.#rightsOf(id);
      const shown = Object.entries(labels).map((label) => label.join('='));
      if (site !== (rights?.site ?? site) || shown.join() !== (rights?.labels ?? shown).join())
        this.#fail(`${node} lists ${id} on ${site} with the labels "${shown.join()}", against its invitation`);
    }
  }

  reported(_node: NodeId, { index, atMs, kind, details }: Report): void {
    if (index === 0 || this.#invitations.size === 0) return;
    const node = String(details.node);
    const followed = this.#invitations.get(String(details.id));
    if (followed !== undefined && kind === 'invitationCreated') followed.endMs = atMs + followed.validMs;
    if (followed !== undefined && kind === 'invitationWithdrawn') followed.withdrawnIndex ??= index;
    if (followed !== undefined && kind === 'invitationRedeemed') {
      if (atMs >= (followed.endMs ?? Number.POSITIVE_INFINITY) || index > (followed.withdrawnIndex ?? index))
        this.#fail(`entry ${index} admits ${node} after the end of ${followed.invitation.id}`);
      this.#admit(node);
    }
    if (kind === 'memberJoined' && this.#candidates.get(node)?.invitation?.admitted.has(node) === false)
      this.#fail(`${node} is a member, although its invitation did not admit it`);
    if (kind !== 'votersChanged') return;
    const mayNotVote = (voter: NodeId) => this.#rightsOf(voter)?.mayVote === false;
    const voter = (details.voters as NodeId[]).find(mayNotVote);
    if (voter !== undefined) this.#fail(`entry ${index} makes ${voter} a voter, against its invitation`);
  }

  #admit(node: NodeId): void {
    const { invitation: followed, hasSecret } = this.#candidates.get(node) ?? {};
    if (followed === undefined || !hasSecret) this.#fail(`${node} is admitted without the secret of an invitation`);
    const { id, uses } = followed.invitation;
    if (followed.admitted.add(node).size > uses) this.#fail(`${id} admits ${node} beyond its ${uses} uses`);
  }

  #fail(what: string): never {
    throw new Violation(this.name, what);
  }
}

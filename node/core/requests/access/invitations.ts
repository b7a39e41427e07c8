import type { Serial } from '../../../../consensus/sessions.ts';
import type { Context } from '../../../kernel/interface/context.ts';
import type { Done, OperationOf, Outcome } from '../../../kernel/interface/operation.ts';
import type { Decisions } from '../../../kernel/log/decisions.ts';
import type { KeyRotation } from '../../../kernel/membership/key-rotation.ts';
import { errors, refusal } from '../../../kernel/model/errors.ts';
import { refuseInLog } from '../../../kernel/rpc/conclusion.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import {
  type Invitation,
  type InvitationKey,
  type InvitationView,
  type Redemption,
  statusAt,
} from '../../model/access/invitation.ts';
import { whyNotRedeem } from '../../state-machine/access/invitation-apply.ts';

interface Leader {
  context: Context;
  decisions: Decisions;
  keys: KeyRotation;
}

function viewOf(invitation: Invitation, wallMs: number): InvitationView {
  const { id, uses, admitted, expiresMs, withdrawnMs, invitedBy, site, labels, mayVote } = invitation;
  const view = { id, uses, admitted, expiresMs, invitedBy, site, labels, mayVote };
  return { ...view, ...(withdrawnMs !== undefined && { withdrawnMs }), status: statusAt(invitation, wallMs) };
}

/** The invitations that the cluster remembers, oldest first. */
export const invitationViews = ({ context, decisions }: Leader): InvitationView[] =>
  [...decisions.state.admissions.invitations.values()].map((invitation) => viewOf(invitation, context.wallMs));

export const invitationKey = ({ context, decisions }: Leader, id: string): InvitationKey => ({
  cluster: context.out.cluster,
  clusterKey: decisions.state.admissions.invitations.get(id)?.clusterKey,
  nowMs: context.wallMs,
});

function outcomeOf({ context, decisions }: Leader, id: string): Outcome<'invite'> {
  const invitation = decisions.state.admissions.invitations.get(id);
  if (invitation === undefined) return refusal(errors.invitationUnknown({ id }));
  return { ok: true, result: viewOf(invitation, context.wallMs) };
}

export function invite(at: Leader, { invitation, validMs }: OperationOf<'invite'>, by: Serial, done: Done<'invite'>) {
  if (at.keys.inUse.ring.network.length === 0) {
    const reason =
      'the cluster runs without a network key and takes no invitations: any node can join with CONCLAVE_JOIN';
    return refuseInLog(at.decisions, errors.commandInvalid({ reason }), by, done);
  }
  at.decisions.propose({ kind: 'invitationCreate', invitation, validMs, by }, (result) =>
    done(result.ok ? outcomeOf(at, invitation.id) : result),
  );
}

export function withdrawInvitation(
  at: Leader,
  { id, withdrawnBy }: OperationOf<'withdrawInvitation'>,
  by: Serial,
  done: Done<'withdrawInvitation'>,
): void {
  // The log of a cluster that never had an invitation may have readers that do not know the command.
  if (at.decisions.state.admissions.invitations.size === 0)
    return refuseInLog(at.decisions, errors.invitationUnknown({ id }), by, done);
  at.decisions.propose({ kind: 'invitationWithdraw', id, withdrawnBy, by }, (result) =>
    done(result.ok ? outcomeOf(at, id) : result),
  );
}

/**
 * Anybody who reaches a node can cause this, so only a valid first use writes to the log. The leader confirms that it
 * still leads before it answers from its own state.
 */
export function redeemInvitation(
  { context, decisions }: Leader,
  { id, secretHash, node, name, checksOnly }: OperationOf<'redeemInvitation'>,
  by: Serial,
  done: Done<'redeemInvitation'>,
): void {
  const { state } = decisions;
  const redemption = { id, secretHash, node, name };
  decisions.read((leads) => {
    if (!leads) return done(refusal(errors.notLeader({ leader: '' })));
    const error = whyNotRedeem(state, redemption, context.wallMs);
    if (error !== undefined) return done(refusal(error));
    const earlier = admissionOf(state, redemption);
    if (earlier !== undefined) return done(earlier);
    const invitation = state.admissions.invitations.get(id);
    if (checksOnly && invitation !== undefined) {
      const { invitedBy, site, labels, mayVote } = invitation;
      return done({ ok: true, result: { invitedBy, site, labels, mayVote } });
    }
    // The log refuses the second of two attempts that overlap, and the node is admitted all the same.
    decisions.propose({ kind: 'invitationRedeem', ...redemption, by }, (result) =>
      done(admissionOf(state, redemption) ?? (result.ok ? refusal(errors.invitationUnknown({ id })) : result)),
    );
  });
}

/** The answer to a node that has used the invitation; undefined if it has not. */
function admissionOf({ admissions }: ClusterState, { id, node }: Redemption): Outcome<'redeemInvitation'> | undefined {
  const invitation = admissions.invitations.get(id);
  if (!invitation?.admitted.includes(node)) return undefined;
  const { site, labels, mayVote = true } = admissions.grants.get(node) ?? {};
  return { ok: true, result: { invitedBy: invitation.invitedBy, site, labels, mayVote } };
}

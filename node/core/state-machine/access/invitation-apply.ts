import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { type Applied, accepted, refuse } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { NodeId, Profile } from '../../../kernel/wire/message.ts';
import {
  type Grant,
  type InvitationCommand,
  invitationLimits,
  type Redemption,
  type Rights,
  statusAt,
} from '../../model/access/invitation.ts';

type Of<K extends InvitationCommand['kind']> = Extract<InvitationCommand, { kind: K }> & { atMs: number };

/** Applies the commands about invitations. Deterministic, like `apply`. */
export const invitationAppliers = {
  invitationCreate(state: ClusterState, { invitation, validMs, atMs }: Of<'invitationCreate'>): Applied {
    const { invitations } = state.admissions;
    const { id, uses, invitedBy, site, labels, mayVote } = invitation;
    const { listedMax, keptMs } = invitationLimits;
    if (invitations.has(id)) return refuse(`an invitation with the id ${id} exists already`);
    const ended = [...invitations.values()].filter((one) => statusAt(one, atMs) !== 'open');
    if (invitations.size - ended.length >= listedMax) return refuse(`${listedMax} invitations are open; withdraw one`);
    for (const old of ended)
      if (invitations.size >= listedMax || old.expiresMs + keptMs < atMs) invitations.delete(old.id);
    const expiresMs = Math.floor(atMs) + validMs;
    invitations.set(id, { ...invitation, expiresMs, admitted: [] });
    const text = `${invitedBy} made the invitation ${id} for ${uses} ${uses === 1 ? 'node' : 'nodes'}`;
    const details = { id, uses, expiresMs, invitedBy, site, labels, mayVote };
    return accepted('invitationCreated', text + rightsText(invitation), details);
  },

  invitationWithdraw(state: ClusterState, { id, withdrawnBy, atMs }: Of<'invitationWithdraw'>): Applied {
    const { invitations } = state.admissions;
    const invitation = invitations.get(id);
    if (invitation === undefined) return { ok: false, error: errors.invitationUnknown({ id }) };
    invitations.set(id, { ...invitation, withdrawnMs: invitation.withdrawnMs ?? Math.floor(atMs) });
    return accepted('invitationWithdrawn', `${withdrawnBy} withdrew the invitation ${id}`, { id, withdrawnBy });
  },

  invitationRedeem(state: ClusterState, command: Of<'invitationRedeem'>): Applied {
    const { id, node, name, atMs } = command;
    const { admissions } = state;
    const invitation = admissions.invitations.get(id);
    const error = whyNotRedeem(state, command, atMs);
    if (error !== undefined) return { ok: false, error };
    if (invitation === undefined || invitation.admitted.includes(node)) return refuse(`${name} has used it already`);
    const { invitedBy, site, labels, mayVote } = invitation;
    admissions.invitations.set(id, { ...invitation, admitted: [...invitation.admitted, node] });
    // A member only fetches the keys again. It may be a voter, so its rights do not change.
    const isNew = !state.members.has(node) && !state.voters.has(node);
    if (isNew) bind(state, node, { name, invitation: id, invitedBy, redeemedMs: atMs, site, labels, mayVote });
    const text = `${invitedBy} invited ${name} (invitation ${id})${isNew ? rightsText(invitation) : ''}`;
    return accepted('invitationRedeemed', text, { id, node, name, invitedBy });
  },
};

/** Why a node cannot use an invitation at this time of the leader's clock; undefined when it can, or can once more. */
export function whyNotRedeem(
  state: ClusterState,
  { id, secretHash, node, name }: Redemption,
  atMs: number,
): ConclaveError | undefined {
  const invitation = state.admissions.invitations.get(id);
  // Without the secret, a caller learns nothing of an invitation. The time of the comparison reveals only the hash.
  if (invitation?.secretHash !== secretHash) return errors.invitationUnknown({ id });
  // A former id would get the newest network key for an invitation that it has used.
  if (state.admissions.isOusted(node) || state.admissions.isSuperseded(node)) return errors.nodeRemoved({ node: name });
  const status = statusAt(invitation, atMs);
  if (status === 'withdrawn') return errors.invitationWithdrawn({ id });
  if (status === 'usedUp' && !invitation.admitted.includes(node))
    return errors.invitationUsedUp({ id, uses: invitation.uses });
  if (atMs >= invitation.expiresMs)
    return errors.invitationExpired({ id, agoS: Math.ceil((atMs - invitation.expiresMs) / 1_000) });
  const isTaken = state.alive().some((member) => member.profile.name === name && member.node !== node);
  return isTaken ? errors.nodeNameTaken({ name }) : undefined;
}

/**
 * Withdraws the open invitations that a node could use under a new id, and returns their ids. A node knows the secrets of those
 * that it used. `hadLog`: it has the keys of all others, with which it could pose as the cluster and be told their secrets.
 */
export function withdrawKnownTo({ admissions }: ClusterState, node: NodeId, hadLog: boolean, atMs: number): string[] {
  const { invitations, grants } = admissions;
  const known = [...invitations.values()]
    .filter(({ id, admitted }) => hadLog || admitted.includes(node) || grants.get(node)?.invitation === id)
    .filter((invitation) => statusAt(invitation, atMs) === 'open');
  for (const invitation of known) invitations.set(invitation.id, { ...invitation, withdrawnMs: Math.floor(atMs) });
  return known.map(({ id }) => id);
}

function bind({ admissions, members }: ClusterState, node: NodeId, grant: Grant): void {
  admissions.grant(node, grant, (other) => members.has(other));
  // The leader keeps a list of the members that may vote.
  const member = members.get(node);
  if (member !== undefined) members.change(member, {});
}

/**
 * The profile under which a joining node is listed: its own, with the site and the labels of its grant. A new id with
 * the name and an address of an invited member gets the limits of that member.
 */
export function admitProfile(state: ClusterState, node: NodeId, profile: Profile): Profile {
  const { grants } = state.admissions;
  if (!grants.has(node) && !state.members.has(node) && !state.voters.has(node)) {
    const [, inherited] = grants.entries().find(([former]) => isAtSamePlace(state, former, profile)) ?? [];
    if (inherited !== undefined) bind(state, node, inherited);
  }
  const grant = grants.get(node);
  if (grant === undefined) return profile;
  const { site = profile.site, labels } = grant;
  const offer = labels && { taints: [], dedicated: [], capacity: [], ...profile.offer, labels };
  return { ...profile, site, ...(offer && { offer }) };
}

/** Whether a member has the name and an address of this profile, as the identities of one host do. */
export function isAtSamePlace(state: ClusterState, former: NodeId, { name, addresses }: Profile): boolean {
  const profile = state.members.get(former)?.profile;
  return profile?.name === name && profile.addresses.some((address) => addresses.includes(address));
}

function rightsText({ site, labels, mayVote }: Rights): string {
  const parts = [site && `site ${site}`, labels && `labels ${labels.join(' ') || 'none'}`, !mayVote && 'no vote'];
  const text = parts.filter(Boolean).join(', ');
  return text === '' ? '' : `: ${text}`;
}

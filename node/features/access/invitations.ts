import { type Static, Type } from 'typebox';
import { type ConclaveError, errors, refusal } from '../../kernel/model/errors.ts';
import { tokenNameLengthMax } from '../../kernel/model/requester.ts';
import type { Handlers, Kernel } from '../../kernel/module.ts';
import { defineOperation, leaderOnly } from '../../kernel/operation.ts';
import type { Table } from '../../kernel/registry.ts';
import {
  between,
  checkedBy,
  flag,
  Id,
  list,
  mapOf,
  number,
  optional,
  text,
  textUpTo,
  typed,
  where,
} from '../../kernel/schema.ts';
import type { NodeRights } from '../../kernel/state/admissions.ts';
import { type Applied, accepted, refuse, rejected } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { bindGrant } from '../../kernel/state/member-apply.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { isListOf } from '../../lib/json.ts';
import { labelPattern, nodeNamePattern, whatIsWrongWithName } from '../../lib/name-text.ts';
import { accessErrors } from './errors.ts';

export const invitationLimits = {
  /** Open invitations and remembered ones together. */
  listedMax: 256,
  usesMax: 1_000,
  labelsMax: 64,
  validMsMax: 366 * 24 * 3_600_000,
  /** An invitation stays listed for this long after its end, so that a refusal can name the cause. */
  keptMs: 7 * 24 * 3_600_000,
} as const;

export const CallerName = textUpTo(tokenNameLengthMax);
/** SHA-256 in hexadecimal. The cluster never stores the secret itself. */
const SecretHash = Type.String({ pattern: '^[0-9a-f]{64}$' });

const Site = checkedBy<string>((site) => {
  const problem = typeof site === 'string' && site !== '' ? whatIsWrongWithName(site) : 'is empty';
  return problem && `site: it ${problem}`;
});

const Labels = checkedBy<string[]>((labels) =>
  isListOf(labels, invitationLimits.labelsMax, (label) => typeof label === 'string' && labelPattern.test(label))
    ? undefined
    : `label: at most ${invitationLimits.labelsMax}, each a name and a value of up to 63 letters, digits and "._/-"`,
);

const InvitationDraft = Type.Object({
  id: Id,
  secretHash: SecretHash,
  /** Seed of the Ed25519 key by which members prove the invitation's fingerprint, in base64url. No route shows it. */
  clusterKey: optional(Type.String({ pattern: '^[\\w-]{43}$' })),
  /** Number of nodes that the invitation admits. */
  uses: between(1, invitationLimits.usesMax),
  site: optional(Site),
  labels: optional(Labels),
  mayVote: flag(),
  invitedBy: CallerName,
});
export type InvitationDraft = Static<typeof InvitationDraft>;

interface Invitation extends InvitationDraft {
  /** End of the invitation by the leader's clock, ms since 1970. */
  expiresMs: number;
  /** The nodes that have used it, in their order. */
  admitted: NodeId[];
  /** When an operator withdrew it, or removed a node that could know its secret, ms since 1970. */
  withdrawnMs?: number;
}

type InvitationStatus = 'open' | 'usedUp' | 'expired' | 'withdrawn';

export type InvitationView = Omit<Invitation, 'secretHash' | 'clusterKey'> & { status: InvitationStatus };

/** The module's slice: the invitations by id, oldest first. */
export type Invitations = Table<Invitation>;

/** A node's attempt to use an invitation, with the hash of the secret that it has shown. */
const redemptionFields = {
  id: Id,
  secretHash: SecretHash,
  node: Id,
  name: where(text(), (name) => nodeNamePattern.test(name), 'up to 63 letters, digits and "._-"'),
};
type Redemption = Record<keyof typeof redemptionFields, string>;

/** An invitation as the routes show it. */
export const ShownInvitation = Type.Object({
  id: text(),
  status: Type.Enum(['open', 'used_up', 'expired', 'withdrawn']),
  expiresMs: number("by the leader's clock"),
  uses: number('number of nodes that it admits in all'),
  admitted: list(text(), 'ids of the nodes that have used it'),
  site: optional(text('null: the node chooses')),
  labels: optional(mapOf(text(), 'null: the node chooses')),
  mayVote: flag(),
  invitedBy: text('name of the token with which it was made'),
});

export const invitationsUrl = '/api/v1/cluster/invitations';

export const invitationOperations = {
  /** `validMs` is a duration, so that no clock but the leader's counts. */
  invite: defineOperation({
    kind: 'command',
    input: { invitation: InvitationDraft, validMs: between(1, invitationLimits.validMsMax) },
    output: typed<InvitationView>(),
  }),
  invitations: defineOperation({
    kind: 'query',
    input: leaderOnly,
    output: typed<InvitationView[]>(),
    route: {
      method: 'GET',
      url: invitationsUrl,
      role: 'admin',
      summary: 'Lists the open invitations, and those that ended lately',
      defaults: { consistency: 'leader' },
      answer: list(ShownInvitation),
      listedAs: 'invitations',
    },
  }),
  withdrawInvitation: defineOperation({
    kind: 'command',
    input: { id: Id, withdrawnBy: CallerName },
    output: typed<InvitationView>(),
    route: {
      method: 'DELETE',
      url: `${invitationsUrl}/:invitation`,
      role: 'admin',
      summary: 'Withdraws an invitation',
      description: 'The nodes that have used it stay.',
      path: ['id'],
      caller: 'withdrawnBy',
      answer: ShownInvitation,
      listedAs: 'invitation',
      errors: ['invitationUnknown'],
    },
  }),
  /** What a member needs to answer a host that asks to join. `clusterKey` is missing for an unknown invitation. */
  invitationKey: defineOperation({
    kind: 'query',
    input: { id: Id, ...leaderOnly },
    output: Type.Object({ cluster: text(), clusterKey: optional(text()), nowMs: number("the leader's clock") }),
  }),
  /**
   * Spends one use on a node id, or none with `checksOnly`. The same node may repeat this until the invitation expires. A
   * node that was a member before keeps its rights.
   */
  redeemInvitation: defineOperation({
    kind: 'command',
    input: { ...redemptionFields, checksOnly: optional(flag()) },
    output: typed<NodeRights & { invitedBy: string }>(),
  }),
};

export type InvitationCommand =
  | { kind: 'invitationCreate'; invitation: InvitationDraft; validMs: number }
  | { kind: 'invitationWithdraw'; id: string; withdrawnBy: string }
  | ({ kind: 'invitationRedeem' } & Redemption);

/** The part of the module's `apply` for some of its commands. */
export type Appliers<Command extends { kind: string }> = {
  [C in Command as C['kind']]: (
    invitations: Invitations,
    command: C & { atMs: number },
    index: number,
    state: ClusterState,
  ) => Applied;
};

export const invitationAppliers: Appliers<InvitationCommand> = {
  invitationCreate(invitations, { invitation, validMs, atMs }) {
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

  invitationWithdraw(invitations, { id, withdrawnBy, atMs }) {
    const invitation = invitations.get(id);
    if (invitation === undefined) return rejected(accessErrors.invitationUnknown({ id }));
    invitations.set(id, { ...invitation, withdrawnMs: invitation.withdrawnMs ?? Math.floor(atMs) });
    return accepted('invitationWithdrawn', `${withdrawnBy} withdrew the invitation ${id}`, { id, withdrawnBy });
  },

  invitationRedeem(invitations, command, _index, state) {
    const { id, node, name, atMs } = command;
    const invitation = invitations.get(id);
    const error = whyNotRedeem(invitations, state, command, atMs);
    if (error !== undefined) return rejected(error);
    if (invitation === undefined || invitation.admitted.includes(node)) return refuse(`${name} has used it already`);
    const { invitedBy, site, labels, mayVote } = invitation;
    invitations.set(id, { ...invitation, admitted: [...invitation.admitted, node] });
    // A member only fetches the keys again. It may be a voter, so its rights do not change.
    const isNew = !state.members.has(node) && !state.voters.has(node);
    if (isNew) bindGrant(state, node, { name, invitation: id, invitedBy, redeemedMs: atMs, site, labels, mayVote });
    const text = `${invitedBy} invited ${name} (invitation ${id})${isNew ? rightsText(invitation) : ''}`;
    return accepted('invitationRedeemed', text, { id, node, name, invitedBy });
  },
};

/** Why a node cannot use an invitation at this time of the leader's clock; undefined when it can, or can once more. */
function whyNotRedeem(
  invitations: Invitations,
  state: ClusterState,
  { id, secretHash, node, name }: Redemption,
  atMs: number,
): ConclaveError | undefined {
  const invitation = invitations.get(id);
  // Without the secret, a caller learns nothing of an invitation. The time of the comparison reveals only the hash.
  if (invitation?.secretHash !== secretHash) return accessErrors.invitationUnknown({ id });
  // A former id would get the newest network key for an invitation that it has used.
  if (state.admissions.isOusted(node) || state.admissions.isSuperseded(node)) return errors.nodeRemoved({ node: name });
  const status = statusAt(invitation, atMs);
  if (status === 'withdrawn') return accessErrors.invitationWithdrawn({ id });
  if (status === 'usedUp' && !invitation.admitted.includes(node))
    return accessErrors.invitationUsedUp({ id, uses: invitation.uses });
  if (atMs >= invitation.expiresMs)
    return accessErrors.invitationExpired({ id, agoS: Math.ceil((atMs - invitation.expiresMs) / 1_000) });
  const isTaken = state.alive().some((member) => member.profile.name === name && member.node !== node);
  return isTaken ? accessErrors.nodeNameTaken({ name }) : undefined;
}

/**
 * Withdraws the open invitations that a node could use under a new id, and returns their ids. A node knows the secrets of those
 * that it used. `hadLog`: it has the keys of all others, with which it could pose as the cluster and be told their secrets.
 */
export function withdrawKnownTo(
  invitations: Invitations,
  { admissions: { grants } }: ClusterState,
  node: NodeId,
  hadLog: boolean,
  atMs: number,
): string[] {
  const known = [...invitations.values()]
    .filter(({ id, admitted }) => hadLog || admitted.includes(node) || grants.get(node)?.invitation === id)
    .filter((invitation) => statusAt(invitation, atMs) === 'open');
  for (const invitation of known) invitations.set(invitation.id, { ...invitation, withdrawnMs: Math.floor(atMs) });
  return known.map(({ id }) => id);
}

function rightsText({ site, labels, mayVote }: NodeRights): string {
  const parts = [site && `site ${site}`, labels && `labels ${labels.join(' ') || 'none'}`, !mayVote && 'no vote'];
  const text = parts.filter(Boolean).join(', ');
  return text === '' ? '' : `: ${text}`;
}

/** The status of an invitation at a time of the leader's clock, ms since 1970. */
function statusAt({ withdrawnMs, expiresMs, admitted, uses }: Invitation, atMs: number): InvitationStatus {
  if (withdrawnMs !== undefined) return 'withdrawn';
  if (admitted.length >= uses) return 'usedUp';
  return atMs >= expiresMs ? 'expired' : 'open';
}

function viewOf(invitation: Invitation, wallMs: number): InvitationView {
  const { id, uses, admitted, expiresMs, withdrawnMs, invitedBy, site, labels, mayVote } = invitation;
  const view = { id, uses, admitted, expiresMs, invitedBy, site, labels, mayVote };
  return { ...view, ...(withdrawnMs !== undefined && { withdrawnMs }), status: statusAt(invitation, wallMs) };
}

export function invitationHandlers(kernel: Kernel<Invitations>): Handlers<typeof invitationOperations> {
  const { state: invitations, context, log, keys } = kernel;
  const view = (id: string) => {
    const invitation = invitations.get(id);
    return invitation ? viewOf(invitation, context.wallMs) : accessErrors.invitationUnknown({ id });
  };
  /** The answer to a node that has used the invitation; undefined if it has not. */
  const admissionOf = ({ id, node }: Redemption) => {
    const invitation = invitations.get(id);
    if (!invitation?.admitted.includes(node)) return undefined;
    const { site, labels, mayVote = true } = log.state.admissions.grants.get(node) ?? {};
    return { ok: true, result: { invitedBy: invitation.invitedBy, site, labels, mayVote } } as const;
  };
  return {
    invite({ invitation, validMs }, { propose }) {
      if (keys.ring.network.length > 0)
        return propose({ kind: 'invitationCreate', invitation, validMs }, () => view(invitation.id));
      return errors.commandInvalid({
        reason: 'the cluster runs without a network key and takes no invitations: any node can join with CONCLAVE_JOIN',
      });
    },
    invitations: () => [...invitations.values()].map((invitation) => viewOf(invitation, context.wallMs)),
    withdrawInvitation: ({ id, withdrawnBy }, { propose }) =>
      propose({ kind: 'invitationWithdraw', id, withdrawnBy }, () => view(id)),
    invitationKey: ({ id }) => ({
      cluster: context.out.cluster,
      clusterKey: invitations.get(id)?.clusterKey,
      nowMs: context.wallMs,
    }),
    // Anybody who reaches a node can cause this, so only a valid first use writes to the log. All other answers come from
    // the leader's state, after a linearizable read.
    redeemInvitation: ({ id, secretHash, node, name, checksOnly }, { by, done }) =>
      log.read((leads) => {
        if (!leads) return done(refusal(errors.notLeader({ leader: '' })));
        const redemption = { id, secretHash, node, name };
        const error = whyNotRedeem(invitations, log.state, redemption, context.wallMs);
        if (error !== undefined) return done(refusal(error));
        const earlier = admissionOf(redemption);
        if (earlier !== undefined) return done(earlier);
        const invitation = invitations.get(id);
        if (checksOnly && invitation !== undefined) {
          const { invitedBy, site, labels, mayVote } = invitation;
          return done({ ok: true, result: { invitedBy, site, labels, mayVote } });
        }
        // The log refuses the second of two overlapping attempts, and the node is admitted all the same.
        log.propose({ kind: 'invitationRedeem', ...redemption, by }, (result) =>
          done(admissionOf(redemption) ?? (result.ok ? refusal(accessErrors.invitationUnknown({ id })) : result)),
        );
      }),
  };
}

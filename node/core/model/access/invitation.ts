import type { NodeId } from '../../../kernel/wire/message.ts';

/** What a node may become. Where the site or the labels are left out, the node's own settings count. */
export interface Rights {
  site?: string | undefined;
  /** Each `key=value`. The node has no labels but these. */
  labels?: string[] | undefined;
  mayVote: boolean;
}

/** An invitation as an operator asks for it. The cluster never stores the secret. */
export interface InvitationDraft extends Rights {
  id: string;
  /** SHA-256 of the secret, in hexadecimal. */
  secretHash: string;
  /** Seed of the Ed25519 key by which members prove the invitation's fingerprint, in base64url. No route shows it. */
  clusterKey?: string;
  /** Number of nodes that the invitation admits. */
  uses: number;
  /** Name of the token with which the invitation was made. */
  invitedBy: string;
}

export interface Invitation extends InvitationDraft {
  /** End of the invitation by the leader's clock, ms since 1970. */
  expiresMs: number;
  /** The nodes that have used it, in their order. */
  admitted: NodeId[];
  /** When an operator withdrew it, or removed a node that had used it, ms since 1970. */
  withdrawnMs?: number;
}

export type InvitationStatus = 'open' | 'usedUp' | 'expired' | 'withdrawn';

export type InvitationView = Omit<Invitation, 'secretHash' | 'clusterKey'> & { status: InvitationStatus };

/** What a member needs to answer a host that asks to join. */
export interface InvitationKey {
  cluster: string;
  /** Undefined when the cluster does not remember the invitation. */
  clusterKey: string | undefined;
  /** The leader's clock, ms since 1970. */
  nowMs: number;
}

/** The rights that an invitation has bound to one node id. They outlive the invitation. */
export interface Grant extends Rights {
  name: string;
  /** Id of the invitation. */
  invitation: string;
  invitedBy: string;
  /** When the node was given the keys, by the leader's clock, ms since 1970. */
  redeemedMs: number;
}

/** A node's attempt to use an invitation. `secretHash`: as in `InvitationDraft`, of the secret that the node showed. */
export interface Redemption {
  id: string;
  secretHash: string;
  node: NodeId;
  name: string;
}

export const invitationLimits = {
  /** Open invitations and remembered ones together. */
  listedMax: 256,
  usesMax: 1_000,
  labelsMax: 64,
  validMsMax: 366 * 24 * 3_600_000,
  /** An invitation stays listed for this long after its end, so that a refusal can name the cause. */
  keptMs: 7 * 24 * 3_600_000,
} as const;

/** The status of an invitation at a time of the leader's clock, ms since 1970. */
export function statusAt({ withdrawnMs, expiresMs, admitted, uses }: Invitation, atMs: number): InvitationStatus {
  if (withdrawnMs !== undefined) return 'withdrawn';
  if (admitted.length >= uses) return 'usedUp';
  return atMs >= expiresMs ? 'expired' : 'open';
}

export type InvitationOperation =
  /** `validMs` is a duration, so that no clock but the leader's counts. */
  | { type: 'invite'; invitation: InvitationDraft; validMs: number }
  | { type: 'invitations'; consistency: 'leader' }
  | { type: 'invitationKey'; id: string; consistency: 'leader' }
  | { type: 'withdrawInvitation'; id: string; withdrawnBy: string }
  /** Spends one use on a node id. The same node may repeat this until the invitation expires. `checksOnly` spends none. */
  | ({ type: 'redeemInvitation'; checksOnly?: boolean } & Redemption);

export type InvitationCommand =
  | { kind: 'invitationCreate'; invitation: InvitationDraft; validMs: number }
  | { kind: 'invitationWithdraw'; id: string; withdrawnBy: string }
  | ({ kind: 'invitationRedeem' } & Redemption);

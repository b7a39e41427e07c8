import { belongsTo, type Owner } from '../../kernel/model/requester.ts';
import type { Content, Message } from './message.ts';

/** The names of what an inbox counts. Each copy of a message for several receivers counts, except in `sent`. */
export const countNames = ['sent', 'routed', 'received', 'failed', 'expired'] as const;
export type Counts = Record<(typeof countNames)[number], number>;

/** A public key for X25519, as a JWK. */
export interface PublicKey {
  kty: 'OKP';
  crv: 'X25519';
  x: string;
}

/** A message that waits for the container. */
export interface Waiting {
  /** The number by which the container acknowledges or answers the message. */
  receipt: number;
  message: Message;
  /** The agent or inbox that waits for the answer, and what it wants back with it. */
  asker?: { agent: string; reply: unknown };
  bytes: number;
}

export type Answer = { ok: true; content: Content } | { ok: false; error: { code: string; message: string } };

/** A message that the container has sent. */
export interface Sent {
  id: string;
  /** The token that sent the message. */
  by: Owner;
  /** Tells a repetition from another message with the same id. */
  digest: string;
  /** The same, whatever the order of keys. Missing if an earlier version took or stored the message. */
  contentHash?: number;
  expiresMs: number;
  /** `to`: the name of an agent or an inbox. */
  receivers: { to: string; answer?: Answer }[];
  bytes: number;
}

/** What tells a message from others with its id. */
export type Fingerprint = Pick<Sent, 'by' | 'digest' | 'contentHash'>;

/** The status of a message whose id the inbox knows already. */
export function statusOfKnown(known: Fingerprint, { by, digest, contentHash }: Fingerprint): InboxStatus {
  const isSame = known.digest === digest || (contentHash !== undefined && known.contentHash === contentHash);
  return isSame && belongsTo(known.by, by) ? 'repeated' : 'idReused';
}

/**
 * A step replicates all bytes between its first and its last change (ADR 19). So the fields are stored in this order,
 * with each count beside the end of the list that changes with it.
 */
export interface InboxState {
  /** Messages whose ids have this time or an earlier one may have been forgotten, ms since 1970. */
  horizonMs: number;
  /** Ordered by the time in their ids. */
  sent: Sent[];
  /** Without the arrivals: `countsOf` has the totals. */
  counts: Counts;
  /** In the order of their arrival. */
  waiting: Waiting[];
  /** `all` is also the latest receipt. `direct`: from agents and clients, which have no inbox that counts them as sent. */
  arrivals: { all: number; direct: number };
  key?: PublicKey;
}

export const countsOf = ({ counts, arrivals }: InboxState): Counts => ({
  ...counts,
  sent: counts.sent + arrivals.direct,
  routed: counts.routed + arrivals.all,
});

/** What the API asks of an inbox. The API has checked the caller's rights. */
export type InboxCommand =
  | {
      kind: 'send';
      message: Omit<Message, 'content'>;
      by: string;
      digest: string;
      contentHash?: number;
      /** An encrypted message has other content for each receiver. */
      copies: { to: string; content: Content }[];
    }
  | { kind: 'answer'; receipt: number; content: Content }
  | { kind: 'publishKey'; key: PublicKey };

/** `repeated`: the same message was accepted before. After any status but `done`, nothing was changed. */
export type InboxStatus = 'done' | 'repeated' | 'idReused' | 'tooOld' | 'tooNew' | 'unknown';

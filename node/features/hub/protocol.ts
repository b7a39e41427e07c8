import { belongsTo, type Owner } from '../../kernel/model/requester.ts';
import { limits } from '../../kernel/model/settings.ts';
import { hasSameDigest } from '../../migrations/identities.ts';

export const inboxType = 'conclave.inbox';
/** The inbox through which operators send messages in no container's name. It receives only answers. */
export const operatorsInbox = inboxType;
const prefix = `${inboxType}:`;

export const inboxOf = (container: string): string => `${prefix}${container}`;

/** Whether this is the name of an inbox, or of their type. */
export const isInbox = (name: string): boolean => name.startsWith(inboxType);

/** The id of the container that an inbox belongs to; undefined for any other agent. */
export const containerOf = (agent: string): string | undefined =>
  agent.startsWith(prefix) ? agent.slice(prefix.length) : undefined;

/** The priorities of messages, each with the priority of the tasks that carry it. */
export const taskPriorities = { low: 2, normal: 5, high: 7, critical: 9 } as const;
export type Priority = keyof typeof taskPriorities;
export const priorities = Object.keys(taskPriorities) as Priority[];

/** The highest of the four priorities that a task's priority reaches. */
export const priorityOf = (task: number): Priority =>
  priorities.findLast((name) => taskPriorities[name] <= task) ?? 'low';

export const hubLimits = {
  ttlMsDefault: 300_000,
  ttlMsMax: limits.taskTtlMsMax,
  /** Size of a payload or an answer as JSON, after its encryption. */
  payloadBytesMax: 64 * 1024,
  /** Size of all copies of one message, which wait together among the messages of the sender's inbox. */
  copiesBytesMax: 192 * 1024,
  waitingMax: 1_000,
  /** With `sentBytesMax`, this keeps the state of an inbox small enough to be read in one answer. */
  waitingBytesMax: 448 * 1024,
  sentMax: 1_000,
  sentBytesMax: 512 * 1024,
  /** How long a sent message is remembered, from the time in its id: the longest TTL, and time to fetch the answers. */
  rememberedMs: 900_000,
  /** How far the clock of a sender may be ahead. */
  aheadMsMax: 60_000,
} as const;

/** A message's id begins with the time at which it was made, so that no replay can pass for a newer message. */
export const messageIdPattern = '^[0-9]{13}-[A-Za-z0-9._:-]{1,64}$';
export const madeMsOf = (id: string): number => Number(id.slice(0, 13));

/** A sender or a receiver. `token`: the name of a token that sent in no container's name. */
export type Party = { container: string } | { agent: string } | { token: string };

/** The content of a message or an answer: any JSON, or a JWE in compact form that only the receiver can open. */
export type Content = { payload: unknown } | { jwe: string };

export interface Message {
  id: string;
  from: Party;
  type?: string | undefined;
  topic?: string | undefined;
  priority: Priority;
  /** Wall clock, ms since 1970. */
  expiresMs: number;
  content: Content;
}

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
  /** For `hasSameDigest`. */
  digest: string;
  /** Tells a repetition from another message with the same id, whatever the order of keys. */
  contentHash?: number;
  expiresMs: number;
  /** `to`: the name of an agent or an inbox. */
  receivers: { to: string; answer?: Answer }[];
  bytes: number;
}

/** What tells a message from others with its id. */
export type Fingerprint = Pick<Sent, 'by' | 'digest' | 'contentHash'>;

/** The status of a message whose id the inbox knows already. */
export function statusOfKnown(known: Fingerprint, sent: Fingerprint): InboxStatus {
  const { by, contentHash } = sent;
  const isSame = (contentHash !== undefined && known.contentHash === contentHash) || hasSameDigest(known, sent);
  return isSame && belongsTo(known.by, by) ? 'repeated' : 'idReused';
}

/**
 * A step replicates all bytes between its first and its last change. So the fields are stored in this order, with each
 * count beside the end of the list that changes with it.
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

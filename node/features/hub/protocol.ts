import type { unfinishedQuery } from '../../agents/model/branch.ts';
import { nodeCodeSource } from '../../agents/model/node-code.ts';
import { taskLimits } from '../../agents/model/task.ts';
import { belongsTo, type Owner } from '../../kernel/model/requester.ts';
import { hasSameDigest } from '../../migrations/identities.ts';

export const inboxType = 'conclave.inbox';
export const inboxSource = nodeCodeSource('hub', {});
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
  ttlMsMax: 600_000,
  /** Size of a payload or an answer as JSON, after its encryption. */
  payloadBytesMax: 64 * 1024,
  /** Size of all copies of one message, which are one task. */
  copiesBytesMax: 192 * 1024,
  /** Size of a message of an agent, and of the messages or answers that one read of an inbox returns. */
  pageBytesMax: 448 * 1024,
  /** How long the answers to a message are kept, from the time in its id. */
  answersKeptMs: taskLimits.chosenIdsKeptMs,
  /** How old an id may be. The hour that it is short of the ids of tasks allows for clocks that differ. */
  idAgeMsMax: taskLimits.chosenIdsKeptMs - 3_600_000,
  /** How far the clock of a sender may be ahead. */
  aheadMsMax: 60_000,
} as const;

/** A message's id begins with the time at which it was made, so that no replay can pass for a newer message. */
export const messageIdPattern = '^[0-9]{13}-[A-Za-z0-9._:-]{1,64}$';
export const madeMsOf = (id: string): number => Number(id.slice(0, 13));

const directId = /^\d{13}-[0-9a-f]{16}\.at:(.{1,44})$/;

/** An id that names the only receiver of its message; undefined if the container's id is too long for that. */
export function directIdOf(madeMs: number, randomHex: string, container: string): string | undefined {
  const id = `${madeMs}-${randomHex}.at:${container}`;
  return directId.test(id) ? id : undefined;
}

/**
 * The inbox that accepts a message and keeps its answers. That is the sender's, since a sender asks by the id alone. An id
 * that names the receiver leads to the receiver's, which spares the message its way there and the answer its way back.
 */
export function homeOf(id: string, senderInbox: string): string {
  const container = directId.exec(id)?.[1];
  return container === undefined ? senderInbox : inboxOf(container);
}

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
}

export type Answer = { ok: true; content: Content } | { ok: false; error: { code: string; message: string } };

/** What tells a message from others with its id. */
export interface Fingerprint {
  /** The token that sent the message. */
  by: Owner;
  /** For `hasSameDigest`. */
  digest: string;
  /** Tells a repetition from another message with the same id, whatever the order of keys. */
  contentHash?: number | undefined;
}

/** Whether a message repeats the one that was accepted under its id. */
export function isRepetition(known: Fingerprint, sent: Fingerprint): boolean {
  const { by, contentHash } = sent;
  const isSame = (contentHash !== undefined && known.contentHash === contentHash) || hasSameDigest(known, sent);
  return isSame && belongsTo(known.by, by);
}

/** An accepted message. */
export interface Sent extends Fingerprint {
  expiresMs: number;
  /** `to`: the name of an agent or an inbox. */
  receivers: { to: string; answer?: Answer | undefined }[];
}

/** Names an accepted message. `sender`: the inbox of the sender, whose ids are its own. */
export interface SentName {
  id: string;
  sender: string;
}

/** What the API asks of an inbox. The API has checked the caller's rights. */
export type InboxCommand =
  | ({
      kind: 'send';
      sender: string;
      /** Differs between two requests with the same message. */
      attempt: string;
      message: Omit<Message, 'content'>;
      /** An encrypted message has other content for each receiver. */
      copies: { to: string; content: Content }[];
    } & Fingerprint)
  | { kind: 'answer'; receipt: number; content: Content }
  | { kind: 'publishKey'; key: PublicKey };

export interface CommandResults {
  /** The message that has the id, and the attempt that brought it if that is known. Nothing was changed after `tooOld`. */
  send: (Fingerprint & { attempt?: string }) | 'tooOld';
  answer: 'done' | 'unknown';
  publishKey: 'done';
}

/**
 * What the API reads of an inbox. With `waitMs`, an inbox answers only once a message waits, or once all receivers have
 * answered. It forgets the query after that time, and leaves the end of the request to its deadline.
 */
export type InboxQuery =
  | { kind: 'waiting'; limit: number; waitMs?: number }
  | ({
      kind: 'sent';
      waitMs?: number /** Index of the first receiver whose answer is wanted. */;
      from?: number;
    } & SentName)
  | { kind: 'sender'; receipt: number }
  | { kind: 'summary' }
  | typeof unfinishedQuery;

export interface QueryResults {
  /** The highest priority first, then the oldest. `count` includes those that are not listed. */
  waiting: { count: number; first: Waiting[] };
  /** `next`: the answers from the receiver with this index on did not fit. */
  sent: (Sent & { next?: number }) | null;
  sender: Party | null;
  summary: { counts: Counts; waiting: number; key?: PublicKey | undefined };
  unfinished: { messages: number };
}

import { decodeConfiguration } from './configuration.ts';
import { type Entry, entryKinds } from './entry.ts';

export { type Entry, entryKinds } from './entry.ts';

/** Maximum number of entries in one append request; a request with more is rejected. */
export const requestEntriesMax = 1024;

export interface VoteRequest {
  /** The term in which the candidate campaigns; in a pre-vote, the term in which it would. */
  term: number;
  /** A pre-vote: asks whether the vote would be granted (Ongaro's thesis, 9.6). It changes nothing at the voter. */
  pre: boolean;
  lastIndex: number;
  lastTerm: number;
  /** The current leader asked for this election: voters do not hold on to it. */
  transfer: boolean;
}

export interface VoteReply {
  /** The voter's term; in a granted pre-vote, the requested term. */
  term: number;
  pre: boolean;
  granted: boolean;
  /**
   * The voter's last committed entry, for a candidate that the voter's log no longer has as a voter. The candidate's
   * removal is this entry or an earlier one. Missing for all other candidates.
   */
  committedIndex?: number;
  committedTerm?: number;
}

export interface AppendRequest {
  term: number;
  previousIndex: number;
  previousTerm: number;
  /** The sender's commit index. It may be beyond the entries that this request lets the receiver verify. */
  commitIndex: number;
  entries: Entry[];
  /** Number of the request within the term, from 1; 0 when no reply is wanted. */
  round: number;
  /** The leader for which a relay sends the request; '' when the sender is the leader. */
  leader: string;
  /** Time since the relay heard the leader, ms; 0 from the leader itself. */
  ageMs: number;
  /**
   * A time by the receiver's own clock, derived from its replies: everything committed until then is covered by
   * `commitIndex`. 0 when the sender knows none. Without this time, the age of the message counts.
   */
  answersMs?: number;
  /**
   * The time for which a late leader or relay asks the receiver to wait, in percent of the usual; see `TimeoutScale`.
   */
  timeoutScalePercent?: number;
}

export interface AppendReply {
  term: number;
  success: boolean;
  /** With `success`: the logs match up to this index, and the follower has these entries on disk. */
  matchIndex: number;
  /**
   * Without `success`: the index that the leader may try next, and the term of the conflicting entry (0 when there was
   * none).
   */
  conflictIndex: number;
  conflictTerm: number;
  /** Number of the request that this answers. */
  round: number;
  /** Time of the reply by the follower's own clock, ms since it started; missing when the request was of an earlier term. */
  sentMs?: number;
  /**
   * The follower grants a lease: for this long after it got the request, ms, it neither votes nor campaigns, except in a
   * leadership transfer. Missing without `leaseReads`, and in replies to a relay.
   */
  leaseMs?: number;
}

/** A part of a snapshot, for a follower that needs entries which the leader has compacted. */
export interface SnapshotChunk {
  term: number;
  /** Index and term of the last entry that the snapshot covers. */
  index: number;
  snapshotTerm: number;
  /** The data of a configuration entry. */
  configuration: Uint8Array;
  /** Size of the whole snapshot, and the offset of this chunk in it, bytes. */
  length: number;
  offset: number;
  data: Uint8Array;
  /** Checksum of the whole snapshot. Together with index, term and length it identifies the snapshot. */
  checksum: number;
  round: number;
  /** As in an append request. */
  leader: string;
  ageMs: number;
}

export interface SnapshotReply {
  term: number;
  /** Index of the snapshot to which the chunk belongs. */
  index: number;
  /** Number of bytes that the follower has: the offset of the next chunk. */
  offset: number;
  /** The snapshot is on the follower's disk and has replaced the entries that it covers. */
  installed: boolean;
  round: number;
}

/** Asks a node to relay the log to these learners, and to no others. */
export interface Relay {
  term: number;
  children: string[];
  /** Rises with each change of the list. The same serial without a list renews the assignment. */
  serial: number;
}

/** The state of the learners that a relay serves. */
export interface RelayReport {
  term: number;
  /** `ageMs`: time since the relay sent the newest request that the learner answered. */
  children: { id: string; matchIndex: number; ageMs: number }[];
  /** The state of all other learners of the assignment with that serial. */
  rest?: { serial: number; matchIndex: number; ageMs: number };
}

/** Maximum number of learners that one relay serves. */
export const childrenMax = 256;

/** Asks the receiver to campaign now, as `TimeoutNow` does (thesis, 3.10). */
export interface TransferLeadership {
  term: number;
  /** Why the leader transfers its leadership, for people. */
  reason?: string;
}

interface Bodies {
  voteRequest: VoteRequest;
  voteReply: VoteReply;
  appendRequest: AppendRequest;
  appendReply: AppendReply;
  snapshotChunk: SnapshotChunk;
  snapshotReply: SnapshotReply;
  relay: Relay;
  relayReport: RelayReport;
  transferLeadership: TransferLeadership;
}

export type RaftMessageType = keyof Bodies;
export type RaftBody<K extends RaftMessageType> = Bodies[K];

/** The messages that the nodes of a cluster exchange about the log. */
export type RaftMessage = { [K in RaftMessageType]: { type: K; body: Bodies[K] } }[RaftMessageType];

/** A message to be sent. */
export interface Outgoing {
  to: string;
  message: RaftMessage;
}

const checks: { [K in RaftMessageType]: (body: Bodies[K]) => string | undefined } = {
  voteRequest: (body) =>
    counts(body, ['term', 'lastIndex', 'lastTerm']) ??
    flagFault('pre', body.pre) ??
    flagFault('transfer', body.transfer),
  voteReply: (body) =>
    counts(body, ['term']) ??
    (body.committedIndex === undefined ? undefined : counts(body, ['committedIndex', 'committedTerm'])) ??
    flagFault('pre', body.pre) ??
    flagFault('granted', body.granted),
  appendRequest: checkAppend,
  appendReply: (body) =>
    countFault('term', body.term) ??
    countFault('matchIndex', body.matchIndex) ??
    countFault('conflictIndex', body.conflictIndex) ??
    countFault('conflictTerm', body.conflictTerm) ??
    countFault('round', body.round) ??
    optionalCountFault('sentMs', body.sentMs) ??
    optionalCountFault('leaseMs', body.leaseMs) ??
    flagFault('success', body.success),
  snapshotChunk: checkChunk,
  snapshotReply: (body) => counts(body, ['term', 'index', 'offset', 'round']) ?? flagFault('installed', body.installed),
  relay: (body) => counts(body, ['term', 'serial']) ?? checkIds(body.children),
  relayReport: checkReport,
  transferLeadership: (body) => counts(body, ['term']) ?? checkReason(body.reason),
};

const checksByType = new Map(Object.entries(checks)) as ReadonlyMap<string, (body: object) => string | undefined>;

/** Whether a message of a larger protocol is a Raft message. */
export function isRaftMessage(message: { type: string }): message is RaftMessage {
  return checksByType.has(message.type);
}

/** Validates a received message: returns what is wrong, or `undefined` when its fields are valid. */
export function messageFault(message: RaftMessage): string | undefined {
  const check = checksByType.get(message.type);
  if (check === undefined) return `unknown type ${String(message.type)}`;
  if (typeof message.body !== 'object' || message.body === null) return 'no body';
  return check(message.body);
}

/**
 * Validates entries that follow the entry (`previousIndex`, `previousTerm`) in a log with terms up to `termMax`:
 * returns what is wrong, or `undefined`.
 */
export function entriesFault(
  entries: readonly Entry[],
  previousIndex: number,
  previousTerm: number,
  termMax: number,
): string | undefined {
  let index = previousIndex;
  let term = previousTerm;
  for (const entry of entries) {
    index += 1;
    if (typeof entry !== 'object' || entry === null) return `no entry where ${index} should be`;
    if (entry.index !== index) return `entry ${entry.index} where ${index} should be`;
    if (!isCount(entry.term) || entry.term < term || entry.term < 1) return `entry ${index} of term ${entry.term}`;
    if (entry.term > termMax) return `entry ${index} of term ${entry.term}, above ${termMax}`;
    if (!(entry.data instanceof Uint8Array)) return `entry ${index} without data`;
    if (entry.atMs !== undefined && !isCount(entry.atMs)) return `entry ${index} of no time`;
    if (checkReason(entry.reason) !== undefined) return `entry ${index} with a reason that is no text`;
    if (entry.kind === entryKinds.configuration) {
      if (decodeConfiguration(entry.data) === undefined) return `entry ${index} is not a configuration`;
    } else if (entry.kind !== entryKinds.noop && entry.kind !== entryKinds.command) {
      return `entry ${index} of unknown kind ${entry.kind}`;
    }
    term = entry.term;
  }
  return undefined;
}

function checkAppend(body: AppendRequest): string | undefined {
  const fault =
    countFault('term', body.term) ??
    countFault('previousIndex', body.previousIndex) ??
    countFault('previousTerm', body.previousTerm) ??
    countFault('commitIndex', body.commitIndex) ??
    countFault('round', body.round) ??
    countFault('ageMs', body.ageMs) ??
    optionalCountFault('answersMs', body.answersMs) ??
    optionalCountFault('timeoutScalePercent', body.timeoutScalePercent);
  if (fault !== undefined) return fault;
  if (typeof body.leader !== 'string') return 'no leader';
  if ((body.previousIndex === 0) !== (body.previousTerm === 0)) return 'previous index and term do not fit';
  if (!Array.isArray(body.entries) || body.entries.length > requestEntriesMax) return 'too many entries';
  if (body.previousTerm > body.term) return 'previous term above the term';
  return entriesFault(body.entries, body.previousIndex, body.previousTerm, body.term);
}

function checkChunk(body: SnapshotChunk): string | undefined {
  const fault = counts(body, ['term', 'index', 'snapshotTerm', 'length', 'offset', 'checksum', 'round', 'ageMs']);
  if (fault !== undefined) return fault;
  if (typeof body.leader !== 'string') return 'no leader';
  if (body.index < 1 || body.snapshotTerm < 1 || body.snapshotTerm > body.term) return 'no place in the log';
  if (!(body.data instanceof Uint8Array) || body.data.byteLength < 1) return 'a chunk without data';
  if (body.offset + body.data.byteLength > body.length) return 'a chunk behind the end';
  if (!(body.configuration instanceof Uint8Array)) return 'no configuration';
  return decodeConfiguration(body.configuration) === undefined ? 'not a configuration' : undefined;
}

function checkIds(ids: readonly string[]): string | undefined {
  if (!Array.isArray(ids) || ids.length > childrenMax) return 'too many learners';
  return ids.every((id) => typeof id === 'string' && id !== '') ? undefined : 'a learner without a name';
}

function checkReport(body: RelayReport): string | undefined {
  const { children } = body;
  if (!Array.isArray(children) || children.some((child) => typeof child !== 'object' || child === null))
    return 'no learners';
  const fault = counts(body, ['term']) ?? checkIds(children.map(({ id }) => id));
  if (fault !== undefined) return fault;
  for (const child of body.children) {
    const wrong = counts(child, ['matchIndex', 'ageMs']);
    if (wrong !== undefined) return wrong;
  }
  const { rest } = body;
  if (rest === undefined) return undefined;
  return typeof rest === 'object' && rest !== null ? counts(rest, ['serial', 'matchIndex', 'ageMs']) : 'no summary';
}

/** For rare messages: reading fields by a list of names takes several times as long as calls of `countFault`. */
function counts<B>(body: B, names: readonly (keyof B & string)[]): string | undefined {
  return names.reduce<string | undefined>((fault, name) => fault ?? countFault(name, body[name]), undefined);
}

function countFault(name: string, value: unknown): string | undefined {
  return isCount(value) ? undefined : `${name} is not a count`;
}

function optionalCountFault(name: string, value: unknown): string | undefined {
  return value === undefined ? undefined : countFault(name, value);
}

function flagFault(name: string, value: unknown): string | undefined {
  return typeof value === 'boolean' ? undefined : `${name} is not true or false`;
}

function checkReason(reason: unknown): string | undefined {
  return reason === undefined || typeof reason === 'string' ? undefined : 'the reason is no text';
}

function isCount(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

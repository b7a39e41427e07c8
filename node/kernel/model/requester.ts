import type { Serial } from '../../../consensus/sessions.ts';
import { isBareOwnerOf } from '../../migrations/identities.ts';

/** Who asked for a change. A field that is not known is empty. */
export interface Requester {
  /** Name of the token, and the id under which the cluster may list it. */
  name: string;
  tokenId: string;
  /** IP address from which the request came, and the name of the node at which it arrived. */
  address: string;
  node: string;
  requestId: string;
}

/**
 * A `Requester` as one line. It travels in this form from the entry node into the audit trail, and is only taken apart
 * when somebody reads the trail, so it costs a write little.
 */
export type RequesterLine = string;

/** The serial number of a command with its requester, which thus reaches every proposal that the command leads to. */
export type Attributed = Serial & { requester?: RequesterLine | undefined };

export const attributed = (by: Serial, requester: RequesterLine | undefined): Attributed =>
  requester === undefined || requester.length > lineLengthMax ? by : { ...by, requester };

const fieldLengthMax = 128;
const lineLengthMax = 6 * (fieldLengthMax + 1);

/** Half of a surrogate pair would be another character on the nodes that decode it, and their trails would differ. */
const field = (text: string): string => text.slice(0, fieldLengthMax).replace(/[\p{Cc}\p{Cs}]/gu, ' ');

export const encodeRequester = ({ requestId, address, node, tokenId, name }: Requester): RequesterLine =>
  [requestId, address, node, tokenId, name].map(field).join('\t');

/**
 * Adds the id that all attempts of one command share, through whichever entry nodes they come. The line is stored with
 * the command's log entry, where `RetriedCommands` finds the id.
 */
export const withRetryId = (line: RequesterLine, retryId: string): RequesterLine => `${line}\t${retryId}`;

export const retryIdOf = (line: RequesterLine | undefined): string | undefined => line?.split('\t')[5];

export function decodeRequester(line: RequesterLine): Requester {
  const [requestId = '', address = '', node = '', tokenId = '', name = ''] = line.split('\t');
  return { name, tokenId, address, node, requestId };
}

/** Each role may do all that the roles before it may. */
export const roles = ['read', 'task', 'operate', 'admin'] as const;
export type Role = (typeof roles)[number];

/** What a token may have beside a role, or without one. Each right opens the few routes that name it. */
export const rights = ['metrics', 'approve', 'register'] as const;
export type Right = (typeof rights)[number];

/** What a token allows: a role, rights, or both. */
export interface Grant {
  role?: Role | undefined;
  /** Missing in the tokens of releases without rights. */
  rights?: readonly Right[] | undefined;
  /** The name under which the right `register` registers. */
  container?: string | undefined;
}

export const hasRole = ({ role }: Grant, needed: Role): boolean =>
  role !== undefined && roles.indexOf(role) >= roles.indexOf(needed);

/** Such as "the role read and the right approve". */
export function grantText({ role, rights: given = [] }: Grant): string {
  return [...(role === undefined ? [] : [`the role ${role}`]), ...given.map((one) => `the right ${one}`)].join(' and ');
}

export const tokenNameLengthMax = 128;

/**
 * The token to which a container or a message belongs: its name, a tab, and its id, which is empty for an account and for
 * the command line's own token.
 */
export type Owner = string;

export const ownerLengthMax = 2 * tokenNameLengthMax + 1;

export const ownerOf = ({ name, id = '' }: { name: string; id?: string | undefined }): Owner =>
  `${name.slice(0, tokenNameLengthMax).replaceAll('\t', ' ')}\t${id.slice(0, tokenNameLengthMax)}`;

export const nameOfOwner = (owner: Owner): string => owner.split('\t', 1)[0] ?? '';

/** Whether what is stored under an owner belongs to the token that asks. */
export const belongsTo = (stored: Owner, asker: Owner): boolean => stored === asker || isBareOwnerOf(stored, asker);

/** A change that a user asked for. `kind` is the code of its event, if it has one. */
export interface Change {
  kind: string;
  text: string;
  /** Identifies a change that may reach the log more than once. */
  key?: string | undefined;
}

/** A change with its log index, the leader's wall clock, and its requester if the log entry names one. */
export interface AuditedChange extends Change {
  index: number;
  atMs: number;
  requester?: RequesterLine | undefined;
}

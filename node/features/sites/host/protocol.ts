import { createHmac } from 'node:crypto';
import type { LookupFunction } from 'node:net';
import type { Event } from '../../../kernel/interface/event.ts';
import type { Operation, OperationType, Outcome } from '../../../kernel/interface/operation.ts';
import { siteLimits } from '../limits.ts';

/** The version of all that runs inside TLS, agreed on by ALPN. Clusters with different ones have no link. */
export const linkProtocol = 'conclave-site/2';

/** Sites and homes ask for WebSockets below this path. Its number is the version of the steps before TLS. */
export const pathPrefix = '/conclave/sites/1/';

/** The target of a call: the id of home's cluster, and that of the invitation by which the site joins or has joined. */
export interface Callee {
  cluster: string;
  id: string;
}

const idPattern = /^[\w.:-]{1,128}$/;
export const isId = (value: unknown): value is string => typeof value === 'string' && idPattern.test(value);

/** The path that a site asks for. It is the same at a node of home and at a relay. */
export const linkPath = ({ cluster, id }: Callee): string => `${pathPrefix}link/${cluster}/${id}`;

/** The path at which a node of home waits at a relay. */
export const waitPath = (cluster: string): string => `${pathPrefix}wait/${cluster}`;

/** What a home shows to a relay. An eavesdropper learns neither the secret nor the token of another home. */
export const relayToken = (secret: string, cluster: string): string =>
  createHmac('sha256', secret).update(waitPath(cluster)).digest('base64url');

type Path = ({ kind: 'link' } & Callee) | { kind: 'wait'; cluster: string };

/** Reads the path of a request; undefined for a path that is neither of the two. */
export function readPath(url = ''): Path | undefined {
  if (!url.startsWith(pathPrefix)) return undefined;
  const [kind, cluster, id, ...more] = url.slice(pathPrefix.length).split('/');
  if (!isId(cluster) || more.length > 0) return undefined;
  if (kind === 'link' && isId(id)) return { kind, cluster, id };
  return kind === 'wait' && id === undefined ? { kind, cluster } : undefined;
}

/**
 * Codes with which a WebSocket is closed before the TLS handshake. Anybody on the way could have sent one, so a code only
 * chooses the words of an error.
 */
export const closeCodes = {
  otherCluster: 4001,
  /** Home has neither an invitation nor a site with this id. */
  unknown: 4002,
  /** The node is busy, or reaches no leader. */
  later: 4003,
  /** No node of this home waits at the relay. */
  nobodyWaits: 4004,
} as const;

/** The site's first message inside TLS. */
export type Greeting = { type: 'link' } | { type: 'join'; secret: string };

/** Home's answer to the greeting; `code` is that of an error. Home repeats `welcome` on a link whenever its addresses change. */
export type Verdict = { type: 'welcome'; addresses: string[] } | { type: 'refused'; code: string };

export const limits = {
  /** Time for a connection and its handshakes, on each side. */
  handshakeMs: 10_000,
  /** Time for the other side to read the last message: a reset could overtake it. */
  farewellMs: 1_000,
  /** Largest WebSocket message. */
  chunkBytes: 64 * 1024,
  /** Largest greeting or verdict. */
  controlBytes: 16 * 1024,
  frameBytes: siteLimits.frameBytesMax,
  unsentBytes: siteLimits.unsentBytesMax,
} as const;

/** Options of every WebSocket. Ciphertext cannot be compressed. */
export const socketOptions = {
  maxPayload: limits.chunkBytes,
  perMessageDeflate: false,
  closeTimeout: limits.farewellMs,
};

export type Ask = <T extends OperationType>(operation: Extract<Operation, { type: T }>) => Promise<Outcome<T>>;

/** What the transport needs of its node. */
export interface LinkNode {
  ask: Ask;
  dispatch(event: Extract<Event, { type: `link${string}` }>): void;
  /** Where sites may reach this cluster. */
  addresses(relay: string | undefined): string[];
  /** The variables that may name a proxy, unchecked: a node without links must start whatever they say. */
  proxyVariables: Readonly<Record<string, string | undefined>>;
  /** Whether the node has a container to itself, so that a loopback address probably means the machine's. */
  isInContainer: boolean;
  lookup: LookupFunction | undefined;
  log(level: 'info' | 'warn', text: string): void;
}

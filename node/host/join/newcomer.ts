import type { LookupFunction } from 'node:net';
import { publicKeyFromRaw } from '@libp2p/crypto/keys';
import type { MultiaddrConnection, PrivateKey, Upgrader } from '@libp2p/interface';
import { defaultLogger } from '@libp2p/logger';
import { peerIdFromPublicKey } from '@libp2p/peer-id';
import { tcp } from '@libp2p/tcp';
import { multiaddr } from '@multiformats/multiaddr';
import { addressText, type InvitationContent } from '../../lib/invitation-text.ts';
import { whyNoConnection } from '../network/connection-failure.ts';
import { joinPreamble } from '../network/join-preamble.ts';
import {
  exchangeMsMax,
  type GreetingAnswer,
  handshakeAs,
  type JoinAnswer,
  type JoinRequest,
  type Messages,
  messagesOn,
} from './exchange.ts';

/** Time for a connection and the handshake. */
const meetMsMax = 5_000;

/** Why the node at an address was not sent the secret. `later`: a node is there, but is busy or reaches no leader. */
export type Miss = { address: string } & (
  | { kind: 'silent'; reason: string }
  | { kind: 'otherCluster'; cluster: string }
  | { kind: 'later' | 'unknown' | 'unproven' }
);

/** The result of one exchange. Addresses are `host:port`. */
export type Attempt = { sponsor: string; answer: JoinAnswer } | { sponsor: undefined; misses: Miss[] };

export interface Newcomer {
  /** Key of the node id for which the invitation is redeemed. */
  identity: PrivateKey;
  lookup: LookupFunction;
}

interface Met {
  address: string;
  messages: Messages;
}

/** Greets all addresses of an invitation, and sends the request to the first node that proves the fingerprint. */
export async function askToJoin(
  invitation: InvitationContent,
  newcomer: Newcomer,
  request: Omit<JoinRequest, 'secret'>,
): Promise<Attempt> {
  const over = new AbortController();
  const signal = AbortSignal.any([over.signal, AbortSignal.timeout(exchangeMsMax)]);
  try {
    const meetings = invitation.addresses.map((address) => meet(address, invitation, newcomer, signal));
    const met = await Promise.any(meetings).catch(({ errors }: AggregateError) => errors as Miss[]);
    if (Array.isArray(met)) return { sponsor: undefined, misses: met };
    try {
      await met.messages.send({ ...request, secret: invitation.secret });
      return { sponsor: met.address, answer: (await met.messages.receive<JoinAnswer>()) as JoinAnswer };
    } catch (error) {
      return { sponsor: undefined, misses: [{ address: met.address, kind: 'silent', reason: whyNoConnection(error) }] };
    }
  } finally {
    over.abort();
  }
}

/** Opens a TCP connection without any of libp2p's upgrades. It is closed when `whole` is aborted. */
async function dial(
  address: string,
  lookup: LookupFunction,
  signal: AbortSignal,
  whole: AbortSignal,
): Promise<MultiaddrConnection> {
  const upgrader = { upgradeOutbound: async (connection: MultiaddrConnection) => connection } as unknown as Upgrader;
  const dialOpts = { noDelay: true, lookup };
  const dialed = await tcp({ dialOpts })({ logger: defaultLogger() }).dial(multiaddr(address), { signal, upgrader });
  const connection = dialed as unknown as MultiaddrConnection;
  const close = (): void => connection.abort(new Error('the join exchange is over'));
  if (whole.aborted) close();
  else whole.addEventListener('abort', close);
  return connection;
}

/** Resolves when the node at an address has proven the fingerprint. Rejects with a `Miss`. */
async function meet(
  at: string,
  invitation: InvitationContent,
  { identity, lookup }: Newcomer,
  whole: AbortSignal,
): Promise<Met> {
  const address = addressText(at);
  const miss = (why: Miss): Promise<never> => Promise.reject(why);
  const silent = (reason: string): Promise<never> => miss({ address, kind: 'silent', reason });
  const signal = AbortSignal.any([whole, AbortSignal.timeout(meetMsMax)]);
  const connection = await dial(at, lookup, signal, whole).catch((error: unknown) => silent(whyNoConnection(error)));
  const { cluster, invitation: verdict } = await greet(connection, invitation.id, signal).catch(() =>
    silent(signal.aborted ? 'no answer in time' : 'no node that takes invitations answers there'),
  );
  if (typeof cluster === 'string' && cluster !== '' && cluster !== invitation.cluster)
    return miss({ address, kind: 'otherCluster', cluster: cluster.replace(/[^\w.]/g, '').slice(0, 32) });
  if (verdict === 'unknown') return miss({ address, kind: 'unknown' });
  if (verdict !== 'known') return miss({ address, kind: 'later' });
  const remotePeer = peerIdFromPublicKey(publicKeyFromRaw(invitation.fingerprint));
  try {
    const secured = await handshakeAs(identity, connection).secureOutbound(connection, { remotePeer, signal });
    return { address, messages: messagesOn(secured.connection, whole) };
  } catch (error) {
    const isOtherKey = (error as Error).name === 'UnexpectedPeerError';
    return isOtherKey ? miss({ address, kind: 'unproven' }) : silent(whyNoConnection(error));
  }
}

async function greet(connection: MultiaddrConnection, invitation: string, signal: AbortSignal) {
  const plain = messagesOn(connection, signal);
  connection.send(joinPreamble);
  await plain.send({ invitation });
  const answer = await plain.receive<GreetingAnswer>();
  plain.release();
  return answer;
}

/** The node cannot join with this invitation, and another try would not help. */
export class JoinRefused extends Error {
  override readonly name = 'JoinRefused';
}

const hourMs = 3_600_000;
/** Tokens are valid for hours, so a smaller difference between clocks does little harm. */
const skewMsMax = 5 * 60_000;

/** Says in a sentence how far this host's clock is from the leader's; undefined when they agree. */
export function clockText(leaderMs: number, ownMs = Date.now()): string | undefined {
  const skewMs = Math.abs(ownMs - leaderMs);
  if (!(skewMs > skewMsMax)) return undefined;
  const amount =
    skewMs < 2 * hourMs ? `${Math.round(skewMs / 60_000)} minutes` : `${Math.round(skewMs / hourMs)} hours`;
  const side = ownMs > leaderMs ? 'ahead of' : 'behind';
  return `The clock of this host is ${amount} ${side} the leader's, which alone decides when an invitation expires.`;
}

/** Returns the error for an attempt that is not worth repeating; undefined for one that is. */
export function refusalOf(attempt: Attempt, invitation: InvitationContent): JoinRefused | undefined {
  const text = attempt.sponsor === undefined ? whyMissed(attempt.misses, invitation) : whyRefused(attempt);
  return text === undefined ? undefined : new JoinRefused(text);
}

function whyRefused({ sponsor, answer }: Extract<Attempt, { sponsor: string }>): string | undefined {
  if (answer.outcome === 'refused') {
    const clock = answer.leaderMs === undefined ? undefined : clockText(answer.leaderMs);
    return clock === undefined ? answer.reason : `${answer.reason} ${clock}`;
  }
  if (answer.outcome !== 'unreachable') return undefined;
  return (
    `The cluster cannot reach this host back: the node at ${sponsor} tried ${answer.failures.join(', ')}, and sees this host ` +
    `as ${answer.seenAt}. No use of the invitation was spent. Open that port, or give the address at which the members reach ` +
    'this host, with "--join-address" or CONCLAVE_ANNOUNCE.'
  );
}

function whyMissed(misses: readonly Miss[], { cluster, expiresMs }: InvitationContent): string | undefined {
  const unknown = misses.find(({ kind }) => kind === 'unknown');
  if (unknown !== undefined) {
    return (
      `The cluster at ${unknown.address} does not know this invitation: it has ended and is forgotten ` +
      `(its end: ${new Date(expiresMs).toISOString()}). Nothing was changed. "conclave invite" makes a new one.`
    );
  }
  // One address may have passed to another cluster, while the node at another one is about to answer.
  if (misses.some(({ kind }) => kind === 'later')) return undefined;
  const next =
    'The secret was not sent, and nothing was changed. Check the addresses, or get a new invitation with "conclave invite".';
  const other = misses.find((miss) => miss.kind === 'otherCluster');
  if (other !== undefined)
    return `The invitation is of another cluster, ${cluster}: the node at ${other.address} belongs to ${other.cluster}. ${next}`;
  const impostor = misses.find(({ kind }) => kind === 'unproven');
  if (impostor === undefined) return undefined;
  return `The node at ${impostor.address} does not have the fingerprint in the invitation, so it only poses as the cluster. ${next}`;
}

function missText(miss: Miss): string {
  if (miss.kind === 'silent') return miss.reason;
  return miss.kind === 'later' ? 'it is busy, or reaches no leader' : 'not a member of this cluster';
}

/** Says what the node waits for after an attempt that is repeated. */
export function waitText(attempt: Attempt): string {
  if (attempt.sponsor === undefined)
    return `waiting for a member: ${attempt.misses.map((miss) => `${miss.address} (${missText(miss)})`).join(', ')}`;
  const reason = attempt.answer.outcome === 'later' ? attempt.answer.reason : 'its answer is not understood';
  return `waiting for ${attempt.sponsor}: ${reason}`;
}

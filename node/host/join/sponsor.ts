import { createHash } from 'node:crypto';
import type { LookupFunction } from 'node:net';
import { generateKeyPairFromSeed } from '@libp2p/crypto/keys';
import type { MultiaddrConnection } from '@libp2p/interface';
import { idPattern } from '../../kernel/interface/checks.ts';
import type { Operation, OperationType, Outcome } from '../../kernel/interface/operation.ts';
import type { ErrorBody, ErrorCode } from '../../kernel/model/errors.ts';
import { invitationAddressesMax } from '../../lib/invitation-text.ts';
import { nodeNamePattern } from '../../lib/name-text.ts';
import type { JoinHandler } from '../network/join-preamble.ts';
import { callBack, callBackWordLength } from './call-back.ts';
import {
  exchangeMsMax,
  type Greeting,
  handshakeAs,
  type JoinAnswer,
  type JoinRequest,
  type Messages,
  messagesOn,
} from './exchange.ts';

const exchangesMax = 16;
/** Time for the greeting, and then for the handshake and the request. Until then the newcomer has shown no secret. */
const strangerMsMax = 3_000;
/** Time for the newcomer to read the last answer and hang up: a reset could overtake that answer. */
const farewellMsMax = 1_000;
const textLengthMax = 300;

/** Errors after which the same request would fail again, each with what the newcomer can do beyond the error's advice. */
const refusals: Partial<Record<ErrorCode, string>> = {
  invitationUnknown: '',
  invitationExpired: '',
  invitationUsedUp: '',
  invitationWithdrawn: '',
  nodeRemoved: '',
  nodeNameTaken: ' Give it with "--node-name" or CONCLAVE_NAME, or free the name with "conclave nodes remove".',
};

/** What a sponsor needs of its node. */
export interface SponsorNode {
  host: { ask(operation: Operation): Promise<Outcome> };
  keys: { currentKeys(): { networkKey: Uint8Array | undefined; tokenPublicKeysPem: string } };
  names: { lookup: LookupFunction };
  log: { info(text: string): void };
}

/**
 * Answers the hosts that ask to join on this node's peer port.
 *
 * Each invitation has a key of its own, by which a sponsor proves that it belongs to the cluster. Every removed node
 * would know one key for the life of the cluster. With a key derived from the secret, one invited host could pose as
 * the cluster to the next.
 */
export class Sponsor {
  #node: SponsorNode | undefined;
  #exchanges = 0;

  /** Begins to take newcomers. The transport exists before the node, and so does its handler. */
  open(node: SponsorNode): void {
    this.#node = node;
  }

  readonly serve: JoinHandler = async (connection) => {
    const plain = messagesOn(connection, AbortSignal.timeout(strangerMsMax));
    const { invitation: id } = await plain.receive<Greeting>();
    if (typeof id !== 'string' || !idPattern.test(id)) return;
    if (this.#node === undefined || this.#exchanges >= exchangesMax)
      await plain.send({ cluster: '', invitation: 'later' });
    else {
      this.#exchanges += 1;
      await exchange(this.#node, connection, plain, id).finally(() => {
        this.#exchanges -= 1;
      });
    }
    await new Promise<unknown>((over) => {
      connection.addEventListener('close', over);
      setTimeout(over, connection.status === 'open' ? farewellMsMax : 0).unref();
    });
  };
}

const askNode = <T extends OperationType>(node: SponsorNode, operation: Extract<Operation, { type: T }>) =>
  node.host.ask(operation) as Promise<Outcome<T>>;

async function exchange(
  node: SponsorNode,
  connection: MultiaddrConnection,
  plain: Messages,
  id: string,
): Promise<void> {
  const found = await askNode(node, { type: 'invitationKey', id, consistency: 'leader' });
  if (!found.ok) return plain.send({ cluster: '', invitation: 'later' });
  const { cluster, clusterKey, nowMs } = found.result;
  await plain.send({ cluster, invitation: clusterKey === undefined ? 'unknown' : 'known' });
  if (clusterKey === undefined) return;
  const key = await generateKeyPairFromSeed('Ed25519', Buffer.from(clusterKey, 'base64url'));
  plain.release();
  const signal = AbortSignal.timeout(strangerMsMax);
  const secured = await handshakeAs(key, connection).secureInbound(connection, { signal });
  const messages = messagesOn(secured.connection, AbortSignal.timeout(exchangeMsMax));
  const request = await messages.receive<JoinRequest>(signal);
  if (secured.remotePeer.type !== 'Ed25519' || !isRequest(request)) return;
  const seenAt = connection.remoteAddr.getComponents()[0]?.value ?? '';
  const answer = await judge(node, { ...request, id, node: secured.remotePeer.toString(), seenAt }, nowMs);
  const outcome = answer.outcome === 'unreachable' ? `no answer at ${answer.failures.join(', ')}` : answer.outcome;
  node.log.info(`${request.name} at ${seenAt} asks to join with the invitation ${id}: ${outcome}`);
  await messages.send(answer);
}

const isText = (value: unknown): value is string => typeof value === 'string' && value.length <= textLengthMax;

function isRequest(request: Partial<JoinRequest>): request is JoinRequest {
  const { secret, name, addresses, callBackWord } = request;
  if (!Array.isArray(addresses) || addresses.length === 0 || addresses.length > invitationAddressesMax) return false;
  if (!isText(callBackWord) || callBackWord.length !== callBackWordLength) return false;
  return isText(secret) && isText(name) && nodeNamePattern.test(name) && addresses.every(isText);
}

/** Calls back only for an invitation that the leader would take, so that nobody else can make this node connect. */
async function judge(
  sponsor: SponsorNode,
  { id, secret, node, name, addresses, callBackWord, seenAt }: JoinRequest & Record<'id' | 'node' | 'seenAt', string>,
  leaderMs: number,
): Promise<JoinAnswer> {
  const secretHash = createHash('sha256').update(secret).digest('hex');
  const redemption = { type: 'redeemInvitation', id, secretHash, node, name } as const;
  const checked = await askNode(sponsor, { ...redemption, checksOnly: true });
  if (!checked.ok) return answerTo(checked.error, leaderMs);
  const failures = await callBack(addresses, callBackWord, sponsor.names.lookup);
  if (failures.length > 0) return { outcome: 'unreachable', failures, seenAt };
  const redeemed = await askNode(sponsor, redemption);
  if (!redeemed.ok) return answerTo(redeemed.error, leaderMs);
  const { networkKey = [], tokenPublicKeysPem } = sponsor.keys.currentKeys();
  return {
    outcome: 'admitted',
    keys: { networkKey: Buffer.from(networkKey).toString('base64'), tokenPublicKeysPem },
    leaderMs,
  };
}

function answerTo({ code, message }: ErrorBody, leaderMs: number): JoinAnswer {
  const advice = refusals[code];
  return advice === undefined
    ? { outcome: 'later', reason: message }
    : { outcome: 'refused', reason: message + advice, leaderMs };
}

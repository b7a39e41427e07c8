import {
  createHash,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  type KeyObject,
  randomUUID,
} from 'node:crypto';
import { CompactEncrypt, decodeProtectedHeader } from 'jose';
import { agentErrors } from '../../../agents/model/errors.ts';
import { commandTaskId, newWorkTaskId, taskLimits } from '../../../agents/model/task.ts';
import { contentHash } from '../../../http/json/content-hash.ts';
import { type Caller, checkRole } from '../../../http/routes/access.ts';
import { type Api, perform, performNew, refuseAbove } from '../../../http/routes/route.ts';
import type { Outcome } from '../../../kernel/interface/operation.ts';
import { ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { ownerOf } from '../../../kernel/model/requester.ts';
import { whyNotJson } from '../../../lib/json.ts';
import { fromBytes, toBytes } from '../../../lib/text.ts';
import { registrantErrors } from '../../registrants/codes.ts';
import { mayActFor, type Registrant } from '../../registrants/registrant.ts';
import { hubErrors } from '../errors.ts';
import {
  type CommandResults,
  type Content,
  containerOf,
  directIdOf,
  type Fingerprint,
  homeOf,
  hubLimits,
  type InboxCommand,
  type InboxQuery,
  inboxOf,
  isInbox,
  isRepetition,
  madeMsOf,
  operatorsInbox,
  type Party,
  type Priority,
  type PublicKey,
  type QueryResults,
  type Sent,
  type SentName,
  taskPriorities,
} from '../protocol.ts';

/** Enough for an inbox to be created, or recovered after the loss of its host. */
const inboxTtlMs = 20_000;
/** Number of requests that wait for messages at one node. */
export const waitsMax = 1_024;

/** The container with this id or name. The leader is asked only if this node knows no active one. */
export async function findContainer(api: Api, registrant: string): Promise<Registrant> {
  const [known, namesake] = api.host.containersNamed(registrant);
  if (known?.state === 'active' && namesake === undefined) return known;
  const [found] = await perform(api, { type: 'registrants', registrant, consistency: 'leader' });
  return found as Registrant;
}

export const isOwner = (caller: Caller, container: Registrant): boolean =>
  mayActFor(container, { owner: ownerOf(caller), asAdmin: caller.role === 'admin' });

export const notOwner = ({ name }: Caller, { id }: Registrant) =>
  registrantErrors.ownerForbids({ registrant: id, name });

type ResultOf<Q extends InboxQuery> = QueryResults[Q['kind']];

const queryOf = (agent: string, query: InboxQuery, ttlMs: number) =>
  ({ type: 'query', agent, question: JSON.stringify(query), ttlMs }) as const;

/** Reads what an inbox has acknowledged. The first read creates the inbox. */
export async function queryInbox<const Q extends InboxQuery>(
  api: Api,
  agent: string,
  query: Q,
  ttlMs = inboxTtlMs,
): Promise<ResultOf<Q>> {
  return JSON.parse(fromBytes(await perform(api, queryOf(agent, query, ttlMs)))) as ResultOf<Q>;
}

/** Reads an inbox as soon as the query has what it waits for, and at the latest after `waitMs`. */
export async function awaitInbox<const Q extends InboxQuery & { kind: 'waiting' | 'sent' }>(
  api: Api,
  agent: string,
  query: Q,
  waitMs: number,
): Promise<ResultOf<Q>> {
  const { open } = api.hub;
  if (waitMs > 0 && open.waits >= waitsMax) {
    const now: QueryResults['waiting' | 'sent'] = await queryInbox(api, agent, query);
    if (now !== null && 'count' in now && now.count > 0) return now as ResultOf<Q>;
    throw errors.backlogFull({ what: 'requests that wait for messages', max: waitsMax });
  }
  if (waitMs > 0) {
    open.waits += 1;
    const outcome = (await api.ask(queryOf(agent, { ...query, waitMs }, waitMs))) as Outcome<'query'>;
    open.waits -= 1;
    if (outcome.ok) return JSON.parse(fromBytes(outcome.result)) as ResultOf<Q>;
  }
  // The time is over, or this read says what is wrong.
  return queryInbox(api, agent, query);
}

/** Resolves once the command's step is on a majority of the inbox's replicas. It takes effect once for each `id`. */
export async function command<const C extends InboxCommand>(
  api: Api,
  agent: string,
  what: C,
  { priority = 'normal', id }: { priority?: Priority; id?: string | undefined } = {},
): Promise<CommandResults[C['kind']]> {
  const idOf = what.kind === 'send' ? newWorkTaskId : commandTaskId;
  const payload = toBytes(JSON.stringify(what));
  const task = { type: 'task', agent, payload, ttlMs: inboxTtlMs, priority: taskPriorities[priority] } as const;
  const { value } = await (id === undefined ? performNew(api, task, idOf) : perform(api, { ...task, task: idOf(id) }));
  return JSON.parse(fromBytes(value)) as CommandResults[C['kind']];
}

/** An accepted message with all its answers so far; undefined if there is none. `waitMs`: as for `awaitInbox`. */
export async function readSent(api: Api, name: SentName, waitMs = 0): Promise<Sent | undefined> {
  const home = homeOf(name.id, name.sender);
  const query = { kind: 'sent', ...name } as const;
  const sent = await awaitInbox(api, home, query, waitMs).catch((error: unknown) => {
    // The inbox that the id names was deleted after its container had left.
    if (home !== name.sender && error instanceof ConclaveError && error.code === 'agentUnknown') return null;
    throw error;
  });
  if (sent === null) return undefined;
  for (let from = sent.next; from !== undefined;) {
    const more = await queryInbox(api, home, { ...query, from });
    if (more === null) return undefined;
    sent.receivers.splice(from, Number.POSITIVE_INFINITY, ...more.receivers.slice(from));
    from = more.next;
  }
  return sent;
}

/** Key agreement with an ephemeral X25519 key, and AES-GCM: RFC 7516, RFC 7518 section 4.6, RFC 8037. */
const algorithms = { alg: 'ECDH-ES', enc: 'A256GCM' } as const;

/** What a sender gives as the content of a message or an answer. */
export interface GivenContent {
  payload?: unknown;
  /** The sender has encrypted the payload. */
  jwe?: string | undefined;
  /** The entry node is to encrypt the payload. */
  encrypt?: boolean | undefined;
}

const keyObjectOf = (key: PublicKey): KeyObject => createPublicKey({ key: { ...key }, format: 'jwk' });

/** Throws `bodyMalformed` unless a secret can be agreed with the key, which points of a low order do not allow. */
export function checkPublicKey(key: PublicKey): void {
  try {
    diffieHellman({ privateKey: generateKeyPairSync('x25519').privateKey, publicKey: keyObjectOf(key) });
  } catch {
    throw errors.bodyMalformed({ reason: '"x" is not a public key for X25519' });
  }
}

/** The key that the container of an inbox has published. Throws `publicKeyUnknown`. */
export async function publicKeyOf(api: Api, agent: string): Promise<PublicKey> {
  const container = containerOf(agent);
  const key = container === undefined ? undefined : (await queryInbox(api, agent, { kind: 'summary' })).key;
  if (key === undefined) throw hubErrors.publicKeyUnknown({ receiver: container ?? agent });
  return key;
}

function isJwe(text: string): boolean {
  try {
    return /^[\w-]+(\.[\w-]*){4}$/.test(text) && decodeProtectedHeader(text).enc !== undefined;
  } catch {
    return false;
  }
}

/** An inbox keeps numbers as doubles, and nests a payload in its rows and messages: these are the levels that it may add. */
const wrappingLevels = 8;

function whyNotStorable(payload: unknown): string | undefined {
  try {
    return whyNotJson(JSON.parse(JSON.stringify(payload)), Object.prototype, wrappingLevels);
  } catch {
    return ' is nested too deeply';
  }
}

/** Throws `bodyMalformed` unless the content is either a payload or a JWE, so that no plaintext passes for encrypted. */
export function checkContent({ payload, jwe, encrypt }: GivenContent): void {
  if ((payload === undefined) === (jwe === undefined) || (jwe !== undefined && encrypt === true)) {
    throw errors.bodyMalformed({ reason: 'give either "payload", perhaps with "encrypt", or "jwe"' });
  }
  if (jwe !== undefined && !isJwe(jwe)) throw errors.bodyMalformed({ reason: '"jwe" is not a JWE in compact form' });
  const why = whyNotStorable(payload ?? null);
  if (why !== undefined) throw errors.bodyMalformed({ reason: `"payload"${why}` });
}

/** The content as it is stored for one receiver. The plaintext of an encrypted one goes no further than this function. */
export async function contentFor(api: Api, receiver: string, given: GivenContent): Promise<Content> {
  let { jwe } = given;
  const { payload } = given;
  if (given.encrypt === true) {
    const key = keyObjectOf(await publicKeyOf(api, receiver));
    jwe = await new CompactEncrypt(toBytes(JSON.stringify(payload))).setProtectedHeader(algorithms).encrypt(key);
  }
  const content = jwe === undefined ? { payload } : { jwe };
  const what = jwe === undefined ? '"payload"' : 'encrypted payload';
  refuseAbove(hubLimits.payloadBytesMax, Buffer.byteLength(jwe ?? JSON.stringify(payload)), what);
  return content;
}

export type Address = { container: string } | { agent: string } | { topic: string } | { broadcast: true };

/** A message as its sender gives it. */
export interface Draft extends GivenContent {
  id?: string | undefined;
  /** A container by its id or name; for the role `operate` also an agent, or nobody. */
  from?: string | undefined;
  to: Address;
  type?: string | undefined;
  priority?: Priority | undefined;
  ttlMs?: number | undefined;
}

export interface Sender {
  party: Party;
  /** The sender's inbox. */
  inbox: string;
  container?: Registrant;
}

const mayOperate = ({ role }: Caller): boolean => role === 'operate' || role === 'admin';

/** The container with this id or name; undefined if there is none. */
async function containerNamed(api: Api, name: string): Promise<Registrant | undefined> {
  try {
    return await findContainer(api, name);
  } catch (error) {
    if (error instanceof ConclaveError && error.code === 'registrantUnknown') return undefined;
    throw error;
  }
}

/** The agent with this name. An inbox is reached only through its container. */
async function agentNamed(api: Api, agent: string): Promise<string> {
  if (isInbox(agent)) throw agentErrors.agentUnknown({ agent });
  return (await perform(api, { type: 'agent', agent })).id;
}

/** The container with this id or name, or else the agent. Throws `agentUnknown` if there is neither. */
export async function addressOf(api: Api, name: string): Promise<{ container: string } | { agent: string }> {
  const container = await containerNamed(api, name);
  return container === undefined ? { agent: await agentNamed(api, name) } : { container: container.id };
}

/** Finds the sender that a request names. Throws unless the caller may send in its name. */
export async function senderOf(api: Api, caller: Caller, from: string | undefined): Promise<Sender> {
  if (from === undefined) {
    checkRole(caller, { method: 'POST', role: 'operate' });
    return { party: { token: caller.name }, inbox: operatorsInbox };
  }
  const container = await containerNamed(api, from);
  if (container !== undefined) {
    if (!mayOperate(caller) && !isOwner(caller, container)) throw notOwner(caller, container);
    return { party: { container: container.id }, inbox: inboxOf(container.id), container };
  }
  const agent = mayOperate(caller) ? await agentNamed(api, from).catch(() => undefined) : undefined;
  if (agent === undefined) throw registrantErrors.registrantUnknown({ registrant: from });
  return { party: { agent }, inbox: operatorsInbox };
}

/** The agents and inboxes that an address means. A sender does not get its own broadcast or topic message. */
async function receiversOf(api: Api, to: Address, { inbox }: Sender): Promise<string[]> {
  if ('container' in to) return [inboxOf((await findContainer(api, to.container)).id)];
  if ('agent' in to) return [await agentNamed(api, to.agent)];
  const all =
    'topic' in to
      ? (await perform(api, { type: 'inboxes', topic: to.topic, consistency: 'leader' })).subscribers
      : (await perform(api, { type: 'registrants', consistency: 'leader' }))
          .filter(({ state }) => state === 'active')
          .map(({ id }) => inboxOf(id));
  const others = all.filter((agent) => agent !== inbox);
  if (others.length <= taskLimits.messagesMax) return others;
  throw errors.bodyMalformed({
    reason: `"to" means ${others.length} receivers, at most ${taskLimits.messagesMax} are possible`,
  });
}

/** A payload that is to be encrypted is left out: from its hash on a disk, a short one could be guessed. */
function fingerprintOf({ to, type, payload, jwe, encrypt }: Draft, from: Party, caller: Caller): Fingerprint {
  const content = encrypt === true || jwe !== undefined ? 'encrypted' : { payload };
  const json = JSON.stringify([from, to, type, content]);
  const digest = createHash('sha256').update(json).digest('base64url').slice(0, 22);
  return { by: ownerOf(caller), digest, contentHash: contentHash(json) };
}

/** One copy for each receiver. Throws if the message cannot be sent to those that its address means now. */
async function copiesOf(api: Api, draft: Draft, sender: Sender) {
  const receivers = await receiversOf(api, draft.to, sender);
  const home = homeOf(draft.id ?? '', sender.inbox);
  if (home !== sender.inbox && (receivers.length !== 1 || receivers[0] !== home))
    throw errors.bodyMalformed({ reason: `"id" is that of a message to the container "${containerOf(home)}"` });
  const copies = await Promise.all(receivers.map(async (to) => ({ to, content: await contentFor(api, to, draft) })));
  const bytes = Buffer.byteLength(JSON.stringify(copies));
  refuseAbove(hubLimits.copiesBytesMax, bytes, `sum of the copies for ${copies.length} receivers`);
  return copies;
}

const idReused = (id: string) => agentErrors.idReused({ id, what: 'another message of this sender' });
const tooOld = (id: string) =>
  hubErrors.messageUntimely({ id, why: 'it is too old to tell whether it was sent before' });

/** Throws unless the inbox would still know the id, had it accepted it before. */
function checkTimeOf(id: string): void {
  const ageMs = Date.now() - madeMsOf(id);
  if (ageMs > hubLimits.idAgeMsMax) throw tooOld(id);
  if (-ageMs > hubLimits.aheadMsMax)
    throw hubErrors.messageUntimely({ id, why: 'the time in its id is in the future' });
}

function newIdFor(to: Address, receivers: readonly string[]): string {
  const container = 'container' in to ? containerOf(receivers[0] ?? '') : undefined;
  const uuid = randomUUID();
  const direct = container && directIdOf(Date.now(), uuid.slice(0, 8) + uuid.slice(-8), container);
  return direct || `${Date.now()}-${uuid}`;
}

/** The id of the task that accepts a message whose id its sender chose. */
const taskIdOf = ({ id, sender }: SentName): string => `${id}:${sender}:send`;

export interface Accepted {
  id: string;
  sender: Sender;
  /** The message was accepted before, and is not sent again. */
  repeated: boolean;
  expiresMs: number;
  receivers: Sent['receivers'];
}

/**
 * Accepts a message: resolves once a majority of the replicas of its home has it. From then on it reaches each receiver
 * once, or expires.
 */
export async function sendMessage(api: Api, caller: Caller, draft: Draft): Promise<Accepted> {
  checkContent(draft);
  const { id: chosen, to, type, priority = 'normal', ttlMs = hubLimits.ttlMsDefault } = draft;
  if (chosen !== undefined) checkTimeOf(chosen);
  const expiresMs = Date.now() + ttlMs;
  const sender = await senderOf(api, caller, draft.from);
  const fingerprint = fingerprintOf(draft, sender.party, caller);
  let copies: Awaited<ReturnType<typeof copiesOf>>;
  try {
    copies = await copiesOf(api, draft, sender);
  } catch (error) {
    // The receivers of an accepted message may have changed since. After a temporary error the sender repeats it anyway.
    if (chosen === undefined || !(error instanceof ConclaveError) || error.status >= 500) throw error;
    const known = await readSent(api, { id: chosen, sender: sender.inbox });
    if (known === undefined) throw error;
    if (!isRepetition(known, fingerprint)) throw idReused(chosen);
    return { id: chosen, sender, repeated: true, expiresMs: known.expiresMs, receivers: known.receivers };
  }
  const receivers = copies.map((copy) => copy.to);
  const name = { id: chosen ?? newIdFor(to, receivers), sender: sender.inbox };
  const { id } = name;
  const message = { id, from: sender.party, type, ...('topic' in to && { topic: to.topic }), priority, expiresMs };
  const attempt = randomUUID().slice(-12);
  const send = { kind: 'send', sender: sender.inbox, attempt, message, ...fingerprint, copies } as const;
  const first = await command(api, homeOf(id, sender.inbox), send, { priority, id: chosen && taskIdOf(name) });
  if (first === 'tooOld') throw tooOld(id);
  if (!isRepetition(first, fingerprint)) throw idReused(id);
  return {
    id,
    sender,
    repeated: first.attempt !== attempt,
    expiresMs,
    receivers: receivers.map((one) => ({ to: one })),
  };
}

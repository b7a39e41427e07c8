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
import { commandTaskId, taskLimits } from '../../../agents/model/task.ts';
import { contentHash } from '../../../http/json/content-hash.ts';
import { type Caller, checkRole } from '../../../http/routes/access.ts';
import { type Api, perform, refuseAbove } from '../../../http/routes/route.ts';
import { ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { ownerOf } from '../../../kernel/model/requester.ts';
import { whyNotJson } from '../../../lib/json.ts';
import { fromBytes, type RefusalCause, toBytes } from '../../../lib/text.ts';
import { registrantErrors } from '../../registrants/codes.ts';
import { mayActFor, type RegistrantView } from '../../registrants/registrant.ts';
import { hubErrors } from '../errors.ts';
import {
  type Content,
  containerOf,
  type Fingerprint,
  hubLimits,
  type InboxCommand,
  type InboxState,
  type InboxStatus,
  inboxOf,
  isInbox,
  operatorsInbox,
  type Party,
  type Priority,
  type PublicKey,
  statusOfKnown,
  taskPriorities,
} from '../protocol.ts';

/** Enough for an inbox to be created, or recovered after the loss of its host. */
const inboxTtlMs = 20_000;
/** Number of requests that wait for messages at one node. */
export const waitsMax = 1_024;

/** The container with this id or name. The leader is asked only if this node knows no active one. */
export async function findContainer(api: Api, registrant: string): Promise<RegistrantView> {
  const [known] = await perform(api, { type: 'registrants', registrant, consistency: 'stale' }).catch(() => []);
  if (known?.state === 'active') return known;
  const [found] = await perform(api, { type: 'registrants', registrant, consistency: 'leader' });
  return found as RegistrantView;
}

export const isOwner = (caller: Caller, container: RegistrantView): boolean =>
  mayActFor(container, { owner: ownerOf(caller), asAdmin: caller.role === 'admin' });

export const notOwner = ({ name }: Caller, { id }: RegistrantView) =>
  registrantErrors.ownerForbids({ registrant: id, name });

/** Reads the acknowledged state of an inbox, with the number of its step. Callers share the state, and must not change it. */
export const readInbox = (api: Api, agent: string) =>
  api.hub.inboxReads.read(agent, () => readInboxWithin(api, agent, inboxTtlMs));

/** Reads an inbox without sharing the read, for a caller whose deadline is too short to wait for another read. */
export async function readInboxWithin(api: Api, agent: string, ttlMs: number) {
  const { state, sequence } = await perform(api, { type: 'state', agent, ttlMs });
  return { state: JSON.parse(fromBytes(state)) as InboxState, sequence };
}

/** Resolves once the command's step is on a majority of the inbox's replicas. */
export async function command(
  api: Api,
  agent: string,
  what: InboxCommand,
  priority: Priority = 'normal',
): Promise<InboxStatus> {
  const task = { agent, task: commandTaskId(randomUUID()), payload: toBytes(JSON.stringify(what)), ttlMs: inboxTtlMs };
  try {
    const { value } = await perform(api, { type: 'task', ...task, priority: taskPriorities[priority] });
    return JSON.parse(fromBytes(value)) as InboxStatus;
  } catch (error) {
    // If a task was sent twice, the host stores a lack of room as its result. The client's retry is a new task and may succeed.
    const cause = error instanceof ConclaveError ? (error.details['cause'] as RefusalCause | undefined) : undefined;
    if (cause?.code !== 'backlogFull') throw error;
    const { what, max, retryAfterMs } = cause;
    throw errors.backlogFull({ what, max, retryAfterMs });
  }
}

/**
 * Reads an inbox after each of its steps until `look` has seen enough, or `waitMs` are over, and returns the last view.
 * `look` returns the time until which it would go on waiting, ms since 1970.
 */
export async function watchInbox<View>(
  api: Api,
  agent: string,
  waitMs: number,
  look: (state: InboxState) => { view: View; untilMs: number },
): Promise<View> {
  const endMs = Date.now() + waitMs;
  const { open } = api.hub;
  for (;;) {
    const { state, sequence } = await readInbox(api, agent);
    const { view, untilMs } = look(state);
    const ttlMs = Math.min(endMs, untilMs) - Date.now();
    if (ttlMs <= 0) return view;
    if (open.waits >= waitsMax) throw errors.backlogFull({ what: 'requests that wait for messages', max: waitsMax });
    open.waits += 1;
    const outcome = await api.ask({ type: 'nextStep', agent, sequence, ttlMs });
    open.waits -= 1;
    // After any other error the time is over, or the next read says what is wrong.
    if (!outcome.ok && outcome.error.code === 'backlogFull') return view;
  }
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
  const key = container === undefined ? undefined : (await readInbox(api, agent)).state.key;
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

/** An inbox keeps numbers as doubles, and nests a payload in its state: these are the levels that it may add. */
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
  /** The inbox that remembers the sender's messages. */
  inbox: string;
  container?: RegistrantView;
}

const mayOperate = ({ role }: Caller): boolean => role === 'operate' || role === 'admin';

/** The container with this id or name; undefined if there is none. */
async function containerNamed(api: Api, name: string): Promise<RegistrantView | undefined> {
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
  const copies = await Promise.all(receivers.map(async (to) => ({ to, content: await contentFor(api, to, draft) })));
  const bytes = Buffer.byteLength(JSON.stringify(copies));
  refuseAbove(hubLimits.copiesBytesMax, bytes, `sum of the copies for ${copies.length} receivers`);
  return copies;
}

const sentWithId = async (api: Api, { inbox }: Sender, id: string) =>
  (await readInbox(api, inbox)).state.sent.find((sent) => sent.id === id);

/** The accepted message with this id, whose receivers may have changed since. Throws `error` if there is none. */
async function sentBefore(api: Api, sender: Sender, id: string | undefined, error: unknown) {
  // After a temporary error the sender repeats the message anyway.
  if (id === undefined || !(error instanceof ConclaveError) || error.status >= 500) throw error;
  const known = await sentWithId(api, sender, id);
  if (known === undefined) throw error;
  return known;
}

function refuseUnless(status: InboxStatus, id: string): void {
  if (status === 'idReused') throw agentErrors.idReused({ id, what: 'another message of this sender' });
  if (status === 'tooOld')
    throw hubErrors.messageUntimely({ id, why: 'it is too old to tell whether it was sent before' });
  if (status === 'tooNew') throw hubErrors.messageUntimely({ id, why: 'the time in its id is in the future' });
}

/**
 * Accepts a message: resolves once a majority of the replicas of the sender's inbox has it. From then on it reaches each
 * receiver once, or expires. `repeated`: the message was accepted before, and is not sent again.
 */
export async function sendMessage(api: Api, caller: Caller, draft: Draft) {
  checkContent(draft);
  const { to, type, priority = 'normal', ttlMs = hubLimits.ttlMsDefault } = draft;
  const id = draft.id ?? `${Date.now()}-${randomUUID()}`;
  const expiresMs = Date.now() + ttlMs;
  const sender = await senderOf(api, caller, draft.from);
  const fingerprint = fingerprintOf(draft, sender.party, caller);
  let copies: Awaited<ReturnType<typeof copiesOf>>;
  try {
    copies = await copiesOf(api, draft, sender);
  } catch (error) {
    const known = await sentBefore(api, sender, draft.id, error);
    refuseUnless(statusOfKnown(known, fingerprint), id);
    return { id, receivers: known.receivers.map((one) => one.to), expiresMs: known.expiresMs, sender, repeated: true };
  }
  const message = { id, from: sender.party, type, ...('topic' in to && { topic: to.topic }), priority, expiresMs };
  let status = await command(api, sender.inbox, { kind: 'send', message, ...fingerprint, copies }, priority);
  if (status === 'idReused') {
    // The inbox code that an earlier release put into the log does not match a stored name with an `Owner`.
    const known = await sentWithId(api, sender, id);
    if (known !== undefined) status = statusOfKnown(known, fingerprint);
  }
  refuseUnless(status, id);
  return { id, receivers: copies.map((one) => one.to), expiresMs, sender, repeated: status === 'repeated' };
}

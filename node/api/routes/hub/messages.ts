import { createHash, randomUUID } from 'node:crypto';
import { inboxOf, isInbox, operatorsInbox } from '../../../core/hub/inbox-name.ts';
import { type Fingerprint, type InboxStatus, statusOfKnown } from '../../../core/hub/inbox-state.ts';
import { hubLimits, type Party, type Priority } from '../../../core/hub/message.ts';
import { ownerOf } from '../../../core/model/access/owner.ts';
import { ConclaveError, errors } from '../../../core/model/errors.ts';
import type { RegistrantView } from '../../../core/model/registrants/registrant.ts';
import { taskLimits } from '../../../core/model/task-limits.ts';
import { contentHash } from '../../json/content-hash.ts';
import { type Caller, checkRole } from '../access.ts';
import { type Api, perform, refuseAbove } from '../route.ts';
import { checkContent, contentFor, type GivenContent } from './encryption.ts';
import { command, findContainer, isOwner, notOwner, readInbox } from './inbox.ts';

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
  if (isInbox(agent)) throw errors.agentUnknown({ agent });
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
  if (agent === undefined) throw errors.registrantUnknown({ registrant: from });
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
  if (status === 'idReused') throw errors.idReused({ id, what: 'another message of this sender' });
  if (status === 'tooOld')
    throw errors.messageUntimely({ id, why: 'it is too old to tell whether it was sent before' });
  if (status === 'tooNew') throw errors.messageUntimely({ id, why: 'the time in its id is in the future' });
}

/**
 * Accepts a message: resolves once a majority of the holders of the sender's inbox has it. From then on it reaches each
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

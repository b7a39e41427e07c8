import type { FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { containerOf, inboxOf } from '../../../core/hub/inbox-name.ts';
import type { Answer, PublicKey, Sent, Waiting } from '../../../core/hub/inbox-state.ts';
import { type Content, taskPriorities } from '../../../core/hub/message.ts';
import { belongsTo, ownerOf } from '../../../core/model/access/owner.ts';
import { errors } from '../../../core/model/errors.ts';
import { list, number, text } from '../../json/fields.ts';
import { TopicsBody } from '../../json/schemas.ts';
import type { Caller } from '../access.ts';
import { type Api, base, perform, type Route } from '../route.ts';
import { checkContent, checkPublicKey, contentFor, type GivenContent, publicKeyOf } from './encryption.ts';
import { command, findContainer, isOwner, notOwner, readInbox, watchInbox } from './inbox.ts';
import { type Address, type Sender, senderOf, sendMessage } from './messages.ts';
import * as schemas from './schemas.ts';

const messagesUrl = `${base}/hub/messages`;
const inboxUrl = `${base}/hub/inboxes/:container`;
const listedDefault = 100;
/** An answer that was given just before the message expired has this time to reach the sender's inbox. */
const answerGraceMs = 1_000;

const callerOf = (request: FastifyRequest): Caller => request.caller as Caller;
const containerIn = (request: FastifyRequest): string => (request.params as { container: string }).container;
const waitMsOf = (request: FastifyRequest): number =>
  Math.min(schemas.waitMsMax, Number((request.query as { wait_ms?: string }).wait_ms ?? 0));

/** The inbox in the path. Throws unless the caller owns its container. */
async function ownInbox(api: Api, request: FastifyRequest): Promise<string> {
  const container = await findContainer(api, containerIn(request));
  if (!isOwner(callerOf(request), container)) throw notOwner(callerOf(request), container);
  return inboxOf(container.id);
}

function outcomeJson(answer: Answer | undefined, isOver: boolean) {
  if (answer === undefined) return { state: isOver ? 'expired' : 'waiting' } as const;
  if (answer.ok) return { state: 'answered', ...answer.content } as const;
  if (answer.error.code === 'deadlineExceeded') return { state: 'expired' } as const;
  return { state: answer.error.code === 'resultDropped' ? 'answered' : 'failed', error: answer.error } as const;
}

function sentJson({ id, expiresMs, receivers }: Pick<Sent, 'id' | 'expiresMs' | 'receivers'>): schemas.SentJson {
  const isOver = Date.now() >= expiresMs + answerGraceMs;
  return {
    id,
    expires_ms: expiresMs,
    receivers: receivers.map(({ to, answer }) => {
      const container = containerOf(to);
      return { to: container === undefined ? { agent: to } : { container }, ...outcomeJson(answer, isOver) };
    }),
  };
}

/** The answers to a message, for the token that sent it and for the owner of the sending container. */
function answersTo(api: Api, caller: Caller, { inbox, container }: Sender, id: string, waitMs: number) {
  const readsAll = container === undefined ? caller.role === 'admin' : isOwner(caller, container);
  return watchInbox(api, inbox, waitMs, (state) => {
    const sent = state.sent.find((each) => each.id === id && (readsAll || belongsTo(each.by, ownerOf(caller))));
    if (sent === undefined) throw errors.messageUnknown({ what: `message "${id}" of this sender` });
    const view = sentJson(sent);
    const isWaiting = view.receivers.some((receiver) => receiver.state === 'waiting');
    return { view, untilMs: isWaiting ? sent.expiresMs + answerGraceMs : 0 };
  });
}

function inboxJson(all: readonly Waiting[], limit: number): schemas.InboxJson {
  const nowMs = Date.now();
  const waiting = all
    .filter(({ message }) => message.expiresMs > nowMs)
    .sort((a, b) => taskPriorities[b.message.priority] - taskPriorities[a.message.priority]);
  const messages = waiting.slice(0, limit).map(({ receipt, message }) => {
    const { id, from, type = null, topic = null, priority, expiresMs, content } = message;
    return { receipt, id, from, type, topic, priority, expires_ms: expiresMs, ...content };
  });
  return { waiting: waiting.length, messages };
}

/** Takes a message out of the inbox in the path, and gives its sender the answer. */
async function settle(api: Api, request: FastifyRequest, given: GivenContent) {
  checkContent(given);
  const inbox = await ownInbox(api, request);
  const receipt = Number((request.params as { receipt: string }).receipt);
  const unknown = () => errors.messageUnknown({ what: `message with the receipt ${receipt} in this inbox` });
  let receiver = '';
  if (given.encrypt === true) {
    const { from } =
      (await readInbox(api, inbox)).state.waiting.find((each) => each.receipt === receipt)?.message ?? {};
    if (from === undefined) throw unknown();
    if (!('container' in from)) throw errors.publicKeyUnknown({ receiver: 'agent' in from ? from.agent : from.token });
    receiver = inboxOf(from.container);
  }
  const content: Content = await contentFor(api, receiver, given);
  if ((await command(api, inbox, { kind: 'answer', receipt, content })) !== 'done') throw unknown();
  return { receipt };
}

const containerErrors = ['registrantUnknown', 'registrantAmbiguous', 'ownerForbids'] as const;
const ReceiptAnswer = Type.Object({ receipt: number() });

/** The routes for the messages of the hub. */
export const messageRoutes: readonly Route[] = [
  {
    method: 'POST',
    url: messagesUrl,
    role: 'task',
    summary: 'Sends a message to a container, an agent, a topic or all containers',
    description:
      "Answers once a majority of the holders of the sender's inbox has the message, or after `wait_ms`. With an `id` of the " +
      "sender's choice the request may be repeated at any node: the message takes effect once.",
    answer: schemas.SentAnswer,
    errors: [...containerErrors, 'agentUnknown', 'idReused', 'messageUntimely', 'publicKeyUnknown', 'backlogFull'],
    body: schemas.MessageBody,
    async handle(api, request) {
      const { ttl_ms: ttlMs, wait_ms: waitMs, to, ...draft } = request.body as schemas.MessageBody;
      const caller = callerOf(request);
      const sent = await sendMessage(api, caller, { ...draft, to: to as Address, ttlMs });
      const { id, repeated } = sent;
      const accepted = { ...sentJson({ ...sent, receivers: sent.receivers.map((one) => ({ to: one })) }), repeated };
      if (waitMs === 0 && !repeated) return accepted;
      // The message is accepted, so the sender has to learn its id even if the answers cannot be read now.
      return { ...accepted, ...(await answersTo(api, caller, sent.sender, id, waitMs).catch(() => undefined)) };
    },
  },
  {
    method: 'GET',
    url: `${messagesUrl}/:message`,
    role: 'task',
    summary: 'Returns the answers to a message',
    answer: schemas.SentAnswer,
    errors: [...containerErrors, 'messageUnknown', 'backlogFull'],
    params: schemas.MessageParams,
    querystring: schemas.AnswersQuery,
    async handle(api, request) {
      const sender = await senderOf(api, callerOf(request), (request.query as { from?: string }).from);
      const { message } = request.params as { message: string };
      return answersTo(api, callerOf(request), sender, message, waitMsOf(request));
    },
  },
  {
    method: 'GET',
    url: inboxUrl,
    role: 'task',
    rights: ['register'],
    summary: 'Lists the messages that wait for a container',
    description: 'A message stays until it is acknowledged or answered, or expires.',
    answer: schemas.InboxAnswer,
    errors: [...containerErrors, 'backlogFull'],
    params: schemas.InboxParams,
    querystring: schemas.InboxQuery,
    async handle(api, request) {
      const limit = Number((request.query as Static<typeof schemas.InboxQuery>).limit ?? listedDefault);
      return watchInbox(api, await ownInbox(api, request), waitMsOf(request), ({ waiting }) => {
        const view = inboxJson(waiting, limit);
        return { view, untilMs: view.waiting > 0 ? 0 : Number.POSITIVE_INFINITY };
      });
    },
  },
  {
    method: 'POST',
    url: `${inboxUrl}/messages/:receipt`,
    role: 'task',
    rights: ['register'],
    summary: 'Answers a message, which leaves the inbox',
    answer: ReceiptAnswer,
    errors: [...containerErrors, 'messageUnknown', 'publicKeyUnknown', 'backlogFull'],
    params: schemas.ReceiptParams,
    body: schemas.AnswerBody,
    handle: (api, request) => settle(api, request, request.body as GivenContent),
  },
  {
    method: 'DELETE',
    url: `${inboxUrl}/messages/:receipt`,
    role: 'task',
    rights: ['register'],
    summary: 'Acknowledges a message, with `null` as its answer',
    answer: ReceiptAnswer,
    errors: [...containerErrors, 'messageUnknown', 'backlogFull'],
    params: schemas.ReceiptParams,
    handle: (api, request) => settle(api, request, { payload: null }),
  },
  {
    method: 'PUT',
    url: `${inboxUrl}/topics`,
    role: 'task',
    summary: 'Replaces the topics that a container subscribes to',
    answer: Type.Object({ topics: list(text()) }),
    errors: containerErrors,
    params: schemas.InboxParams,
    body: TopicsBody,
    async handle(api, request) {
      const agent = await ownInbox(api, request);
      // The first read creates the inbox.
      await readInbox(api, agent);
      const { topics } = request.body as TopicsBody;
      return { topics: (await perform(api, { type: 'setTopics', agent, topics })).agent.topics };
    },
  },
  {
    method: 'PUT',
    url: `${inboxUrl}/key`,
    role: 'task',
    rights: ['register'],
    summary: "Publishes a container's public key",
    answer: schemas.KeyBody,
    errors: containerErrors,
    params: schemas.InboxParams,
    body: schemas.KeyBody,
    async handle(api, request) {
      const { kty, crv, x, d } = request.body as PublicKey & { d?: unknown };
      if (d !== undefined) throw errors.bodyMalformed({ reason: '"d" is the private key, which must stay secret' });
      const key = { kty, crv, x };
      checkPublicKey(key);
      await command(api, await ownInbox(api, request), { kind: 'publishKey', key });
      return key;
    },
  },
  {
    method: 'GET',
    url: `${inboxUrl}/key`,
    role: 'task',
    summary: "Returns a container's public key",
    answer: schemas.KeyBody,
    errors: ['registrantUnknown', 'registrantAmbiguous', 'publicKeyUnknown'],
    params: schemas.InboxParams,
    handle: async (api, request) => publicKeyOf(api, inboxOf((await findContainer(api, containerIn(request))).id)),
  },
];

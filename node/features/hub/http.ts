import type { FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import { agentOperations } from '../../agents/operations/agents.ts';
import type { JsonOf } from '../../http/json/route-types.ts';
import type { Caller } from '../../http/routes/access.ts';
import { defineRoute } from '../../http/routes/operation-routes.ts';
import { type Api, base, perform, type Route } from '../../http/routes/route.ts';
import type { CallRequest } from '../../kernel/interface/effect.ts';
import { errors } from '../../kernel/model/errors.ts';
import { belongsTo, ownerOf } from '../../kernel/model/requester.ts';
import { flag, Id, list, mapOf, number, omittable, optional, patternWords, text, whole } from '../../kernel/schema.ts';
import { fromBytes, noBytes } from '../../lib/text.ts';
import { hubErrors } from './errors.ts';
import {
  type Address,
  awaitInbox,
  checkContent,
  checkPublicKey,
  command,
  contentFor,
  findContainer,
  type GivenContent,
  isOwner,
  notOwner,
  publicKeyOf,
  queryInbox,
  readSent,
  type Sender,
  senderOf,
  sendMessage,
} from './http/messages.ts';
import { ContainerName, callNode, proxyRoutes } from './http/proxy.ts';
import type { BreakerView } from './http/state.ts';
import { askEach, messageStatistics } from './http/statistics.ts';
import { hub } from './module.ts';
import {
  type Answer,
  type Content,
  containerOf,
  hubLimits,
  inboxOf,
  messageIdPattern,
  type PublicKey,
  priorities,
  type QueryResults,
  type Sent,
} from './protocol.ts';

/** Largest `wait_ms` of a request. */
export const waitMsMax = 60_000;

const name = (description: string) => Type.String({ minLength: 1, maxLength: 128, description });
patternWords.set(messageIdPattern, 'the present time in ms since 1970, "-", and 1 to 64 letters, digits and "._:-"');
const MessageId = Type.String({
  pattern: messageIdPattern,
  description: 'its creation time in ms since 1970, `-`, and up to 64 letters, digits and `._:-`',
});

const content = {
  payload: Type.Optional(Type.Unknown({ description: 'any JSON of at most 64 KiB' })),
  encrypt: Type.Optional(flag("the entry node encrypts `payload` with the receiver's public key")),
  jwe: Type.Optional(text('in place of `payload`: what the sender has encrypted, as a JWE in compact form')),
};
const storedContent = {
  payload: omittable(Type.Unknown()),
  jwe: omittable(text('in place of `payload`, if it is encrypted')),
};
const Party = mapOf(text(), 'one of `container`, `agent` and `token`');

const messageFields = {
  id: Type.Optional(MessageId),
  from: Type.Optional(name('a container of the token; the role `operate` may name any container or agent, or none')),
  to: Type.Object(
    {
      container: Type.Optional(ContainerName),
      agent: Type.Optional(Id),
      topic: Type.Optional(Id),
      broadcast: Type.Optional(Type.Literal(true, { description: 'every other active container' })),
    },
    { minProperties: 1, maxProperties: 1, description: 'one of its fields' },
  ),
  type: Type.Optional(name('any text; with it, an agent gets `{id, from, type, payload}` in place of the payload')),
  ...content,
  priority: Type.Enum(priorities, { default: 'normal' }),
  ttlMs: Type.Integer({ minimum: 1, maximum: hubLimits.ttlMsMax, default: hubLimits.ttlMsDefault }),
  waitMs: Type.Integer({
    minimum: 0,
    maximum: waitMsMax,
    default: 0,
    description: 'how long to wait for the answers',
  }),
};

const KeyBody = Type.Object(
  {
    kty: Type.Literal('OKP'),
    crv: Type.Literal('X25519'),
    x: Type.String({ minLength: 43, maxLength: 43, description: 'the public key, base64url' }),
  },
  { description: 'a JWK' },
);

const SentAnswer = Type.Object({
  id: text(),
  expiresMs: number(),
  repeated: omittable(flag('the message was accepted before, and was not sent again')),
  receivers: list(
    Type.Object({
      to: Party,
      state: Type.Enum(['waiting', 'answered', 'failed', 'expired']),
      ...storedContent,
      error: omittable(Type.Object({ code: text(), message: text() })),
    }),
    'each with its answer',
  ),
});
export type SentJson = JsonOf<typeof SentAnswer>;

const InboxAnswer = Type.Object({
  waiting: number(),
  messages: list(
    Type.Object({
      receipt: number('names the message when it is acknowledged or answered'),
      id: text(),
      from: Party,
      type: optional(text()),
      topic: optional(text()),
      priority: Type.Enum(priorities),
      expiresMs: number(),
      ...storedContent,
    }),
    'the highest priority first, then the oldest',
  ),
});
export type InboxJson = JsonOf<typeof InboxAnswer>;

const breaker = {
  target: text(),
  state: Type.Enum(['closed', 'open', 'half_open']),
  answered: number(),
  failed: number(),
  refused: number('requests that were not sent because the breaker was open'),
};
const BreakersAnswer = list(Type.Object(breaker));

const StatisticsAnswer = Type.Object({
  sent: number('messages that were accepted'),
  routed: number('copies that reached an inbox, or were done by an agent'),
  received: number('copies that a container acknowledged or answered, or that an agent did'),
  failed: number('copies that the receiver refused'),
  expired: number(),
  waiting: number('copies in inboxes'),
  inboxes: number(),
  subscriptions: mapOf(list(text()), 'the topics of each container'),
  breakers: list(Type.Object({ node: text(), ...breaker })),
  silent: list(text(), 'inboxes and nodes that did not answer, and are not included'),
});
export type StatisticsJson = JsonOf<typeof StatisticsAnswer>;

const messagesUrl = `${base}/hub/messages`;
const inboxUrl = `${base}/hub/inboxes/:container`;
const listedDefault = 100;
/** An answer that was given just before the message expired has this time to reach the sender's inbox. */
const answerGraceMs = 1_000;

const callerOf = (request: FastifyRequest): Caller => request.caller as Caller;
const waitName = { names: { waitMs: 'wait_ms' } } as const;
const atMost = (waitMs = 0): number => Math.min(waitMsMax, waitMs);

/** The inbox of a container. Throws unless the caller owns that container. */
async function ownInbox(api: Api, request: FastifyRequest, idOrName: string): Promise<string> {
  const container = await findContainer(api, idOrName);
  if (!isOwner(callerOf(request), container)) throw notOwner(callerOf(request), container);
  return inboxOf(container.id);
}

function outcomeOf(answer: Answer | undefined, isOver: boolean) {
  if (answer === undefined) return { state: isOver ? 'expired' : 'waiting' } as const;
  if (answer.ok) return { state: 'answered', ...answer.content } as const;
  if (answer.error.code === 'deadlineExceeded') return { state: 'expired' } as const;
  // The agent has done the task, and its result was lost to an earlier release or a repeated delivery.
  return { state: answer.error.code === 'resultDropped' ? 'answered' : 'failed', error: answer.error } as const;
}

function sentView(
  id: string,
  { expiresMs, receivers }: Pick<Sent, 'expiresMs' | 'receivers'>,
): Type.Static<typeof SentAnswer> {
  const isOver = Date.now() >= expiresMs + answerGraceMs;
  return {
    id,
    expiresMs,
    receivers: receivers.map(({ to, answer }) => {
      const container = containerOf(to);
      return { to: container === undefined ? { agent: to } : { container }, ...outcomeOf(answer, isOver) };
    }),
  };
}

/** How long the answers to a message are worth waiting for, ms. */
const waitFor = ({ expiresMs }: Pick<Sent, 'expiresMs'>, waitMs: number): number =>
  Math.min(waitMs, expiresMs + answerGraceMs - Date.now());

/** The answers to a message, for the token that sent it and for the owner of the sending container. */
async function answersTo(api: Api, caller: Caller, { inbox, container }: Sender, id: string, waitMs: number) {
  const readsAll = container === undefined ? caller.role === 'admin' : isOwner(caller, container);
  const name = { id, sender: inbox };
  const sent = await readSent(api, name);
  if (sent === undefined || !(readsAll || belongsTo(sent.by, ownerOf(caller))))
    throw hubErrors.messageUnknown({ what: `message "${id}" of this sender` });
  const leftMs = sent.receivers.some(({ answer }) => answer === undefined) ? waitFor(sent, waitMs) : 0;
  return sentView(id, (leftMs > 0 && (await readSent(api, name, leftMs))) || sent);
}

function inboxView({ count, first }: QueryResults['waiting']): Type.Static<typeof InboxAnswer> {
  const messages = first.map(({ receipt, message }) => {
    const { id, from, type, topic, priority, expiresMs } = message;
    return { receipt, id, from, type, topic, priority, expiresMs, ...message.content };
  });
  return { waiting: count, messages };
}

/** Takes a message out of an inbox, and gives its sender the answer. */
async function settle(
  api: Api,
  request: FastifyRequest,
  { container, receipt, ...given }: { container: string; receipt: number } & GivenContent,
) {
  checkContent(given);
  const inbox = await ownInbox(api, request, container);
  const unknown = () => hubErrors.messageUnknown({ what: `message with the receipt ${receipt} in this inbox` });
  let receiver = '';
  if (given.encrypt === true) {
    const from = await queryInbox(api, inbox, { kind: 'sender', receipt });
    if (from === null) throw unknown();
    if (!('container' in from))
      throw hubErrors.publicKeyUnknown({ receiver: 'agent' in from ? from.agent : from.token });
    receiver = inboxOf(from.container);
  }
  const answer: Content = await contentFor(api, receiver, given);
  if ((await command(api, inbox, { kind: 'answer', receipt, content: answer })) !== 'done') throw unknown();
  return { receipt };
}

const containerErrors = ['registrantUnknown', 'registrantAmbiguous', 'ownerForbids'] as const;
const ReceiptAnswer = Type.Object({ receipt: number() });

const messageRoutes: readonly Route[] = [
  defineRoute(hub, messageFields, {
    method: 'POST',
    url: messagesUrl,
    role: 'task',
    summary: 'Sends a message to a container, an agent, a topic or all containers',
    description:
      'Answers once a majority of the holders of an inbox has the message, or after `wait_ms`. With an `id` of the ' +
      "sender's choice the request may be repeated at any node: the message takes effect once.",
    answer: SentAnswer,
    errors: [
      ...containerErrors,
      'agentUnknown',
      'idReused',
      'messageUntimely',
      'publicKeyUnknown',
      'backlogFull',
      'diskFull',
    ],
    body: ['id', 'from', 'to', 'type', 'payload', 'encrypt', 'jwe', 'priority', 'ttlMs', 'waitMs'],
    async handle({ waitMs, to, ...draft }, api, request) {
      const caller = callerOf(request);
      const sent = await sendMessage(api, caller, { ...draft, to: to as Address });
      const { id, sender, repeated } = sent;
      if (waitMs === 0 && !repeated) return { ...sentView(id, sent), repeated };
      const answers = repeated
        ? answersTo(api, caller, sender, id, waitMs)
        : readSent(api, { id, sender: sender.inbox }, waitFor(sent, waitMs)).then((now) => sentView(id, now ?? sent));
      // The message is accepted, so the sender has to learn its id even if the answers cannot be read now.
      return { ...(await answers.catch(() => sentView(id, sent))), repeated };
    },
  }),
  defineRoute(
    hub,
    {
      message: MessageId,
      from: optional(name('as in the message')),
      waitMs: optional(whole('how long to wait for the answers, at most 60,000')),
    },
    {
      method: 'GET',
      url: `${messagesUrl}/:message`,
      role: 'task',
      summary: 'Returns the answers to a message',
      answer: SentAnswer,
      errors: [...containerErrors, 'messageUnknown', 'backlogFull'],
      query: ['from', 'waitMs'],
      ...waitName,
      async handle({ message, from, waitMs }, api, request) {
        const sender = await senderOf(api, callerOf(request), from);
        return answersTo(api, callerOf(request), sender, message, atMost(waitMs));
      },
    },
  ),
  defineRoute(
    hub,
    {
      container: ContainerName,
      limit: optional(whole('most messages to list, 100 when omitted; fewer if they are large')),
      waitMs: optional(whole('how long to wait while the inbox is empty, at most 60,000')),
    },
    {
      method: 'GET',
      url: inboxUrl,
      role: 'task',
      rights: ['register'],
      summary: 'Lists the messages that wait for a container',
      description: 'A message stays until it is acknowledged or answered, or expires.',
      answer: InboxAnswer,
      errors: [...containerErrors, 'backlogFull'],
      query: ['limit', 'waitMs'],
      ...waitName,
      async handle({ container, limit = listedDefault, waitMs }, api, request) {
        const inbox = await ownInbox(api, request, container);
        return inboxView(await awaitInbox(api, inbox, { kind: 'waiting', limit }, atMost(waitMs)));
      },
    },
  ),
  defineRoute(
    hub,
    { container: ContainerName, receipt: whole(), ...content },
    {
      method: 'POST',
      url: `${inboxUrl}/messages/:receipt`,
      role: 'task',
      rights: ['register'],
      summary: 'Answers a message, which leaves the inbox',
      answer: ReceiptAnswer,
      errors: [...containerErrors, 'messageUnknown', 'publicKeyUnknown', 'backlogFull'],
      body: ['payload', 'encrypt', 'jwe'],
      handle: (input, api, request) => settle(api, request, input),
    },
  ),
  defineRoute(
    hub,
    { container: ContainerName, receipt: whole() },
    {
      method: 'DELETE',
      url: `${inboxUrl}/messages/:receipt`,
      role: 'task',
      rights: ['register'],
      summary: 'Acknowledges a message, with `null` as its answer',
      answer: ReceiptAnswer,
      errors: [...containerErrors, 'messageUnknown', 'backlogFull'],
      handle: (input, api, request) => settle(api, request, { ...input, payload: null }),
    },
  ),
  defineRoute(
    hub,
    { container: ContainerName, topics: agentOperations.setTopics.fields.topics },
    {
      method: 'PUT',
      url: `${inboxUrl}/topics`,
      role: 'task',
      summary: 'Replaces the topics that a container subscribes to',
      answer: Type.Object({ topics: list(text()) }),
      errors: containerErrors,
      body: ['topics'],
      isBodyOpen: true,
      async handle({ container, topics }, api, request) {
        const agent = await ownInbox(api, request, container);
        // The first read creates the inbox.
        await queryInbox(api, agent, { kind: 'summary' });
        return { topics: (await perform(api, { type: 'setTopics', agent, topics })).agent.topics };
      },
    },
  ),
  {
    body: KeyBody,
    ...defineRoute(
      hub,
      { container: ContainerName },
      {
        method: 'PUT',
        url: `${inboxUrl}/key`,
        role: 'task',
        rights: ['register'],
        summary: "Publishes a container's public key",
        answer: KeyBody,
        errors: containerErrors,
        async handle({ container }, api, request) {
          const { kty, crv, x, d } = request.body as PublicKey & { d?: unknown };
          if (d !== undefined) throw errors.bodyMalformed({ reason: '"d" is the private key, which must stay secret' });
          const key = { kty, crv, x };
          checkPublicKey(key);
          await command(api, await ownInbox(api, request, container), { kind: 'publishKey', key });
          return key;
        },
      },
    ),
  },
  defineRoute(
    hub,
    { container: ContainerName },
    {
      method: 'GET',
      url: `${inboxUrl}/key`,
      role: 'task',
      summary: "Returns a container's public key",
      answer: KeyBody,
      errors: ['registrantUnknown', 'registrantAmbiguous', 'publicKeyUnknown'],
      handle: async ({ container }, api) => publicKeyOf(api, inboxOf((await findContainer(api, container)).id)),
    },
  ),
];

const breakersUrl = `${base}/hub/breakers`;
const answerMsMax = 3_000;

/** The breakers of all living nodes, each asked with the caller's token. */
async function allBreakers(api: Api, { headers: { authorization = '' }, ip }: FastifyRequest) {
  const call: CallRequest = { method: 'GET', url: breakersUrl, headers: { authorization }, body: noBytes, address: ip };
  const nodes = (await perform(api, { type: 'nodes' })).filter(({ membership }) => membership === 'alive');
  const answers = await askEach(nodes, async (node) => {
    const { status, body } = await callNode(api, node, call, answerMsMax);
    if (status !== 200) return undefined;
    return (JSON.parse(fromBytes(body)) as BreakerView[]).map((view) => ({ node: node.name, ...view }));
  });
  const silent = nodes.filter((_, at) => answers[at] === undefined).map(({ name }) => name);
  return { breakers: answers.flatMap((views) => views ?? []), silent };
}

export const hubRoutes: readonly Route[] = [
  ...messageRoutes,
  defineRoute(
    hub,
    {},
    {
      method: 'GET',
      url: `${base}/hub/stats`,
      summary: "Returns the cluster's counts of messages, subscriptions and circuit breakers",
      description: 'Each inbox keeps its own counts, which end when it is deleted.',
      answer: StatisticsAnswer,
      async handle(_, api, request): Promise<Type.Static<typeof StatisticsAnswer>> {
        const [messages, { breakers, silent }] = await Promise.all([messageStatistics(api), allBreakers(api, request)]);
        return { ...messages, breakers, silent: [...messages.silent, ...silent] };
      },
    },
  ),
  defineRoute(
    hub,
    {},
    {
      method: 'GET',
      url: breakersUrl,
      summary: "Lists this node's circuit breakers",
      answer: BreakersAnswer,
      handle: (_, api) => api.hub.breakers.views(),
    },
  ),
  ...proxyRoutes,
];

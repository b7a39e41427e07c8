import { type Static, Type } from 'typebox';
import { hubLimits, messageIdPattern, priorities } from '../../../core/hub/message.ts';
import { flag, list, mapOf, number, orNull, text } from '../../json/fields.ts';
import { idPattern, numberPattern } from '../../json/schemas.ts';

export const waitMsMax = 60_000;

const Id = Type.String({ pattern: idPattern });
const name = (description: string) => Type.String({ minLength: 1, maxLength: 128, description });
const count = (description: string) => Type.Optional(Type.String({ pattern: numberPattern, description }));
const closed = { additionalProperties: false };
export const ContainerName = name('id or name of a container');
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
  payload: Type.Optional(Type.Unknown()),
  jwe: Type.Optional(text('in place of `payload`, if it is encrypted')),
};
const Party = mapOf(text(), 'one of `container`, `agent` and `token`');

/** Unknown fields are refused: with a misspelt `encrypt`, the plaintext would be stored. */
export const MessageBody = Type.Object(
  {
    id: Type.Optional(MessageId),
    from: Type.Optional(name('a container of the token; the role `operate` may name any container or agent, or none')),
    to: Type.Object(
      {
        container: Type.Optional(ContainerName),
        agent: Type.Optional(Id),
        topic: Type.Optional(Id),
        broadcast: Type.Optional(Type.Literal(true, { description: 'every other active container' })),
      },
      { ...closed, minProperties: 1, maxProperties: 1, description: 'one of its fields' },
    ),
    type: Type.Optional(name('any text; with it, an agent gets `{id, from, type, payload}` in place of the payload')),
    ...content,
    priority: Type.Enum(priorities, { default: 'normal' }),
    ttl_ms: Type.Integer({ minimum: 1, maximum: hubLimits.ttlMsMax, default: hubLimits.ttlMsDefault }),
    wait_ms: Type.Integer({
      minimum: 0,
      maximum: waitMsMax,
      default: 0,
      description: 'how long to wait for the answers',
    }),
  },
  closed,
);
export type MessageBody = Static<typeof MessageBody>;

export const AnswerBody = Type.Object(content, closed);

export const KeyBody = Type.Object(
  {
    kty: Type.Literal('OKP'),
    crv: Type.Literal('X25519'),
    x: Type.String({ minLength: 43, maxLength: 43, description: 'the public key, base64url' }),
  },
  { description: 'a JWK' },
);

export const MessageParams = Type.Object({ message: MessageId });
export const InboxParams = Type.Object({ container: ContainerName });
export const ReceiptParams = Type.Object({
  container: ContainerName,
  receipt: Type.String({ pattern: numberPattern }),
});

export const AnswersQuery = Type.Object({
  from: Type.Optional(name('as in the message')),
  wait_ms: count('how long to wait for the answers, at most 60,000'),
});
export const InboxQuery = Type.Object({
  limit: count('number of messages, 100 when omitted'),
  wait_ms: count('how long to wait while the inbox is empty, at most 60,000'),
});

export const SentAnswer = Type.Object({
  id: text(),
  expires_ms: number(),
  repeated: Type.Optional(flag('the message was accepted before, and was not sent again')),
  receivers: list(
    Type.Object({
      to: Party,
      state: Type.Enum(['waiting', 'answered', 'failed', 'expired']),
      ...storedContent,
      error: Type.Optional(Type.Object({ code: text(), message: text() })),
    }),
    'each with its answer',
  ),
});
export type SentJson = Static<typeof SentAnswer>;

export const InboxAnswer = Type.Object({
  waiting: number(),
  messages: list(
    Type.Object({
      receipt: number('names the message when it is acknowledged or answered'),
      id: text(),
      from: Party,
      type: orNull(text()),
      topic: orNull(text()),
      priority: Type.Enum(priorities),
      expires_ms: number(),
      ...storedContent,
    }),
    'the highest priority first, then the oldest',
  ),
});
export type InboxJson = Static<typeof InboxAnswer>;

const breaker = {
  target: text(),
  state: Type.Enum(['closed', 'open', 'half_open']),
  answered: number(),
  failed: number(),
  refused: number('requests that were not sent because the breaker was open'),
};
export const BreakersAnswer = list(Type.Object(breaker));

export const StatisticsAnswer = Type.Object({
  sent: number('messages that were accepted'),
  routed: number('copies that reached an inbox, or were done by an agent'),
  received: number('copies that a container acknowledged or answered, or that an agent did'),
  failed: number('copies that the receiver refused, or had no room for'),
  expired: number(),
  waiting: number('copies in inboxes'),
  inboxes: number(),
  subscriptions: mapOf(list(text()), 'the topics of each container'),
  breakers: list(Type.Object({ node: text(), ...breaker })),
  silent: list(text(), 'inboxes and nodes that did not answer, and are not included'),
});
export type StatisticsJson = Static<typeof StatisticsAnswer>;

import { Type } from 'typebox';
import { eventLevels } from '../../kernel/model/event-codes.ts';
import { modules } from '../../modules.ts';
import { codeOf, mapOf, number, orNull, text } from './fields.ts';
import { errorOrder, eventOrder, inOrder } from './published-order.ts';
import type { AnswerOf } from './route-types.ts';

const nodeOnly = '; only the node that saw it has it';

export const EventAnswer = Type.Object(
  {
    index: number(
      'log index; 0: only this node saw the event, or it is not in the log yet, and it has no `id` in the stream',
    ),
    at_ms: orNull(number(), '`null` where an earlier version did not record it'),
    level: Type.Enum([...eventLevels], {
      description: '`error`: an operator must act; `warn`: an operator should look; `info`: useful later',
    }),
    kind: codeOf(
      inOrder(modules.events, eventOrder).map(([code, { level, scope, meaning }]) => [
        code,
        `${level}: ${meaning}${scope === 'node' ? nodeOnly : ''}`,
      ]),
      'stable',
    ),
    text: text(),
    details: mapOf(Type.Unknown()),
  },
  { title: 'Event' },
);

const inHttp = inOrder(modules.errors, errorOrder).filter(([, { status }]) => status > 0);

export const ErrorAnswer = Type.Object(
  {
    error: Type.Object({
      code: codeOf(
        inHttp.map(([code, { status, meaning }]) => [code, `${status}: ${meaning}`]),
        'stable',
      ),
      message: text('what was wrong, what is unchanged and what to do'),
      details: mapOf(Type.Unknown(), 'for programs'),
    }),
  },
  { title: 'Error' },
);

const { message, details } = ErrorAnswer.properties.error.properties;

export const ProblemAnswer = Type.Object(
  {
    type: text('`about:blank`'),
    title: text('name of the status'),
    status: number(),
    detail: message,
    code: text('as in `Error`'),
    details,
  },
  { title: 'Problem', description: 'An error as in RFC 9457, for a client that accepts `application/problem+json`' },
);

// Names for the answers that the command line and the page pass around.
export type HistoryJson = AnswerOf<'GET /api/v1/cluster/agents/:agent/history'>;
export type OutputJson = AnswerOf<'GET /api/v1/cluster/agents/:agent/output'>;
export type RowsJson = AnswerOf<'GET /api/v1/cluster/agents/:agent/rows'>;
export type MailboxJson = AnswerOf<'GET /api/v1/cluster/agents/:agent/mailbox'>;
export type RebalanceJson = AnswerOf<'GET /api/v1/cluster/rebalance'>;
export type TimeoutsJson = AnswerOf<'GET /api/v1/cluster/timeouts'>;

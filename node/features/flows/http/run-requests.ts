import type { FastifyRequest } from 'fastify';
import { type Static, Type } from 'typebox';
import { fieldText } from '../../../http/json/field-text.ts';
import { idPattern, limitPattern, numberPattern } from '../../../http/json/schemas.ts';
import { jsonText } from '../../../http/json/views.ts';
import { type Api, refuseAbove } from '../../../http/routes/route.ts';
import { type ErrorCode } from '../../../kernel/model/errors.ts';
import { toBytes } from '../../../lib/text.ts';
import { flowErrors } from '../model/errors.ts';
import { flowLimits } from '../model/limits.ts';
import type { Value } from '../model/value.ts';
import { runStatuses } from '../model/views.ts';
import type { TypeFilter } from '../service.ts';

export const flowsBase = '/api/v1/flows';

/** A value, and room for the other fields of its request. */
export const valueBodyBytesMax = flowLimits.valueBytesMax + 64 * 1024;

/** Errors of a request that names a flow, and of one that names a run. */
export const lookupErrors: readonly ErrorCode[] = ['flowUnknown', 'flowAmbiguous'];
export const listErrors: readonly ErrorCode[] = [...lookupErrors, 'listIncomplete'];
export const runErrors: readonly ErrorCode[] = [
  ...lookupErrors,
  'runUnknown',
  'agentNotReady',
  'agentPaused',
  'deadlineExceeded',
];

const closed = { additionalProperties: false };
const optional = (pattern: string, description: string) => Type.Optional(Type.String({ pattern, description }));
const yesOrNo = (description: string) => Type.Optional(Type.Enum(['true', 'false'], { description }));
const name = (description: string) => Type.String({ minLength: 1, maxLength: 257, description });

const flow = name(
  'the name of a type, for its main flow; `<type>:<flow>`; or the name of a flow that only one type has',
);
const limit = optional(limitPattern, 'items in the answer, 1 to 1000; 100 when omitted');
const values = yesOrNo("`false`: users' values, which may be large, are `null` in the answer");

const partial = yesOrNo('`true`: agents that do not answer are named in `silent_agents`, instead of `listIncomplete`');

export const FlowParams = Type.Object({ flow });
export const RunParams = Type.Object({ flow, run: name('the id of the run') });
export const SignalParams = Type.Object({
  ...RunParams.properties,
  name: Type.String({ minLength: 1, maxLength: flowLimits.nameLengthMax, description: 'as in `run.event(name)`' }),
});
export const ApprovalParams = Type.Object({ approval: name('the id of the approval') });

export const StartBody = Type.Object(
  {
    id: optional(idPattern, 'of the run; the `Idempotency-Key`, or a new id, when omitted'),
    input: Type.Optional(Type.Unknown({ description: 'any JSON of at most 16 MiB' })),
  },
  closed,
);

export const SignalBody = Type.Object(
  {
    id: optional(idPattern, 'of several events with the same id, or `Idempotency-Key`, the first counts'),
    value: Type.Optional(Type.Unknown({ description: 'any JSON of at most 16 MiB' })),
  },
  closed,
);

export const CancelBody = Type.Object(
  { kill: Type.Optional(Type.Boolean({ description: 'ends the run at once, and runs none of its code' })) },
  closed,
);

export const RetryBody = Type.Object(
  {
    ended_at: Type.Optional(
      Type.String({
        format: 'date-time',
        description: 'the end that is to be retried, so that a repeated request does not retry a later failure',
      }),
    ),
  },
  closed,
);

export const AnswerBody = Type.Object(
  { approved: Type.Boolean(), comment: Type.Optional(Type.String({ maxLength: flowLimits.textLengthMax })) },
  closed,
);

export const RunsQuery = Type.Object({
  flow: Type.Optional(flow),
  status: Type.Optional(Type.String({ description: `any of ${runStatuses.join(', ')}, separated by commas` })),
  root: yesOrNo('`true`: without the runs that other runs called'),
  limit,
  partial,
  before: Type.Optional(Type.String({ maxLength: 200, description: 'the `next` of the previous answer' })),
});
export type RunsQuery = Static<typeof RunsQuery>;

export const RunQuery = Type.Object({
  wait_ms: optional(numberPattern, `waits this long for the end of the run, at most ${flowLimits.queryWaitMsMax}`),
  values,
});
export type RunQuery = Static<typeof RunQuery>;

export const RunEventsQuery = Type.Object({
  after: optional(numberPattern, 'only events after this position; the header `Last-Event-ID` takes precedence'),
});

export const ApprovalsQuery = Type.Object({
  flow: Type.Optional(flow),
  run: optional(idPattern, 'only those of the run with this id'),
  limit,
  partial,
  values,
});
export type ApprovalsQuery = Static<typeof ApprovalsQuery>;

export const limitIn = (request: FastifyRequest): number => Number((request.query as RunsQuery).limit ?? 100);

/** Refuses a list that lacks the items of some agents, unless the caller has asked for a partial one. */
export function refuseIncomplete(request: FastifyRequest, silent: string[]): void {
  if (silent.length > 0 && (request.query as RunsQuery).partial !== 'true') throw flowErrors.listIncomplete({ silent });
}

/** The run that the path names. */
export function runIn(api: Api, request: FastifyRequest) {
  const { flow, run } = request.params as Static<typeof RunParams>;
  return api.flows.locate(flow, run);
}

/** What the query parameter `flow` selects. */
export async function flowIn(api: Api, request: FastifyRequest): Promise<{ flow?: string; passes?: TypeFilter }> {
  const { flow: named } = request.query as RunsQuery;
  if (named === undefined) return {};
  const found = await api.flows.find(named);
  return { flow: found.flow.name, passes: ({ type }) => type === found.type };
}

/** A user's value in the body of a route that `keepsText`. A missing field is the empty text, for `undefined`. */
export function valueIn(request: FastifyRequest, field: string): string {
  const text = fieldText(request.bodyText, field) ?? '';
  refuseAbove(flowLimits.valueBytesMax, Buffer.byteLength(text), `"${field}"`);
  return text;
}

/** A user's value for an answer. The journal takes any text from an executor, so this checks that it is JSON. */
export async function valueText(api: Api, request: FastifyRequest, value: Value | undefined): Promise<string> {
  const isWanted = value !== undefined && (request.query as RunQuery).values !== 'false';
  return isWanted ? jsonText(toBytes(await api.flows.text(value))) : 'null';
}

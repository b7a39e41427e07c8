import type { FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import { fieldText } from '../../../http/json/field-text.ts';
import { limitPattern } from '../../../http/json/schemas.ts';
import { jsonText } from '../../../http/json/views.ts';
import { refuseAbove } from '../../../http/routes/route.ts';
import type { ErrorCode } from '../../../kernel/model/errors.ts';
import { described, flag, Id, optional, text, whole } from '../../../kernel/schema.ts';
import { toBytes } from '../../../lib/text.ts';
import { flowErrors } from '../model/errors.ts';
import { flowLimits } from '../model/limits.ts';
import type { Value } from '../model/value.ts';
import type { RunAddress } from '../model/views.ts';
import { runStatuses } from '../model/views.ts';
import type { FlowService, TypeFilter } from '../service.ts';

export const section = { title: 'Flows' };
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

const name = (description: string) => Type.String({ minLength: 1, maxLength: 257, description });
const time = (description: string) => Type.String({ format: 'date-time', description });
const anyValue = optional(Type.Unknown({ description: 'any JSON of at most 16 MiB' }));
const values = optional(flag("`false`: users' values, which may be large, are `null` in the answer"));

export const FlowName = name(
  'the name of a type, for its main flow; `<type>:<flow>`; or the name of a flow that only one type has',
);

export const ofRun = { flow: FlowName, run: name('the id of the run') };
/** The name of the request's token. */
const by = text();

const ofList = {
  flow: optional(FlowName),
  limit: optional(
    Type.String({ pattern: limitPattern, description: 'items in the answer, 1 to 1000; 100 when omitted' }),
  ),
  partial: optional(
    flag('`true`: agents that do not answer are named in `silent_agents`, instead of `listIncomplete`'),
  ),
};

/** The fields of each request that has more than `ofRun`. */
export const requests = {
  start: {
    flow: FlowName,
    id: optional(described(Id, 'of the run; the `Idempotency-Key`, or a new id, when omitted')),
    input: anyValue,
    labels: optional(
      Type.Unsafe<Record<string, string>>({
        type: 'object',
        additionalProperties: { type: 'string' },
        description: `up to ${flowLimits.labelsMax} names with texts, by which the run is found`,
      }),
    ),
    by,
  },
  runs: {
    ...ofList,
    status: optional(text(`any of ${runStatuses.join(', ')}, separated by commas`)),
    root: optional(flag('`true`: without the runs that other runs called')),
    label: optional(
      Type.Union([Type.String(), Type.Array(Type.String())], {
        description: '`<name>=<value>`; if it is repeated, a run has to have all',
      }),
    ),
    since: optional(time('only runs that were started at this time or later')),
    until: optional(time('only runs that were started before this time')),
    prefix: optional(described(Id, 'only runs whose id begins with this; the list is then in the order of the ids')),
    before: optional(Type.String({ maxLength: 200, description: 'the `next` of the previous answer' })),
  },
  detail: {
    ...ofRun,
    waitMs: optional(whole(`waits this long for the end of the run, at most ${flowLimits.queryWaitMsMax}`)),
    values,
  },
  cancel: { ...ofRun, kill: optional(flag('ends the run at once, and runs none of its code')), by },
  retry: {
    ...ofRun,
    endedAt: optional(time('the end that is to be retried, so that a repeated request does not retry a later failure')),
    by,
  },
  delete: {
    ...ofRun,
    startedAt: optional(time("the run's start, so that a repeated request does not delete a later run with that id")),
    by,
  },
  events: {
    ...ofRun,
    after: optional(whole('only events after this position; the header `Last-Event-ID` takes precedence')),
  },
  signal: {
    ...ofRun,
    name: Type.String({ minLength: 1, maxLength: flowLimits.nameLengthMax, description: 'as in `run.event(name)`' }),
    id: optional(described(Id, 'of several events with the same id, or `Idempotency-Key`, the first counts')),
    value: anyValue,
  },
  approvals: { ...ofList, run: optional(described(Id, 'only those of the run with this id')), values },
  answer: {
    approval: name('the id of the approval'),
    approved: flag(),
    comment: Type.Optional(Type.String({ maxLength: flowLimits.textLengthMax })),
    by,
  },
};

/** Refuses a list that lacks the items of some agents, unless the caller has asked for a partial one. */
export function refuseIncomplete(silent: string[], partial = false): void {
  if (silent.length > 0 && !partial) throw flowErrors.listIncomplete({ silent });
}

/** What the query parameter `flow` selects. */
export async function selectedBy(flows: FlowService, named?: string): Promise<{ flow?: string; passes?: TypeFilter }> {
  if (named === undefined) return {};
  const found = await flows.find(named);
  return { flow: found.flow.name, passes: ({ type }) => type === found.type };
}

/** A user's value in the body of a route that `keepsText`. A missing field is the empty text, for `undefined`. */
export function valueIn(request: FastifyRequest, field: string): string {
  const text = fieldText(request.bodyText, field) ?? '';
  refuseAbove(flowLimits.valueBytesMax, Buffer.byteLength(text), `"${field}"`);
  return text;
}

/** A user's value for an answer. The journal takes any text from an executor, so this checks that it is JSON. */
export async function valueText(
  flows: FlowService,
  run: RunAddress,
  value: Value | undefined,
  isWanted = true,
): Promise<string> {
  return isWanted && value !== undefined ? jsonText(toBytes(await flows.text(run, value))) : 'null';
}

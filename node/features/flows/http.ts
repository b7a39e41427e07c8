import type { FastifyRequest } from 'fastify';
import type { Static, TObject } from 'typebox';
import { withRaw } from '../../http/json/views.ts';
import { defineRoute } from '../../http/routes/operation-routes.ts';
import { endOfToken, idempotencyKey, type Route, rawHeaders } from '../../http/routes/route.ts';
import { streamHeaders } from '../../http/streams/sse.ts';
import { errors } from '../../kernel/model/errors.ts';
import { isTraceContext } from '../../kernel/model/trace-context.ts';
import { asIs } from '../../kernel/schema.ts';
import { RunChartAnswer, runChartJson, withCalledRuns } from './http/run-chart.ts';
import {
  ApprovalsAnswer,
  approvalJson,
  FlowsAnswer,
  flowsJson,
  listedRunJson,
  RunAnswer,
  RunDetailAnswer,
  RunEventAnswer,
  RunsAnswer,
  runDetailJson,
  runJson,
} from './http/run-json.ts';
import {
  flowsBase,
  listErrors,
  lookupErrors,
  ofRun,
  refuseIncomplete,
  requests,
  runErrors,
  section,
  selectedBy,
  valueBodyBytesMax,
  valueIn,
  valueText,
} from './http/run-requests.ts';
import { flowsOf } from './http/services.ts';
import { flowErrors } from './model/errors.ts';
import { type Labels, whatIsWrongWithLabels } from './model/labels.ts';
import { flowLimits } from './model/limits.ts';
import { type RunFilter, readApprovalId } from './model/requests.ts';
import { type RunStatus, runStatuses } from './model/views.ts';
import type { FlowService, TypeFilter } from './service.ts';

const limitDefault = 100;
const runsUrl = `${flowsBase}/:flow/runs`;

/** The span of the request or, where this node traces nothing, that of the client. */
export function traceparentOf({ trace, headers }: FastifyRequest): string | undefined {
  const traceparent = trace?.traceparent ?? String(headers['traceparent']);
  return isTraceContext({ traceparent }) ? traceparent : undefined;
}

function labelsIn(given: readonly string[]): Labels {
  const pairs = given.map((text) => /^([^=]*)=(.*)$/s.exec(text)?.slice(1) as [string, string] | undefined);
  if (pairs.includes(undefined)) throw errors.bodyMalformed({ reason: '"label" must be <name>=<value>' });
  const labels = Object.fromEntries(pairs as [string, string][]);
  const isTwice = pairs.some((pair) => labels[pair?.[0] ?? ''] !== pair?.[1]);
  const reason = isTwice ? 'a run has one value for each label' : whatIsWrongWithLabels(labels);
  if (reason !== undefined) throw errors.bodyMalformed({ reason });
  return labels;
}

/** The format `date-time` also lets a leap second through. */
function msIn(time: string, field: string): number {
  const ms = Date.parse(time);
  if (Number.isNaN(ms))
    throw errors.bodyMalformed({ reason: `"${field}" must be a time such as 2027-01-04T06:00:00Z` });
  return ms;
}

function filterOf(asked: Static<TObject<typeof requests.runs>>): RunFilter {
  const { status, root, label, since, until, prefix, before } = asked;
  const statuses = status === undefined ? undefined : [...new Set(status.split(',') as RunStatus[])];
  if (statuses?.some((one) => !runStatuses.includes(one))) {
    throw errors.bodyMalformed({ reason: `"status" must be one or more of ${runStatuses.join(', ')}` });
  }
  const [, startedMs, id = ''] = /^([\d.]{1,24})_(.+)$/.exec(before ?? '') ?? [];
  if (before !== undefined && Number.isNaN(Number(startedMs))) {
    throw errors.bodyMalformed({ reason: '"before" must be the "next" of an earlier answer' });
  }
  return {
    ...(statuses && { statuses }),
    ...(root && { isRoot: true }),
    ...(label !== undefined && { labels: labelsIn([label].flat()) }),
    ...(since !== undefined && { sinceMs: msIn(since, 'since') }),
    ...(until !== undefined && { untilMs: msIn(until, 'until') }),
    ...(prefix !== undefined && { idPrefix: prefix }),
    ...(before !== undefined && { before: { startedMs: Number(startedMs), id } }),
  };
}

/** The routes that list flows, and start, read, cancel, retry and delete their runs. */
const runRoutes: readonly Route[] = [
  defineRoute(
    section,
    {},
    {
      method: 'GET',
      url: flowsBase,
      summary: 'Lists the deployed flows',
      answer: asIs(FlowsAnswer),
      handle: async (_input, api, request): Promise<FlowsAnswer> => ({
        flows: (await flowsOf(api, request).types()).flatMap(flowsJson),
      }),
    },
  ),
  defineRoute(section, requests.start, {
    method: 'POST',
    url: runsUrl,
    role: 'task',
    summary: 'Starts a run of a flow',
    description:
      "Answers once the start is on a majority of the agent's holders. The same id with the same `input` answers with 200 " +
      'and the run that exists, so a request without an answer can be sent again to any node. The run continues the trace ' +
      'of the header `traceparent`.',
    status: 201,
    statusIfExists: 200,
    answer: asIs(RunAnswer),
    errors: [
      ...lookupErrors,
      'runExists',
      'runRefuses',
      'diskFull',
      'agentNotReady',
      'agentPaused',
      'deadlineExceeded',
      'outcomeUnknown',
    ],
    keyNamesTask: true,
    keepsText: true,
    bodyBytesMax: valueBodyBytesMax,
    body: ['id', 'input', 'labels'],
    caller: 'by',
    async handle({ flow, id: given, labels, by }, api, request, reply) {
      const id = given ?? idempotencyKey(request);
      const traceparent = traceparentOf(request);
      const options = { by, ...(id && { id }), ...(labels && { labels }), ...(traceparent && { traceparent }) };
      const { run, isNew } = await flowsOf(api, request).start(flow, valueIn(request, 'input'), options);
      if (!isNew) reply.code(200);
      return runJson(run);
    },
  }),
  defineRoute(section, requests.runs, {
    method: 'GET',
    url: '/api/v1/runs',
    summary: 'Lists runs, from the newest',
    description: "A finished run stays for its flow's `keep`, 30 days by default, with the runs that it called.",
    answer: asIs(RunsAnswer),
    errors: listErrors,
    query: ['flow', 'status', 'root', 'label', 'since', 'until', 'prefix', 'limit', 'partial', 'before'],
    async handle(asked, api, request): Promise<RunsAnswer> {
      const flows = flowsOf(api, request);
      const filter = filterOf(asked);
      const { flow, passes } = await selectedBy(flows, asked.flow);
      const listed = await flows.runs(
        { ...filter, ...(flow && { flow }) },
        Number(asked.limit ?? limitDefault),
        passes,
      );
      refuseIncomplete(listed.silent, asked.partial);
      const last = listed.next;
      return {
        runs: listed.items.map(listedRunJson),
        next: last === undefined ? null : `${last.startedMs}_${last.id}`,
        silent_agents: listed.silent,
      };
    },
  }),
  defineRoute(section, requests.detail, {
    method: 'GET',
    url: `${runsUrl}/:run`,
    summary: 'Returns a run with its steps, its input and its result',
    answer: asIs(RunDetailAnswer),
    errors: runErrors,
    query: ['waitMs', 'values'],
    names: { waitMs: 'wait_ms' },
    async handle({ flow, run: id, waitMs = 0, values }, api, request) {
      const flows = flowsOf(api, request);
      const run = await flows.detail(await flows.locate(flow, id), waitMs);
      const [input, result] = await Promise.all(
        [run.input, run.result].map((value) => valueText(flows, { agent: run.agent, run: id }, value, values)),
      );
      return withRaw(runDetailJson(run), 'input', `${input},"result":${result}`);
    },
  }),
  defineRoute(section, ofRun, {
    method: 'GET',
    url: `${runsUrl}/:run/chart`,
    summary: 'Returns the steps of a run and of those that it called, laid out on a time axis',
    description: 'The chart has the latest 300 operations of the run, and the latest 50 each of up to 32 called runs.',
    answer: asIs(RunChartAnswer),
    errors: runErrors,
    async handle({ flow, run: id }, api, request) {
      const flows = flowsOf(api, request);
      const run = await flows.detail(await flows.locate(flow, id));
      return runChartJson(await withCalledRuns(flows, run), Date.now());
    },
  }),
  defineRoute(section, requests.cancel, {
    method: 'POST',
    url: `${runsUrl}/:run/cancel`,
    summary: 'Cancels a run, and the runs that it called',
    description:
      'The functions get `Cancelled`, and may clean up. The answer waits up to 8 s for that, and otherwise has the ' +
      'status `cancelling`. A repeated request changes nothing.',
    answer: asIs(RunAnswer),
    errors: [...runErrors, 'runRefuses', 'auditMissing', 'outcomeUnknown'],
    body: ['kill'],
    caller: 'by',
    async handle({ flow, run, kill, by }, api, request) {
      const flows = flowsOf(api, request);
      return runJson((await flows.cancel(await flows.locate(flow, run), by, kill)).run);
    },
  }),
  defineRoute(section, requests.retry, {
    method: 'POST',
    url: `${runsUrl}/:run/retry`,
    summary: 'Lets a run that failed or was cancelled go on after its kept steps',
    answer: asIs(RunAnswer),
    errors: [...runErrors, 'runRefuses', 'auditMissing', 'outcomeUnknown'],
    body: ['endedAt'],
    caller: 'by',
    async handle({ flow, run: id, endedAt, by }, api, request) {
      const flows = flowsOf(api, request);
      const run = await flows.locate(flow, id);
      // The JSON of a time has whole milliseconds.
      const isOther = endedAt !== undefined && Date.parse(endedAt) !== Math.trunc(run.endedMs ?? 0);
      return runJson((await flows.retry(isOther ? { ...run, endedMs: 0 } : run, by)).run);
    },
  }),
  defineRoute(section, requests.delete, {
    method: 'DELETE',
    url: `${runsUrl}/:run`,
    summary: 'Deletes a finished run, and the runs that it called',
    description: 'Answers with the run as it was. Its id can then start a new run.',
    answer: asIs(RunAnswer),
    errors: [...runErrors, 'runRefuses', 'outcomeUnknown'],
    query: ['startedAt'],
    names: { startedAt: 'started_at' },
    caller: 'by',
    async handle({ flow, run: id, startedAt, by }, api, request) {
      const flows = flowsOf(api, request);
      const run = await flows.locate(flow, id);
      if (startedAt !== undefined && Date.parse(startedAt) !== Math.trunc(run.startedMs))
        throw flowErrors.runUnknown({ flow, run: id });
      return runJson((await flows.delete(run, by)).run);
    },
  }),
];

const eventsUrl = `${flowsBase}/:flow/runs/:run/events`;

/** The routes for the events that a run reports, and those that it waits for. */
const runEventRoutes: readonly Route[] = [
  defineRoute(section, requests.events, {
    method: 'GET',
    url: eventsUrl,
    summary: 'Streams the events of a run, with the text of its streams',
    description:
      'A stream of server-sent events: `id` is the position, from 1 without gaps; `event` is the `type` of `data`. It goes on ' +
      'while the agent of the run is recovered or moved. When the run has ended and all is sent, the event `over` ends it. ' +
      'The event `error`, with `status` and `error`, ends it when the run is deleted or the token is no longer valid. ' +
      'After any other end, resume at any node with the last `id`. A node has at most 1,024 followers of runs, and ' +
      'disconnects those that read nothing for a minute.',
    answerType: 'text/event-stream',
    eventData: RunEventAnswer,
    errors: [...runErrors, 'backlogFull'],
    query: ['after'],
    async handle({ flow, run: id, after: first = 0 }, api, request, reply) {
      const flows = flowsOf(api, request);
      const run = await flows.locate(flow, id);
      const isHead = request.method === 'HEAD';
      if (!isHead) api.runStreams.admit();
      const headers = rawHeaders(api, reply);
      reply.hijack();
      if (isHead) return void reply.raw.writeHead(200, { ...headers, ...streamHeaders }).end();
      // A browser that reconnects repeats the URL, and names its position in the header.
      const resumed = String(request.headers['last-event-id']);
      return api.runStreams.follow(reply.raw, headers, {
        // The id of a removed run may start a new one.
        key: `${run.agent} ${run.run} ${run.startedMs}`,
        after: /^\d{1,15}$/.test(resumed) ? Number(resumed) : first,
        events: (after, waitMs) => flows.events(run, after, waitMs),
        refusal: () => endOfToken(api, request),
      });
    },
  }),
  defineRoute(section, requests.signal, {
    method: 'POST',
    url: `${eventsUrl}/:name`,
    role: 'task',
    summary: 'Sends a run an event, for `run.event(name)`',
    description: 'An event that comes early is kept until the run asks for it.',
    answer: asIs(RunAnswer),
    errors: [...runErrors, 'runRefuses', 'backlogFull', 'outcomeUnknown'],
    keyNamesTask: true,
    keepsText: true,
    bodyBytesMax: valueBodyBytesMax,
    body: ['id', 'value'],
    async handle({ flow, run, name, id: given }, api, request) {
      const flows = flowsOf(api, request);
      const id = given ?? idempotencyKey(request);
      const value = valueIn(request, 'value');
      return runJson((await flows.signal(await flows.locate(flow, run), name, value, id)).run);
    },
  }),
];

const approvalsUrl = '/api/v1/approvals';

/** Only the agent of a run has its approvals. `silent`: the agents of the flow that did not answer. */
async function silentOfRun(flows: FlowService, passes: TypeFilter, run: string, silent: string[]): Promise<string[]> {
  if (silent.length === 0) return silent;
  const { items } = await flows.askAll({ kind: 'summary', run }, passes);
  return items.some((summary) => summary !== null && !silent.includes(summary.agent)) ? [] : silent;
}

/** The routes for the questions that runs ask people. */
const approvalRoutes: readonly Route[] = [
  defineRoute(section, requests.approvals, {
    method: 'GET',
    url: approvalsUrl,
    rights: ['approve'],
    summary: 'Lists the approvals that runs wait for, from the oldest',
    answer: asIs(ApprovalsAnswer),
    errors: listErrors,
    query: ['flow', 'run', 'limit', 'partial', 'values'],
    async handle({ flow: named, run, limit = limitDefault, partial, values }, api, request) {
      const flows = flowsOf(api, request);
      const { flow, passes } = await selectedBy(flows, named);
      const filter = { ...(flow && { flow }), ...(run && { run }) };
      const { items, hasMore, ...listed } = await flows.approvals(Number(limit), passes, filter);
      const silent = passes && run ? await silentOfRun(flows, passes, run, listed.silent) : listed.silent;
      refuseIncomplete(silent, partial);
      const texts: string[] = [];
      let length = 0;
      // The details of each approval may be as large as any value, so the answer ends when it has that size.
      for (const approval of items) {
        if (length > flowLimits.valueBytesMax) break;
        const run = { agent: readApprovalId(approval.id).agent, run: approval.run };
        const text = withRaw(approvalJson(approval), 'details', await valueText(flows, run, approval.details, values));
        texts.push(text);
        length += text.length;
      }
      const more = hasMore || texts.length < items.length;
      return withRaw({ more, silent_agents: silent }, 'approvals', `[${texts.join(',')}]`);
    },
  }),
  defineRoute(section, requests.answer, {
    method: 'POST',
    url: `${approvalsUrl}/:approval`,
    rights: ['approve'],
    summary: 'Approves or rejects what a run asks',
    description:
      "The run gets the answer with the token's name, and the audit trail and the events record it. Only the first answer " +
      'counts. The same request may be sent again until it is answered; an `Idempotency-Key` tells it from an equal ' +
      'answer of another person whose token has the same name.',
    takesKey: true,
    answer: asIs(RunAnswer),
    errors: [
      'approvalUnknown',
      'approvalAnswered',
      'auditMissing',
      'agentNotReady',
      'agentPaused',
      'deadlineExceeded',
      'outcomeUnknown',
    ],
    body: ['approved', 'comment'],
    caller: 'by',
    async handle({ approval, ...answer }, api, request) {
      const key = idempotencyKey(request);
      return runJson((await flowsOf(api, request).answer(approval, { ...answer, ...(key && { request: key }) })).run);
    },
  }),
];

/** Each sees flows only through `flowsOf`, and so serves tokens for one type as well. */
export const flowRoutes: readonly Route[] = [...runRoutes, ...runEventRoutes, ...approvalRoutes].map((route) => ({
  ...route,
  isForFlowScope: true,
}));

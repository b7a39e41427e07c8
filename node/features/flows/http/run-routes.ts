import type { FastifyRequest } from 'fastify';
import type { Static } from 'typebox';
import { withRaw } from '../../../http/json/views.ts';
import { idempotencyKey, nameOfCaller, type Route } from '../../../http/routes/route.ts';
import { errors } from '../../../kernel/model/errors.ts';
import { isTraceContext } from '../../../kernel/model/trace-context.ts';
import type { RunFilter } from '../model/requests.ts';
import { type RunStatus, runStatuses } from '../model/views.ts';
import { withCalledRuns } from '../service/called-runs.ts';
import { RunChartAnswer, runChartJson } from './run-chart-json.ts';
import { FlowsAnswer, flowsJson, RunAnswer, RunDetailAnswer, RunsAnswer, runDetailJson, runJson } from './run-json.ts';
import {
  CancelBody,
  FlowParams,
  flowIn,
  flowsBase,
  limitIn,
  listErrors,
  lookupErrors,
  RetryBody,
  RunParams,
  RunQuery,
  RunsQuery,
  refuseIncomplete,
  runErrors,
  runIn,
  StartBody,
  valueBodyBytesMax,
  valueIn,
  valueText,
} from './run-requests.ts';

const url = `${flowsBase}/:flow/runs`;

/** The span of the request or, where this node traces nothing, that of the client. */
export function traceparentOf({ trace, headers }: FastifyRequest): string | undefined {
  const traceparent = trace?.traceparent ?? String(headers['traceparent']);
  return isTraceContext({ traceparent }) ? traceparent : undefined;
}

function filterOf({ status, root, before }: RunsQuery): RunFilter {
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
    ...(root === 'true' && { isRoot: true }),
    ...(before !== undefined && { before: { startedMs: Number(startedMs), id } }),
  };
}

/** The routes that list flows, and start, read, cancel and retry their runs. */
export const runRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: flowsBase,
    summary: 'Lists the deployed flows',
    answer: FlowsAnswer,
    isForFlowScope: true,
    handle: async (api): Promise<FlowsAnswer> => ({ flows: (await api.flows.types()).flatMap(flowsJson) }),
  },
  {
    method: 'POST',
    url,
    role: 'task',
    summary: 'Starts a run of a flow',
    description:
      "Answers once the start is on a majority of the agent's holders. The same id with the same `input` answers with 200 " +
      'and the run that exists, so a request without an answer can be sent again to any node. The run continues the trace ' +
      'of the header `traceparent`.',
    status: 201,
    statusIfExists: 200,
    answer: RunAnswer,
    errors: [
      ...lookupErrors,
      'runExists',
      'journalFull',
      'agentNotReady',
      'agentPaused',
      'deadlineExceeded',
      'outcomeUnknown',
    ],
    isForFlowScope: true,
    keyNamesTask: true,
    keepsText: true,
    bodyBytesMax: valueBodyBytesMax,
    params: FlowParams,
    body: StartBody,
    async handle(api, request, reply) {
      const { flow } = request.params as Static<typeof FlowParams>;
      const { id = idempotencyKey(request) } = request.body as Static<typeof StartBody>;
      const traceparent = traceparentOf(request);
      const options = { by: nameOfCaller(request), ...(id && { id }), ...(traceparent && { traceparent }) };
      const { run, isNew } = await api.flows.start(flow, valueIn(request, 'input'), options);
      if (!isNew) reply.code(200);
      return runJson(run);
    },
  },
  {
    method: 'GET',
    url: '/api/v1/runs',
    summary: 'Lists runs, from the newest',
    description: 'An agent keeps a finished run for 7 days, or until newer ones need its room.',
    answer: RunsAnswer,
    errors: listErrors,
    isForFlowScope: true,
    querystring: RunsQuery,
    async handle(api, request): Promise<RunsAnswer> {
      const filter = filterOf(request.query as RunsQuery);
      const { flow, passes } = await flowIn(api, request);
      const listed = await api.flows.runs({ ...filter, ...(flow && { flow }) }, limitIn(request), passes);
      refuseIncomplete(request, listed.silent);
      const last = listed.hasMore ? listed.items.at(-1) : undefined;
      return {
        runs: listed.items.map(runJson),
        next: last === undefined ? null : `${last.startedMs}_${last.id}`,
        silent_agents: listed.silent,
      };
    },
  },
  {
    method: 'GET',
    url: `${url}/:run`,
    summary: 'Returns a run with its steps, its input and its result',
    answer: RunDetailAnswer,
    errors: runErrors,
    isForFlowScope: true,
    params: RunParams,
    querystring: RunQuery,
    async handle(api, request) {
      const waitMs = Number((request.query as RunQuery).wait_ms ?? 0);
      const run = await api.flows.detail(await runIn(api, request), waitMs);
      const [input, result] = await Promise.all([
        valueText(api, request, run.input),
        valueText(api, request, run.result),
      ]);
      return withRaw(runDetailJson(run), 'input', `${input},"result":${result}`);
    },
  },
  {
    method: 'GET',
    url: `${url}/:run/chart`,
    summary: 'Returns the steps of a run and of those that it called, laid out on a time axis',
    description: 'The chart has the latest 300 operations of the run, and the latest 50 each of up to 32 called runs.',
    answer: RunChartAnswer,
    errors: runErrors,
    isForFlowScope: true,
    params: RunParams,
    async handle(api, request) {
      const run = await api.flows.detail(await runIn(api, request));
      return runChartJson(await withCalledRuns(api.flows, run), Date.now());
    },
  },
  {
    method: 'POST',
    url: `${url}/:run/cancel`,
    summary: 'Cancels a run, and the runs that it called',
    description:
      'The functions get `Cancelled`, and may clean up. The answer waits up to 8 s for that, and otherwise has the ' +
      'status `cancelling`. A repeated request changes nothing.',
    answer: RunAnswer,
    errors: [...runErrors, 'runRefuses', 'auditMissing', 'outcomeUnknown'],
    isForFlowScope: true,
    params: RunParams,
    body: CancelBody,
    async handle(api, request) {
      const { kill } = request.body as Static<typeof CancelBody>;
      return runJson((await api.flows.cancel(await runIn(api, request), nameOfCaller(request), kill)).run);
    },
  },
  {
    method: 'POST',
    url: `${url}/:run/retry`,
    summary: 'Lets a run that failed or was cancelled go on after its kept steps',
    answer: RunAnswer,
    errors: [...runErrors, 'runRefuses', 'auditMissing', 'outcomeUnknown'],
    isForFlowScope: true,
    params: RunParams,
    body: RetryBody,
    async handle(api, request) {
      const { ended_at: endedAt } = request.body as Static<typeof RetryBody>;
      const run = await runIn(api, request);
      // The JSON of a time has whole milliseconds.
      const isOther = endedAt !== undefined && Date.parse(endedAt) !== Math.trunc(run.endedMs ?? 0);
      return runJson((await api.flows.retry(isOther ? { ...run, endedMs: 0 } : run, nameOfCaller(request))).run);
    },
  },
];

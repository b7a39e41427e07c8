import type { FastifyRequest } from 'fastify';
import type { Static } from 'typebox';
import { withRaw } from '../../http/json/views.ts';
import {
  type Api,
  endOfToken,
  idempotencyKey,
  nameOfCaller,
  perform,
  type Route,
  rawHeaders,
  thrown,
} from '../../http/routes/route.ts';
import { streamHeaders } from '../../http/streams/sse.ts';
import type { Outcome, Results } from '../../kernel/interface/operation.ts';
import { errors } from '../../kernel/model/errors.ts';
import { isTraceContext } from '../../kernel/model/trace-context.ts';
import { toBytes } from '../../lib/text.ts';
import { RunChartAnswer, runChartJson, withCalledRuns } from './http/run-chart.ts';
import {
  ApprovalsAnswer,
  approvalJson,
  FlowsAnswer,
  flowsJson,
  RunAnswer,
  RunDetailAnswer,
  RunEventAnswer,
  RunsAnswer,
  runDetailJson,
  runJson,
} from './http/run-json.ts';
import {
  AnswerBody,
  ApprovalParams,
  ApprovalsQuery,
  CancelBody,
  FlowParams,
  flowIn,
  flowsBase,
  limitIn,
  listErrors,
  lookupErrors,
  RetryBody,
  RunEventsQuery,
  RunParams,
  RunQuery,
  RunsQuery,
  refuseIncomplete,
  runErrors,
  runIn,
  SignalBody,
  SignalParams,
  StartBody,
  valueBodyBytesMax,
  valueIn,
  valueText,
} from './http/run-requests.ts';
import { flowLimits } from './model/limits.ts';
import type { RunFilter } from './model/requests.ts';
import { type RunStatus, runStatuses } from './model/views.ts';
import type { TypeFilter } from './service.ts';

const runsUrl = `${flowsBase}/:flow/runs`;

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
const runRoutes: readonly Route[] = [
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
    url: runsUrl,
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
    url: `${runsUrl}/:run`,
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
    url: `${runsUrl}/:run/chart`,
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
    url: `${runsUrl}/:run/cancel`,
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
    url: `${runsUrl}/:run/retry`,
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

const eventsUrl = `${flowsBase}/:flow/runs/:run/events`;

/** A browser that reconnects repeats the URL, and names its position in the header. */
function positionIn({ headers, query }: FastifyRequest): number {
  const resumed = String(headers['last-event-id']);
  return Number(/^\d{1,15}$/.test(resumed) ? resumed : ((query as Static<typeof RunEventsQuery>).after ?? 0));
}

/** The routes for the events that a run reports, and those that it waits for. */
const runEventRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: eventsUrl,
    summary: 'Streams the events of a run, with the text of its streams',
    description:
      'A stream of server-sent events: `id` is the position, from 1 without gaps; `event` is the `type` of `data`. It goes on ' +
      'while the agent of the run is recovered or moved. When the run has ended and all is sent, the event `over` ends it. ' +
      'The event `error`, with `status` and `error`, ends it when the run is forgotten or the token is no longer valid. ' +
      'After any other end, resume at any node with the last `id`. A node has at most 1,024 followers of runs, and ' +
      'disconnects those that read nothing for a minute.',
    answerType: 'text/event-stream',
    eventData: RunEventAnswer,
    errors: [...runErrors, 'backlogFull'],
    isForFlowScope: true,
    params: RunParams,
    querystring: RunEventsQuery,
    async handle(api, request, reply) {
      const run = await runIn(api, request);
      const isHead = request.method === 'HEAD';
      if (!isHead) api.runStreams.admit();
      const headers = rawHeaders(api, reply);
      reply.hijack();
      if (isHead) return void reply.raw.writeHead(200, { ...headers, ...streamHeaders }).end();
      return api.runStreams.follow(reply.raw, headers, {
        // The id of a forgotten run may start a new one.
        key: `${run.agent} ${run.run} ${run.startedMs}`,
        after: positionIn(request),
        events: (after, waitMs) => api.flows.events(run, after, waitMs),
        refusal: () => endOfToken(api, request),
      });
    },
  },
  {
    method: 'POST',
    url: `${eventsUrl}/:name`,
    role: 'task',
    summary: 'Sends a run an event, for `run.event(name)`',
    description: 'An event that comes early is kept until the run asks for it.',
    answer: RunAnswer,
    errors: [...runErrors, 'runRefuses', 'backlogFull', 'outcomeUnknown'],
    isForFlowScope: true,
    keyNamesTask: true,
    keepsText: true,
    bodyBytesMax: valueBodyBytesMax,
    params: SignalParams,
    body: SignalBody,
    async handle(api, request) {
      const { name } = request.params as Static<typeof SignalParams>;
      const { id = idempotencyKey(request) } = request.body as Static<typeof SignalBody>;
      const value = valueIn(request, 'value');
      return runJson((await api.flows.signal(await runIn(api, request), name, value, id)).run);
    },
  },
];

const approvalsUrl = '/api/v1/approvals';

/** Only the agent of a run has its approvals. `silent`: the agents of the flow that did not answer. */
async function silentOfRun({ flows }: Api, passes: TypeFilter, run: string, silent: string[]): Promise<string[]> {
  if (silent.length === 0) return silent;
  const { items } = await flows.askAll({ kind: 'summary', run }, passes);
  return items.some((summary) => summary !== null && !silent.includes(summary.agent)) ? [] : silent;
}

/** The routes for the questions that runs ask people. */
const approvalRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: approvalsUrl,
    rights: ['approve'],
    summary: 'Lists the approvals that runs wait for, from the oldest',
    answer: ApprovalsAnswer,
    errors: listErrors,
    isForFlowScope: true,
    querystring: ApprovalsQuery,
    async handle(api, request) {
      const { run } = request.query as ApprovalsQuery;
      const { flow, passes } = await flowIn(api, request);
      const filter = { ...(flow && { flow }), ...(run && { run }) };
      const { items, hasMore, ...listed } = await api.flows.approvals(limitIn(request), passes, filter);
      const silent = passes && run ? await silentOfRun(api, passes, run, listed.silent) : listed.silent;
      refuseIncomplete(request, silent);
      const texts: string[] = [];
      let length = 0;
      // The details of each approval may be as large as any value, so the answer ends when it has that size.
      for (const approval of items) {
        if (length > flowLimits.valueBytesMax) break;
        const text = withRaw(approvalJson(approval), 'details', await valueText(api, request, approval.details));
        texts.push(text);
        length += text.length;
      }
      const more = hasMore || texts.length < items.length;
      return withRaw({ more, silent_agents: silent }, 'approvals', `[${texts.join(',')}]`);
    },
  },
  {
    method: 'POST',
    url: `${approvalsUrl}/:approval`,
    rights: ['approve'],
    summary: 'Approves or rejects what a run asks',
    description:
      "The run gets the answer with the token's name, and the audit trail and the events record it. Only the first answer " +
      'counts. The same request may be sent again until it is answered; an `Idempotency-Key` tells it from an equal ' +
      'answer of another person whose token has the same name.',
    takesKey: true,
    answer: RunAnswer,
    errors: [
      'approvalUnknown',
      'approvalAnswered',
      'auditMissing',
      'agentNotReady',
      'agentPaused',
      'deadlineExceeded',
      'outcomeUnknown',
    ],
    isForFlowScope: true,
    params: ApprovalParams,
    body: AnswerBody,
    async handle(api, request) {
      const { approval } = request.params as Static<typeof ApprovalParams>;
      const key = idempotencyKey(request);
      const answer = {
        ...(request.body as Static<typeof AnswerBody>),
        by: nameOfCaller(request),
        ...(key && { request: key }),
      };
      return runJson((await api.flows.answer(approval, answer)).run);
    },
  },
];

/** A journal is empty or begins with the number of a run, so most states need no second look. */
const mayBeJournal = (outcome: Outcome<'state'>): boolean =>
  outcome.ok ? (outcome.result.state[0] ?? 0) <= 0x39 : outcome.error.code === 'stateTooLargeToTell';

/** The state of an agent. A journal is no JSON and may be too large for an answer, so counts stand in its place. */
export async function readState(api: Api, agent: string, ttlMs: number): Promise<Results['state']> {
  const ask = () => api.ask({ type: 'state', agent, ttlMs }) as Promise<Outcome<'state'>>;
  const outcome = await api.stateReads.read(agent, ask);
  const types = mayBeJournal(outcome) ? await api.flows.types() : [];
  if (!types.some(({ agents, copies = [] }) => [...agents, ...copies].some(({ id }) => id === agent))) {
    if (outcome.ok) return outcome.result;
    throw thrown(outcome.error);
  }
  const step = outcome.ok ? outcome.result : (await perform(api, { type: 'history', agent, ttlMs })).steps[0];
  const { approvals, ...runs } = await api.flows.query(agent, { kind: 'counts' }, ttlMs);
  const state = toBytes(JSON.stringify({ runtime: 'flows', runs, open_approvals: approvals }));
  return { agent, epoch: step?.epoch ?? 0, sequence: step?.sequence ?? 0, state };
}

export const flowRoutes: readonly Route[] = [...runRoutes, ...runEventRoutes, ...approvalRoutes];

import type { FastifyRequest } from 'fastify';
import type { Static } from 'typebox';
import { endOfToken, idempotencyKey, type Route, rawHeaders } from '../../../http/routes/route.ts';
import { streamHeaders } from '../../../http/streams/sse.ts';
import { RunAnswer, RunEventAnswer, runJson } from './run-json.ts';
import {
  flowsBase,
  RunEventsQuery,
  RunParams,
  runErrors,
  runIn,
  SignalBody,
  SignalParams,
  valueBodyBytesMax,
  valueIn,
} from './run-requests.ts';

const url = `${flowsBase}/:flow/runs/:run/events`;

/** A browser that reconnects repeats the URL, and names its position in the header. */
function positionIn({ headers, query }: FastifyRequest): number {
  const resumed = String(headers['last-event-id']);
  return Number(/^\d{1,15}$/.test(resumed) ? resumed : ((query as Static<typeof RunEventsQuery>).after ?? 0));
}

/** The routes for the events that a run reports, and those that it waits for. */
export const runEventRoutes: readonly Route[] = [
  {
    method: 'GET',
    url,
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
    url: `${url}/:name`,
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

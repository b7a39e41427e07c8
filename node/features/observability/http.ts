import type { FastifyInstance } from 'fastify';
import { Type } from 'typebox';
import { EventAnswer } from '../../http/json/answers.ts';
import { reportJson } from '../../http/json/report-json.ts';
import type { JsonOf } from '../../http/json/route-types.ts';
import { limitPattern } from '../../http/json/schemas.ts';
import { defineRoute } from '../../http/routes/operation-routes.ts';
import { base, endOfToken, perform, type Route, rawHeaders, read, type ServerBasis } from '../../http/routes/route.ts';
import type { TokenIds } from '../../http/streams/event-tickets.ts';
import { streamHeaders } from '../../http/streams/sse.ts';
import { eventLevels } from '../../kernel/model/event-codes.ts';
import { flag, list, number, optional, text, whole } from '../../kernel/schema.ts';
import type { TraceContext } from '../../kernel/wire/message.ts';
import { modules } from '../../modules.ts';
import { hubMetrics } from '../hub/http/statistics.ts';
import { withArchived } from './http/audit-pages.ts';
import { EventStream, type EventStreamLimits, eventStreamLimits, type ReportSource } from './http/event-stream.ts';
import { clusterMetrics, eventMetric, expositionOf, expositionType } from './http/metrics.ts';
import { observability } from './module.ts';

declare module '../../http/routes/route.ts' {
  interface HostServices {
    reports: ReportSource;
    /** Undefined while tracing is off. */
    startSpan?: StartRequestSpan | undefined;
    eventStream?: Partial<EventStreamLimits>;
  }
  interface Api {
    events: EventStream;
  }
}

export function eventServices({ reports, startSpan, eventStream }: ServerBasis, server: FastifyInstance) {
  const events = new EventStream(reports, { ...eventStreamLimits, ...eventStream });
  server.addHook('preClose', async () => events.close());
  if (startSpan !== undefined) traceRequests(server, startSpan);
  return { events };
}

/** The route that Prometheus scrapes. */
export const metricsRoute: Route = {
  method: 'GET',
  url: '/metrics',
  rights: ['metrics'],
  summary: "Returns the node's metrics for Prometheus",
  answerType: 'text/plain',
  async handle(api, _request, reply) {
    const eventCounts = eventMetric(Object.fromEntries(api.host.reports.counts()));
    const counts = await perform(api, { type: 'counts' });
    reply.type(expositionType);
    return expositionOf([
      ...clusterMetrics(counts, api.ready().ready),
      eventCounts,
      ...api.metrics(),
      ...(await hubMetrics(api)),
    ]);
  },
};

const eventsQuery = {
  since: optional(whole('only events after this log index; `Last-Event-ID` takes precedence')),
  level: optional(Type.Enum([...eventLevels], { description: 'leaves out less urgent events' })),
  follow: optional(flag('`false`: the stored events as a JSON list, and no stream')),
  named: optional(flag('`false`: no field `event` in the stream')),
};

const events = defineRoute(observability, eventsQuery, {
  method: 'GET',
  url: `${base}/events`,
  summary: 'Streams events, or lists the stored ones',
  description:
    'A stream of server-sent events: `id` is the log index, `event` the kind, and `data` the event. It begins with the last ' +
    '10,000 events of this node and the last 1,000 of the kind `kvChanged`; after a restart with what the log still holds, ' +
    'and before that the changes of members and voters. With the header `Last-Event-ID`, which browsers send, it resumes at ' +
    'any node without gap or repetition of the events that have an `id`. One without an `id` may then come again, also as ' +
    'the copy that the log has of it. A comment every second shows that the node still ' +
    'runs, and `X-Accel-Buffering` keeps nginx from buffering. A node has at most 64 followers, and disconnects those ' +
    'that do not read. The stream ends when its token expires or is revoked, or its key is retired.',
  query: ['since', 'level', 'follow', 'named'],
  streams: true,
  errors: ['backlogFull'],
  takesTicket: true,
  handle({ since: asked = 0, level = 'info', follow = true, named = true }, api, request, reply) {
    const resumed = request.headers['last-event-id'];
    const since = typeof resumed === 'string' && /^\d{1,15}$/.test(resumed) ? Number(resumed) : asked;
    if (!follow)
      return api.host.reports
        .since(since)
        .filter(({ kind }) => modules.isAtLeast(kind, level))
        .map(reportJson);
    const isHead = request.method === 'HEAD';
    if (!isHead) api.events.admit();
    const headers = rawHeaders(api, reply);
    reply.hijack();
    if (isHead) return void reply.raw.writeHead(200, { ...headers, ...streamHeaders }).end();
    const isWithdrawn = (): boolean => endOfToken(api, request) !== undefined;
    return api.events.follow(reply.raw, headers, { since, level, isNamed: named, isWithdrawn });
  },
});

export const eventRoutes: readonly Route[] = [
  // `reportJson` has spelled the answer already, so its schema is only published.
  { ...events, answer: list(EventAnswer) },
  {
    method: 'POST',
    url: `${base}/events/ticket`,
    tag: observability.title,
    role: 'read',
    summary: 'Issues a ticket, with which a browser can read the events without a token',
    description:
      'The ticket works at any node as `?ticket=` of the events, and for nothing else. It expires soon, because proxies ' +
      'write URLs to their logs. An open stream continues until the token that asked for the ticket is no longer valid.',
    answer: Type.Object({ ticket: text(), ttl_ms: number() }),
    handle: (api, { tokenIds }) => api.tickets.issue(tokenIds as TokenIds),
  },
];

const limitDefault = 100;
const word = (description: string) => optional(Type.String({ minLength: 1, maxLength: 128, description }));

const auditQuery = {
  token: word('only changes by the token with this name or id'),
  address: word('only changes from this IP address'),
  requestId: word('only the changes of this request'),
  kind: word('only changes of this kind, such as `agentDeleted`'),
  text: word('only changes whose text contains this, such as the name of an agent'),
  sinceMs: optional(whole('only changes from this time on')),
  before: optional(whole('only changes below this log index: the `next` of the previous answer')),
  limit: optional(
    Type.String({
      pattern: limitPattern,
      description: `entries in the answer, 1 to 1000; ${limitDefault} when omitted`,
    }),
  ),
  consistency: observability.operations.audit.fields.consistency,
};

const AuditAnswer = Type.Object({
  entries: list(
    Type.Object({
      index: number('log index of the change'),
      atMs: number("by the leader's clock"),
      kind: text("the code of the change's event, or `leaderRequested`"),
      text: text(),
      requester: optional(
        Type.Object(
          {
            name: text('name of the token'),
            tokenId: optional(text('id of a token that is listed')),
            address: text('IP address of the connection'),
            node: text('name of the node at which the request arrived'),
            requestId: text('the header `X-Request-Id` of the request, or of its answer'),
          },
          { description: '`null`: a node asked by itself, or a node of the first release handled the request' },
        ),
      ),
    }),
    'newest first',
  ),
  next: optional(number('more entries may match: ask again with this as `before`')),
  gapThrough: optional(
    number(
      'changes up to this log index may be missing: the archive does not answer, or the first release made the snapshot',
    ),
  ),
});
export type AuditAnswer = JsonOf<typeof AuditAnswer>;

export const auditRoute = defineRoute(observability, auditQuery, {
  method: 'GET',
  url: `${base}/audit`,
  role: 'admin',
  summary: 'Lists the changes of the cluster, with who asked for each',
  description:
    'The trail keeps changes for `CONCLAVE_AUDIT_KEEP_DAYS`. It has no tasks, no refused requests, and no values or secrets. ' +
    'A long search answers with fewer entries than `limit`, and with `next`.',
  query: ['token', 'address', 'requestId', 'kind', 'text', 'sinceMs', 'before', 'limit', 'consistency'],
  names: { requestId: 'request_id', sinceMs: 'since_ms' },
  answer: AuditAnswer,
  passesOn: { audit: [] },
  async handle({ limit = limitDefault, consistency, ...filter }, api, _request, reply) {
    const recent = await read(api, { type: 'audit', filter, limit: Number(limit), consistency }, reply);
    const page = await withArchived(api.ask, recent, filter, Number(limit));
    const entries = page.entries.map(({ requester: by, ...entry }) => ({
      ...entry,
      requester: by && { ...by, tokenId: by.tokenId || undefined },
    }));
    return { entries, next: page.next, gapThrough: page.gapThrough || undefined };
  },
});

/** Starts the span of a request. `end` gets the status, or undefined if the connection closed before the response. */
export type StartRequestSpan = (
  request: { method: string; route: string; path: string },
  headers: Readonly<Record<string, unknown>>,
) => { trace: TraceContext; end(status: number | undefined): void };

declare module 'fastify' {
  interface FastifyRequest {
    /** Context of the request's span, if the request is traced. */
    trace?: TraceContext;
  }
}

/**
 * Gives each request under `/api/`, or of A2A or MCP, a span, and its response the header `traceparent`. The hook runs
 * after the check of the token, so that strangers cannot fill the collector. Probes and scrapes get no spans.
 */
function traceRequests(server: FastifyInstance, startSpan: StartRequestSpan): void {
  server.addHook('preParsing', (request, reply, payload, done) => {
    const { method, url, headers, routeOptions } = request;
    const { url: route = '' } = routeOptions;
    if (route.startsWith('/api/') || (method === 'POST' && /^\/(a2a|mcp)/.test(route))) {
      const span = startSpan({ method, route, path: url.split('?', 1)[0] ?? '' }, headers);
      request.trace = span.trace;
      reply.header('traceparent', span.trace.traceparent);
      // No hook of Fastify runs at the end of a stream that a handler writes itself, nor for a closed connection.
      const { raw } = reply;
      raw.once('close', () => span.end(raw.headersSent ? raw.statusCode : undefined));
    }
    done(null, payload);
  });
}

import { Type } from 'typebox';
import { EventAnswer } from '../../http/json/answers.ts';
import { list, number, text } from '../../http/json/fields.ts';
import { reportJson } from '../../http/json/report-json.ts';
import { EventsQuery } from '../../http/json/schemas.ts';
import { base, endOfToken, type Route, rawHeaders } from '../../http/routes/route.ts';
import type { TokenIds } from '../../http/streams/event-tickets.ts';
import { streamHeaders } from '../../http/streams/sse.ts';
import { modules } from '../../modules.ts';

/** The routes for events. */
export const eventRoutes: readonly Route[] = [
  {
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
    answer: list(EventAnswer),
    streams: true,
    errors: ['backlogFull'],
    takesTicket: true,
    querystring: EventsQuery,
    handle(api, request, reply) {
      const query = request.query as EventsQuery;
      const resumed = request.headers['last-event-id'];
      const since = typeof resumed === 'string' && /^\d{1,15}$/.test(resumed) ? resumed : (query.since ?? '0');
      const { level = 'info' } = query;
      if (query.follow === 'false') {
        const wanted = api.reports.since(Number(since)).filter(({ kind }) => modules.isAtLeast(kind, level));
        return wanted.map(reportJson);
      }
      const isHead = request.method === 'HEAD';
      if (!isHead) api.events.admit();
      const headers = rawHeaders(api, reply);
      reply.hijack();
      if (isHead) return void reply.raw.writeHead(200, { ...headers, ...streamHeaders }).end();
      api.events.follow(reply.raw, headers, {
        since: Number(since),
        level,
        isNamed: query.named !== 'false',
        isWithdrawn: () => endOfToken(api, request) !== undefined,
      });
      return undefined;
    },
  },
  {
    method: 'POST',
    url: `${base}/events/ticket`,
    role: 'read',
    summary: 'Issues a ticket, with which a browser can read the events without a token',
    description:
      'The ticket works at any node as `?ticket=` of the events, and for nothing else. It expires soon, because proxies ' +
      'write URLs to their logs. An open stream continues until the token that asked for the ticket is no longer valid.',
    answer: Type.Object({ ticket: text(), ttl_ms: number() }),
    handle: (api, { tokenIds }) => api.tickets.issue(tokenIds as TokenIds),
  },
];

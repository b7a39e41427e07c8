import type { FastifyInstance } from 'fastify';
import type { TraceContext } from '../kernel/wire/message.ts';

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
export function traceRequests(server: FastifyInstance, startSpan: StartRequestSpan): void {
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

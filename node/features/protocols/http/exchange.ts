import type { IncomingHttpHeaders, ServerResponse } from 'node:http';
import type { FastifyInstance } from 'fastify';
import type { Problem } from '../../../http/json/problem.ts';
import type { AccessRules, Caller } from '../../../http/routes/access.ts';
import type { FoundFlow } from '../../flows/model/directory.ts';
import type { FlowService } from '../../flows/service.ts';

/**
 * One request with a valid token, which a bundle answers itself. A bundle has its own copy of each class, so it makes
 * and reads the node's errors only through these functions.
 */
export interface Exchange {
  caller: Caller;
  headers: IncomingHttpHeaders;
  body: string;
  /** The span of the request or, where this node traces nothing, that of the client. */
  traceparent: string | undefined;
  response: ServerResponse;
  /** Those of every response. */
  responseHeaders: Record<string, string>;
  problemOf(error: unknown): Problem;
}

export interface A2aExchange extends Exchange {
  /** As the token may see them. */
  flows: FlowService;
  /** The flow in the path, if it names one. */
  named: string | undefined;
  /** The flow of this name, or the only one with a card. Rejects unless it has a card. */
  find(name: string | undefined): Promise<FoundFlow>;
  /** The name of the token, as runs record it. */
  by: string;
  /** Keeps the token's message ids apart from those of other tokens. */
  keySpace: string;
  /** Throws unless the token's role allows the route of the HTTP API that does the same. */
  check(action: 'start' | 'answer' | 'cancel'): void;
  /** Why the token is no longer valid; undefined while it is. */
  endOfToken(): Error | undefined;
  /** What `/health/ready` answers. */
  ready(): { ready: boolean; reason: string };
  /** The error for a client beyond the limit of those that wait. */
  tooMany(max: number): Error;
  /** Wraps a read that follows a change: its own error would say that nothing was changed. */
  afterChange<T>(read: Promise<T>): Promise<T>;
}

/** What a tool takes from its route. */
export interface ToolRoute extends AccessRules {
  url: string;
  summary: string;
  description?: string;
  params?: object;
  querystring?: object;
  body?: object;
}

export interface McpExchange extends Exchange {
  routes: readonly ToolRoute[];
  /** Sends a request through the whole server, without a socket. */
  inject: FastifyInstance['inject'];
  /** The client's address, for the audit trail. */
  address: string;
}

export interface Protocols {
  /** Each imports a bundle. */
  a2a(): Promise<{ serveA2a(exchange: A2aExchange): Promise<void> }>;
  mcp(): Promise<{ serveMcp(exchange: McpExchange): Promise<void> }>;
}

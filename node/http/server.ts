import type { Server } from 'node:http';
import buildAjv from '@fastify/ajv-compiler';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import Fastify from 'fastify';
import { errors } from '../kernel/model/errors.ts';
import { apiFor } from './attribution.ts';
import { BearerCheck } from './bearer.ts';
import { answerClientError } from './client-error.ts';
import { commonHeaders, corsHeaders, jsonType, preflightHeaders, type Responder } from './common-headers.ts';
import { guard } from './guard.ts';
import { type Credentials, createHttpServer, receiveTimeoutMs } from './http-server.ts';
import { contentHash } from './json/content-hash.ts';
import { mayBeLeftOut, nestingRefusal, readJsonBodies } from './json/json-body.ts';
import { bodyBytesMax, type Problem, paramLengthMax, problemDetails, problemOf } from './json/problem.ts';
import { toSafeJson } from './json/views.ts';
import { servePage } from './page-files.ts';
import { allRoutes, featureServices } from './routes/all-routes.ts';
import type { Api, HostServices, Route } from './routes/route.ts';
import { Settling } from './routes/settling.ts';
import { SharedReads } from './routes/shared-reads.ts';
import { EventTickets } from './streams/event-tickets.ts';
import { type TaskStreamLimits, TaskStreams, taskStreamLimits } from './streams/task-stream.ts';

type BuildValidator = ReturnType<typeof buildAjv>;
type Validate = ((value: unknown) => unknown) & { errors?: unknown };

/** By schema. The servers of one process, of which tests have many, have the same routes and options. */
const validators = new WeakMap<object, Validate>();

/**
 * Builds Fastify's usual validation, which compiles the schema of a route with its first request. All of them together
 * take a sixth of the processor time until a node is ready, and most nodes get requests for a few routes only.
 */
const buildLazyValidator: BuildValidator = (...init) => {
  let compile: ReturnType<BuildValidator> | undefined;
  return (route) => {
    const check: Validate = (value) => {
      const validate = validators.getOrInsertComputed((route as { schema: object }).schema, () => {
        compile ??= buildAjv()(...init);
        return compile(route) as Validate;
      });
      const result = validate(value);
      check.errors = validate.errors;
      return result;
    };
    return check as ReturnType<ReturnType<BuildValidator>>;
  };
};

export interface ServerInit
  extends Responder,
    HostServices,
    Pick<Api, 'ask' | 'nodeName' | 'keys' | 'ready' | 'metrics'> {
  /** Whether the token with this id is revoked, as far as this node has applied the log. */
  isRevoked(id: string): boolean;
  /** Built-in agent types: name → source of the module. */
  builtinTypes: ReadonlyMap<string, string>;
  /** Writes a message for operators. It must contain neither tokens nor bodies. */
  log(text: string, details: Record<string, unknown>): void;
  /** Origins whose pages may use the API from a browser. */
  corsOrigins?: readonly string[];
  /** Directory of the built page, with a slash at its end. Without one, the server has no page. */
  pageDirectory?: URL;
  /** Whether the node was asked to stop. */
  isStopping?: () => boolean;
  /** Undefined for plain HTTP. */
  credentials?: Credentials | undefined;
  /** Loads the bundle with a feature's routes that bypass `allRoutes`, if one is switched on. */
  loadExtension?: (() => Promise<{ extension: Extension }>) | undefined;
  taskStreams?: Partial<TaskStreamLimits>;
}

/** Adds routes that are not part of the node's main bundle. It runs in a scope of its own, before all other routes. */
export type Extension = (server: FastifyInstance, services: ExtensionServices) => Promise<void>;

export interface ExtensionServices {
  log(text: string, details: Record<string, unknown>): void;
  /** The services for one request. */
  apiFor(request: FastifyRequest, reply: FastifyReply): Api;
  /** The response to an error. The extension's bundle lacks the modules, which know the status of theirs. */
  problemOf(error: unknown): Problem;
  /** Whether the server has such a route without the extension. */
  isNative(method: string, path: string): boolean;
}

/**
 * Creates the routes of one node. `httpServer`: a server whose owner passes its requests to `routing`. Without it, `listen` opens a
 * socket; `inject` works without one. Throws if the public key is invalid.
 */
export async function createServer(init: ServerInit, httpServer?: Server): Promise<FastifyInstance> {
  const bearer = new BearerCheck(() => init.keys.tokenKeysPem());
  const headers = (): Record<string, string> => commonHeaders(init);
  const server = Fastify({
    serverFactory: (handler) => httpServer ?? createHttpServer(init.credentials).on('request', handler),
    logger: false,
    bodyLimit: bodyBytesMax,
    forceCloseConnections: true,
    exposeHeadRoutes: true,
    clientErrorHandler: (error, socket) => answerClientError(error, socket, headers(), receiveTimeoutMs),
    routerOptions: { maxParamLength: paramLengthMax },
    rewriteUrl: ({ url = '' }) => withoutLastSlash(url),
    // A value of the wrong type is refused and not converted.
    ajv: { customOptions: { coerceTypes: false, removeAdditional: false, useDefaults: true } },
    schemaController: { compilersFactory: { buildValidator: buildLazyValidator } },
    frameworkErrors: (error, _request, reply) => {
      // No hook runs for a request that the router cannot parse.
      send(reply.headers(headers()) as unknown as FastifyReply, problemOf(error));
    },
  });
  server.decorateRequest('contentHash', 0);
  server.decorateRequest('caller', null);
  server.decorateRequest('tokenIds', undefined);
  server.removeContentTypeParser('text/plain');
  readJsonBodies(server);
  server.setReplySerializer(toSafeJson);
  server.addHook('onSend', (_request, reply, _payload, done) => {
    reply.headers(headers());
    // Behind a load balancer, the client's next connection leads to a node that stays.
    if (init.isStopping?.()) reply.header('connection', 'close');
    done();
  });
  const api = servicesOf(init, server, bearer);
  server.addHook('preClose', async () => api.taskStreams.close());
  answerUnrouted(server, new Set(init.corsOrigins));
  server.setErrorHandler((error, request, reply) => {
    const problem = problemOf(error, request.routeOptions.bodyLimit);
    if (problem.status >= 500 && problem.status !== 503) {
      const { code, message } = problem.body.error;
      init.log('a request failed', { method: request.method, path: pathOf(request.url), code, message });
    }
    send(reply, problem);
  });
  if (init.loadExtension !== undefined) await extend(server, await init.loadExtension(), api, init.log);
  const rawRoutes = allRoutes.filter((route) => route.takesBytes || route.ignoresBody);
  for (const route of allRoutes) if (!rawRoutes.includes(route)) register(server, route, api, bearer);
  if (init.pageDirectory !== undefined) servePage(server, init.pageDirectory);
  await server.register(async (raw) => {
    // Values, checkpoints and proxied bodies are raw bytes, whatever their content type is.
    raw.removeAllContentTypeParsers();
    const jsonUrls = new Set(rawRoutes.filter(({ bodyType }) => bodyType === 'application/json').map(({ url }) => url));
    raw.addContentTypeParser('*', { parseAs: 'buffer' }, ({ routeOptions }, body, done) =>
      done(jsonUrls.has(routeOptions.url ?? '') ? nestingRefusal(body.toString()) : null, body),
    );
    for (const route of rawRoutes) register(raw, route, api, bearer);
  });
  return server;
}

function servicesOf(init: ServerInit, server: FastifyInstance, bearer: BearerCheck): Api {
  const { ask, nodeName, isRevoked, ready, metrics, builtinTypes, keys } = init;
  return {
    ...featureServices(init, server),
    host: init,
    stateReads: new SharedReads(),
    ask,
    nodeName,
    settling: new Settling(init.self, ask),
    whyWithdrawn({ id, keyId }) {
      if (id !== undefined && isRevoked(id)) return errors.tokenInvalid({ reason: 'it was revoked' });
      const isRetired = keyId !== undefined && bearer.isRetired(keyId);
      return isRetired ? errors.tokenInvalid({ reason: 'its key was retired, or is unknown to this node' }) : undefined;
    },
    ready,
    metrics,
    builtinTypes,
    taskStreams: new TaskStreams({ ...taskStreamLimits, ...init.taskStreams }),
    tickets: new EventTickets(() => keys.ticketKeys()),
    keys,
    routes: allRoutes,
    headers: () => commonHeaders(init),
  };
}

async function extend(
  server: FastifyInstance,
  { extension }: { extension: Extension },
  api: Api,
  log: ServerInit['log'],
): Promise<void> {
  const methods = new AllowedMethods(allRoutes);
  await server.register((scope) =>
    extension(scope, {
      apiFor: (request, reply) => apiFor(api, request, reply),
      problemOf,
      isNative: (method, path) => methods.at(path).includes(method),
      log,
    }),
  );
}

/** Knows the methods of each path, for the header `Allow` (RFC 9110, section 10.2.1). */
class AllowedMethods {
  readonly #paths: { pattern: RegExp; method: string }[];

  constructor(routes: readonly Pick<Route, 'method' | 'url'>[]) {
    this.#paths = routes.map(({ method, url }) => ({
      method,
      pattern: new RegExp(`^${url.replaceAll(/:\w+/g, '[^/]+').replace('*', '.+')}/?$`),
    }));
  }

  /** The methods of a path; none if there is no such path. */
  at(path: string): string[] {
    const methods = new Set(this.#paths.filter(({ pattern }) => pattern.test(path)).map(({ method }) => method));
    if (methods.size === 0) return [];
    return [...methods, ...(methods.has('GET') ? ['HEAD'] : []), 'OPTIONS'];
  }
}

/** Answers requests that match no route, and adds the CORS headers. */
function answerUnrouted(server: FastifyInstance, origins: ReadonlySet<string>): void {
  const methods = new AllowedMethods(allRoutes);
  // A hook responds before the request body is read; a handler would get the whole body.
  server.addHook('onRequest', ({ is404, method, url, headers: { origin } }, reply, done) => {
    const cors = corsHeaders(origins, origin);
    reply.headers(cors);
    if (!is404) return done();
    const path = pathOf(url);
    const allowed = methods.at(path);
    if (allowed.length === 0) return done(errors.routeUnknown({ method, path }));
    if (method !== 'OPTIONS') return done(errors.methodNotAllowed({ method, path, allowed }));
    const isAllowed = cors['access-control-allow-origin'] !== undefined;
    reply.headers({ allow: allowed.join(', '), ...(isAllowed && preflightHeaders(allowed)) });
    reply.code(204).send();
  });
}

declare module 'fastify' {
  interface FastifyRequest {
    /** Hash of method, path and body, if the route `takesKey` and the request has one. */
    contentHash: number;
  }
}

/** Hashes the content before defaults are filled in, because another version may have other defaults. */
function noteContent(request: FastifyRequest): void {
  if (request.headers['idempotency-key'] === undefined) return;
  request.contentHash = contentHash(JSON.stringify([request.method, pathOf(request.url), request.body]));
}

function register(server: FastifyInstance, route: Route, api: Api, bearer: BearerCheck): void {
  const { method, url, open, takesKey, params, body, querystring } = route;
  const isOptional = body !== undefined && mayBeLeftOut(body);
  server.route({
    method,
    url,
    bodyLimit: route.bodyBytesMax ?? bodyBytesMax,
    schema: { ...(params && { params }), ...(body && { body }), ...(querystring && { querystring }) },
    ...(route.keepsText && { config: { keepsText: true } }),
    // The token is checked before the body is read, so that unauthorised clients cannot fill the node's memory.
    ...(!open && { onRequest: guard(route, api, bearer) }),
    ...((takesKey || isOptional) && {
      preValidation: (request, _reply, done) => {
        if (takesKey) noteContent(request);
        if (isOptional) request.body ??= {};
        done();
      },
    }),
    handler: async (request, reply) => {
      reply.code(route.status ?? 200);
      const answer = await route.handle(apiFor(api, request, reply, route), request, reply);
      if (reply.sent) return reply;
      if (!reply.hasHeader('content-type')) reply.type(jsonType);
      return reply.send(answer);
    },
  });
}

function send(reply: FastifyReply, problem: Problem): void {
  const { status, headers, body } = problem;
  const isDetails = reply.request?.headers.accept?.toLowerCase().includes('application/problem+json') === true;
  reply.code(status).headers(headers);
  if (isDetails) void reply.type('application/problem+json').send(problemDetails(problem));
  else void reply.type(jsonType).send(body);
}

/** The beginnings of the paths that end with a key or another path. */
const openEnded = new Set(allRoutes.flatMap(({ url }) => (url.endsWith('*') ? url.split(/[:*]/, 1) : [])));

/** Removes a trailing slash, which many clients add. Keys and proxied paths keep theirs: `a/` must not mean `a`. */
function withoutLastSlash(url: string): string {
  const path = pathOf(url);
  const isOver = path.endsWith('/') && path !== '/' && !openEnded.values().some((start) => path.startsWith(start));
  return isOver ? path.slice(0, -1) + url.slice(path.length) : url;
}

/** Returns the path without the query, which may contain secrets. */
function pathOf(url: string): string {
  return url.split('?', 1)[0] ?? '';
}

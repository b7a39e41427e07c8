import { isUtf8 } from 'node:buffer';
import type { IncomingMessage } from 'node:http';
import type { FastifyInstance, FastifyRequest } from 'fastify';
import project from '../../../package.json' with { type: 'json' };
import { type Caller, isAllowed, roleOf } from '../../http/routes/access.ts';
import { type Api, base } from '../../http/routes/route.ts';
import type { Extension, ExtensionServices } from '../../http/server.ts';
import { agentRoutes } from './http/agents.ts';
import { communicationRoutes, statusRoutes } from './http/cluster.ts';
import { containerRoutes, discoveryRoutes } from './http/containers.ts';
import { checkToken, kindOf, loginRoutes, MinuteLimit, tokenIn } from './http/login.ts';
import { type EarlierRoute, Refusal, timeText } from './http/request.ts';

/** The constraint of the earlier system's routes. A request matches either these routes or the others, never both. */
const constraints = { dialect: 'earlier' };

/**
 * Makes the router give a request to the earlier system's routes only if
 *
 * - its path is one of theirs that needs no token,
 * - it has the token of a login and a path below `/api/v1/cluster`, or
 * - its path exists only there and it has no token of `conclave token`, so that it gets their 401 or 403.
 *
 * It has to be called before any route is added.
 */
function dispatch(
  server: FastifyInstance,
  routes: readonly EarlierRoute[],
  isNative: (method: string, path: string) => boolean,
): void {
  const patterns = routes.map((route) => ({ route, pattern: new RegExp(`^${route.url.replace(':id', '[^/]+')}$`) }));
  const isEarlier = ({ method = '', url = '', headers }: IncomingMessage): boolean => {
    const [path = ''] = url.split('?', 1);
    const { route } = patterns.find((one) => one.route.method === method && one.pattern.test(path)) ?? {};
    if (route?.open) return true;
    const kind = kindOf(tokenIn(headers.authorization));
    if (kind === 'login') return path.startsWith(`${base}/`);
    return kind === 'other' && route !== undefined && !isNative(method, path);
  };
  server.addConstraintStrategy({
    name: 'dialect',
    mustMatchWhenDerived: true,
    storage() {
      const handlers = new Map();
      return { get: (value) => handlers.get(value) ?? null, set: (value, found) => void handlers.set(value, found) };
    },
    deriveConstraint: (request) => (isEarlier(request) ? constraints.dialect : undefined) as string,
  });
}

/** Changes that one address may request in a minute. */
export const changesMax = 60;

const health: EarlierRoute = {
  method: 'GET',
  url: '/health',
  open: true,
  handle: () => ({ status: 'healthy', timestamp: timeText(), version: project.version }),
};

export const clusterRoutes: readonly EarlierRoute[] = [
  ...statusRoutes,
  ...containerRoutes,
  ...discoveryRoutes,
  ...agentRoutes,
  ...communicationRoutes,
];

/** Returns the account of a request's token. Throws a `Refusal` unless the account may use the route. */
async function admit(api: Api, route: EarlierRoute, { headers }: FastifyRequest): Promise<Caller> {
  const advice = 'Nothing was changed. Log in at /api/v1/auth/login.';
  const token = tokenIn(headers.authorization);
  if (token === undefined) throw new Refusal(401, `The request has no bearer token. ${advice}`);
  const caller = await checkToken(api, token);
  if (typeof caller === 'string')
    throw new Refusal(route.invalidTokenStatus ?? 401, `The bearer token is not valid: ${caller}. ${advice}`);
  const { name, role } = caller;
  const needed = roleOf(route);
  if (isAllowed(caller, route)) return caller;
  const problem = `The account "${name}" has the role ${role}, and this request needs ${needed}`;
  throw new Refusal(403, `${problem}. Nothing was changed. Use another account.`);
}

function register(server: FastifyInstance, route: EarlierRoute, { apiFor }: ExtensionServices, changes: MinuteLimit) {
  server.route({
    method: route.method,
    url: route.url,
    constraints,
    exposeHeadRoute: false,
    // The token is checked before the body is read, as for all other routes.
    async onRequest(request, reply) {
      if (!route.open) request.caller = await admit(apiFor(request, reply), route, request);
      if (route.method === 'GET' || route.isUnlimited) return;
      changes.check(request.ip);
      changes.count(request.ip);
    },
    handler: async (request, reply) =>
      route.handle({
        api: apiFor(request, reply),
        caller: request.caller as Caller,
        id: (request.params as { id?: string }).id ?? '',
        query: request.query as Record<string, unknown>,
        body: (request.body as string | undefined) ?? '',
        address: request.ip,
      }),
  });
}

/** Converts any error. The earlier system had no statuses for conflicts and unfit places, and answered 400. */
function refusalOf(error: unknown, { problemOf }: ExtensionServices): Refusal {
  if (error instanceof Refusal) return error;
  const { status, headers, body } = problemOf(error);
  const retryAfterS = headers['retry-after'] === undefined ? undefined : Number(headers['retry-after']);
  return new Refusal([409, 422].includes(status) ? 400 : status, body.error.message, retryAfterS);
}

/** The HTTP API of the earlier system. This file is the entry of dist/earlier.mjs, so the node imports none of it. */
export const extension: Extension = async (server, services) => {
  const routes = [health, ...loginRoutes(), ...clusterRoutes];
  dispatch(server, routes, services.isNative);
  server.removeAllContentTypeParsers();
  server.addContentTypeParser<Buffer>('*', { parseAs: 'buffer' }, (_request, bytes, done) =>
    isUtf8(bytes) ? done(null, bytes.toString()) : done(new Refusal(400, 'The body is not valid UTF-8.')),
  );
  server.setErrorHandler((error, { method, routeOptions }, reply) => {
    const { status, body, message, retryAfterS } = refusalOf(error, services);
    if (status === 500 && !(error instanceof Refusal))
      services.log('a request failed', { method, path: routeOptions.url, message });
    if (status === 401) reply.header('www-authenticate', 'Bearer');
    if (retryAfterS !== undefined) reply.header('retry-after', retryAfterS);
    void reply.code(status).send(body);
  });
  const changes = new MinuteLimit(changesMax, 'changes');
  for (const route of routes) register(server, route, services, changes);
  const onRequest = () => Promise.reject(new Refusal(404, 'Not Found'));
  server.all(`${base}/*`, { constraints, exposeHeadRoute: false, onRequest }, () => {});
};

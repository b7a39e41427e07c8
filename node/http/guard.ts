import type { FastifyRequest, onRequestHookHandler } from 'fastify';
import type { Outcome } from '../kernel/interface/operation.ts';
import { ConclaveError } from '../kernel/model/errors.ts';
import { modules } from '../modules.ts';
import type { BearerCheck } from './bearer.ts';
import { type Caller, checkRole, checkScope, hasScope } from './routes/access.ts';
import type { Api, Route } from './routes/route.ts';
import type { TokenIds } from './streams/event-tickets.ts';

/** The type of an agent; undefined when there is none of that name. Throws when the cluster cannot tell. */
async function typeOf(api: Api, agent: string): Promise<string | undefined> {
  const outcome = (await api.ask({ type: 'agent', agent })) as Outcome<'agent'>;
  if (outcome.ok) return outcome.result.type;
  const { code, message, details } = outcome.error;
  if (code === 'agentUnknown' || code === 'bodyMalformed') return undefined;
  throw new ConclaveError(code, 0, message, details);
}

/**
 * Throws `roleForbids` unless an admin asks, if the path names a system type or one of its agents: their state and tasks
 * are the data of other owners. Every reader may see where such an agent runs.
 */
function checkSystemAccess(caller: Caller, { method, url }: Route, path: object): void {
  const { agent, type } = path as { agent?: string; type?: string };
  const isSystem = modules.systemTypeOf(agent ?? type ?? '') !== undefined;
  if (isSystem && !(method === 'GET' && /:(agent|type)$/.test(url))) checkRole(caller, { method, role: 'admin' });
}

/** Returns the hook that refuses a request unless its token, or its ticket, allows the route. */
export function guard(route: Route, api: Api, bearer: BearerCheck): onRequestHookHandler {
  const checkTokenIds = (ids: TokenIds, request: FastifyRequest): void => {
    const refusal = api.whyWithdrawn(ids);
    if (refusal !== undefined) throw refusal;
    request.tokenIds = ids;
  };
  const checkCaller = (caller: Caller, request: FastifyRequest): void => {
    checkTokenIds(caller, request);
    checkRole(caller, route);
    checkSystemAccess(caller, route, request.params as object);
  };
  const check = async (request: FastifyRequest): Promise<void> => {
    const { authorization } = request.headers;
    const { ticket } = request.query as { ticket?: string };
    if (route.takesTicket && authorization === undefined && ticket !== undefined)
      return checkTokenIds(await api.tickets.check(ticket), request);
    const caller = bearer.known(authorization) ?? (await bearer.check(authorization));
    checkCaller(caller, request);
    const keepsScope = route.isForAnyScope || (route.isForFlowScope && caller.type !== undefined);
    if (hasScope(caller) && !keepsScope)
      await checkScope(caller, request.params as object, (agent) => typeOf(api, agent));
    request.caller = caller;
  };
  const admit = async (request: FastifyRequest, done: (refusal?: Error) => void): Promise<void> => {
    const refusal = await check(request).catch((error: Error) => error);
    done(refusal ?? undefined);
  };
  return (request, _reply, done) => {
    const caller = bearer.known(request.headers.authorization);
    if (caller === undefined || hasScope(caller)) return void admit(request, done);
    // Known tokens, which most are, need no asynchronous check.
    checkCaller(caller, request);
    request.caller = caller;
    done();
  };
}

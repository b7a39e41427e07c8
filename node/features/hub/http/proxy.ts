import type { FastifyReply, FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import type { Caller } from '../../../http/routes/access.ts';
import { findNode } from '../../../http/routes/find-node.ts';
import { defineRoute } from '../../../http/routes/operation-routes.ts';
import { type Api, base, perform, type Route } from '../../../http/routes/route.ts';
import type { CallRequest } from '../../../kernel/interface/effect.ts';
import type { NodeView } from '../../../kernel/interface/views.ts';
import { ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { Id, text } from '../../../kernel/schema.ts';
import { noBytes } from '../../../lib/text.ts';
import type { Registrant } from '../../registrants/registrant.ts';
import { hubErrors } from '../errors.ts';
import { type CallAnswer, callLimits, callMethods, headersIn, hub, proxiedHeader, tooLarge } from '../module.ts';
import { findContainer } from './messages.ts';

const proxyBase = `${base}/proxy`;
const nodeCallMs = 30_000;
/** Shorter than a call to a node, which may have to include it. */
export const containerCallMs = 25_000;
/** Number of open requests to the proxy of one node. */
export const proxiedMax = 256;
export const ContainerName = Type.String({ minLength: 1, maxLength: 128, description: 'id or name of a container' });

const forContainers = /^(accept|content-type|idempotency-key|if-match|if-none-match|x-request-id|trace(parent|state))$/;
const fromContainers = /^(content-type|allow|retry-after|etag)$/;
/** Media types that no browser runs as a page or a script. */
const inertType = /^(application\/([\w.-]+\+)?json|text\/plain)(; ?[\w.=; -]*)?$/i;
const unavailable = [502, 503, 504];

/** The request for the target: the part of the path behind the target's name, as the client wrote it. */
function callOf(request: FastifyRequest, method: CallRequest['method']): CallRequest {
  const [, url] = /\/proxy\/\w+\/[^/]+(\/.*)$/.exec(request.url) ?? [];
  if (url === undefined)
    throw errors.bodyMalformed({ reason: 'the part "/proxy/<kind>/" of the path must not be percent-encoded' });
  const headers = { ...headersIn(request.headers, forContainers), authorization: request.headers.authorization ?? '' };
  return { method, url, headers, body: (request.body ?? noBytes) as Uint8Array, address: request.ip };
}

/**
 * Has a node answer a request. Throws `proxyFailed` if the node is silent.
 *
 * The request is never sent twice, since the target cannot know what a route did before a restart.
 */
export async function callNode(api: Api, node: NodeView, call: CallRequest, ttlMs = nodeCallMs): Promise<CallAnswer> {
  const failed = (reason: string) => hubErrors.proxyFailed({ target: `node ${node.name}`, reason });
  if (node.membership !== 'alive' || !node.reachable) throw failed('this node does not reach it');
  try {
    return await perform(api, { type: 'nodeCall', node: node.id, call, ttlMs });
  } catch (error) {
    if (!(error instanceof ConclaveError) || ['proxyRefused', 'backlogFull'].includes(error.code)) throw error;
    throw failed('its connection broke, or it did not answer in time');
  }
}

async function toNode(api: Api, name: string, request: FastifyRequest, call: CallRequest): Promise<CallAnswer> {
  if (proxiedHeader in request.headers) throw hubErrors.proxyLoop({});
  const node = findNode(await perform(api, { type: 'nodes' }), name);
  return api.hub.breakers.run(
    `node ${node.name}`,
    () => callNode(api, node, call),
    () => false,
  );
}

/** Calls a container beside this node. It learns who asks, and never gets the token. */
async function callContainer(api: Api, container: Registrant, caller: Caller, call: CallRequest) {
  const { method, body } = call;
  const headers = {
    ...headersIn(call.headers, forContainers),
    [proxiedHeader]: '1',
    'conclave-caller': encodeURIComponent(caller.name.toWellFormed()),
    'conclave-role': caller.role ?? '',
  };
  // With a redirect, a container could have the node read any server in the allowed networks for it.
  const limits = { timeoutMs: containerCallMs, bytesMax: callLimits.answerBytesMax, followsRedirects: false } as const;
  try {
    const sent = { method, headers, ...limits, ...(method !== 'GET' && { body }) };
    const answer = await api.hub.callContainer(`${container.url}${call.url}`, sent);
    return { ...answer, headers: headersIn(answer.headers, fromContainers) };
  } catch (error) {
    const { kind, message } = error as Error & { kind?: string };
    if (kind === 'forbidden' || kind === 'outside') throw hubErrors.proxyRefused({ reason: message });
    throw kind === 'tooLarge'
      ? tooLarge()
      : hubErrors.proxyFailed({ target: `container ${container.id}`, reason: message });
  }
}

async function toContainer(api: Api, name: string, request: FastifyRequest, call: CallRequest): Promise<CallAnswer> {
  const container = await findContainer(api, name);
  const { id, url, via, state } = container;
  // Another container may be served under another path of the same host.
  if (URL.parse(`${url}${call.url}`)?.href.startsWith(new URL(`${url}/`).href) !== true) {
    throw errors.bodyMalformed({ reason: "the path leads out of the container's address" });
  }
  const isBeside = via.includes(api.hub.self);
  if (!isBeside && proxiedHeader in request.headers) throw hubErrors.proxyLoop({});
  const target = `container ${id}`;
  const send = async (): Promise<CallAnswer> => {
    if (isBeside) return callContainer(api, container, request.caller as Caller, call);
    const beside = (await perform(api, { type: 'nodes' })).find((node) => via.includes(node.id) && node.reachable);
    if (beside === undefined) throw hubErrors.proxyFailed({ target, reason: `it is ${state}, and no node reaches it` });
    return callNode(api, beside, { ...call, url: `${proxyBase}/containers/${id}${call.url}` });
  };
  return api.hub.breakers.run(target, send, ({ status }) => unavailable.includes(status));
}

/** Passes an answer on in a form that no browser runs with the rights of this node's page. */
function passOn(reply: FastifyReply, { status, headers, body }: CallAnswer): Buffer {
  const type = headers['content-type'] ?? '';
  reply
    .code(status >= 200 && status <= 599 ? status : 502)
    .headers({ ...headers, 'content-security-policy': "sandbox; default-src 'none'" })
    .type(inertType.test(type) ? type : 'application/octet-stream');
  return Buffer.from(body.buffer, body.byteOffset, body.byteLength);
}

const handlerOf =
  (method: CallRequest['method'], send: typeof toNode) =>
  async ({ target }: { target: string }, api: Api, request: FastifyRequest, reply: FastifyReply) => {
    const { open } = api.hub;
    if (open.proxied >= proxiedMax)
      throw errors.backlogFull({ what: 'proxied requests at this node', max: proxiedMax });
    open.proxied += 1;
    try {
      return passOn(reply, await send(api, target, request, callOf(request, method)));
    } finally {
      open.proxied -= 1;
    }
  };

const proxyErrors = ['proxyFailed', 'proxyRefused', 'proxyLoop', 'circuitOpen', 'backlogFull'] as const;
const limitsText =
  'The request is sent once. It may have 1 MiB, its answer 2 MiB; streams are not passed on. Answers that are neither JSON ' +
  'nor plain text come as `application/octet-stream`.';

/** Bodies are raw bytes, which the server must not parse. */
const bodyOf = (method: string) =>
  method === 'POST' || method === 'PUT' ? { takesBytes: true } : { ignoresBody: true };

export const proxyRoutes: readonly Route[] = callMethods.flatMap((method): Route[] => [
  defineRoute(
    hub,
    { target: Id, rest: text() },
    {
      method,
      url: `${proxyBase}/nodes/:node/*`,
      role: 'read',
      summary: `Passes a ${method} to the API of a node`,
      description: `The target checks the caller's token as for any request, and has 27 s. ${limitsText}`,
      errors: ['nodeUnknown', ...proxyErrors],
      path: ['target', 'rest'],
      ...bodyOf(method),
      handle: handlerOf(method, toNode),
    },
  ),
  defineRoute(
    hub,
    { target: ContainerName, rest: text() },
    {
      method,
      url: `${proxyBase}/containers/:container/*`,
      summary: `Passes a ${method} to a registered container`,
      description:
        'The container gets the headers `Conclave-Caller` (percent-encoded) and `Conclave-Role` in place of the token, and has ' +
        `25 s. ${limitsText}`,
      errors: ['registrantUnknown', 'registrantAmbiguous', ...proxyErrors],
      path: ['target', 'rest'],
      ...bodyOf(method),
      handle: handlerOf(method, toContainer),
    },
  ),
]);

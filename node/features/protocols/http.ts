import { createHash } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { Type } from 'typebox';
import { problemOf } from '../../http/json/problem.ts';
import { type Caller, checkRole, keySpaceOf } from '../../http/routes/access.ts';
import { type Api, endOfToken, nameOfCaller, type Route, rawHeaders } from '../../http/routes/route.ts';
import { ConclaveError, errors } from '../../kernel/model/errors.ts';
import { FlowName, flowsBase, valueBodyBytesMax } from '../flows/http/run-requests.ts';
import { flowsOf } from '../flows/http/services.ts';
import { traceparentOf } from '../flows/http.ts';
import { type FlowType, type FoundFlow, findFlow } from '../flows/model/directory.ts';
import type { FlowService } from '../flows/service.ts';
import type { Exchange, Protocols } from './http/exchange.ts';
import { protocolErrors } from './module.ts';

declare module '../../http/routes/route.ts' {
  interface HostServices {
    protocols: Protocols;
  }
}

const modes = ['text/plain', 'application/json'];
const hostPattern = /^([A-Za-z0-9._-]{1,253}|\[[0-9A-Fa-f:.]{2,45}\])(:\d{1,5})?$/;

/** A name that means the flow whatever else is deployed. */
const fullNameOf = ({ type, manifest, flow }: FoundFlow): string =>
  manifest.flows[0]?.name === flow.name ? type : `${type}:${flow.name}`;

/** The flow of this name, or the only one with a card. The error says nothing about flows without one. */
function findWithCard(types: readonly FlowType[], name: string | undefined): FoundFlow | ConclaveError {
  if (name !== undefined) {
    const found = findFlow(types, name);
    if (!(found instanceof ConclaveError) && found.flow.a2a) return found;
  }
  const all = types.flatMap((type) => type.manifest.flows.filter(({ a2a }) => a2a).map((flow) => ({ ...type, flow })));
  if (name === undefined && all.length === 1) return all[0] as FoundFlow;
  return protocolErrors.agentCardUnknown({ flow: name ?? null, flows: all.slice(0, 20).map(fullNameOf) });
}

/**
 * The origin at which the client reached this node, also through a proxy. Any client can write these headers, but it
 * only changes its own answer, which no shared cache keeps.
 */
export function originOf({ headers, protocol, socket }: FastifyRequest): string {
  const forwarded = String(headers['forwarded'] ?? '').split(',', 1)[0] ?? '';
  const told = (field: string): string | undefined =>
    new RegExp(`(?:^|;)\\s*${field}="?([^";]+)`, 'i').exec(forwarded)?.[1] ??
    headers[`x-forwarded-${field}`]?.toString().split(',', 1)[0]?.trim();
  const { localAddress = 'localhost', localPort } = socket;
  const own = `${localAddress.includes(':') ? `[${localAddress}]` : localAddress}:${localPort}`;
  const host = [told('host'), headers.host].find((one) => hostPattern.test(one ?? '')) ?? own;
  const scheme = told('proto')?.toLowerCase();
  return `${scheme === 'https' || scheme === 'http' ? scheme : protocol}://${host}`;
}

/** The card of A2A 1.0, section 4.4.1, in its JSON form. */
function agentCardOf({ flow, manifest }: FoundFlow, address: { url: string; tenant?: string }) {
  const { name, description = `Runs the flow "${name}".` } = flow;
  const scheme = { scheme: 'Bearer', bearerFormat: 'JWT', description: 'A token from "conclave token".' };
  return {
    name,
    description,
    version: manifest.code.blob.slice(-64, -52),
    supportedInterfaces: [{ ...address, protocolBinding: 'JSONRPC', protocolVersion: '1.0' }],
    capabilities: { streaming: true, pushNotifications: false, extendedAgentCard: false },
    securitySchemes: { bearer: { httpAuthSecurityScheme: scheme } },
    securityRequirements: [{ schemes: { bearer: { list: [] } } }],
    defaultInputModes: modes,
    defaultOutputModes: modes,
    skills: [{ id: name, name, description, tags: ['flow'] }],
  };
}

const cardPath = '/.well-known/agent-card.json';
const CardAnswer = Type.Object({ name: Type.String() }, { description: 'an `AgentCard` of A2A 1.0' });
const RpcAnswer = Type.Object({ jsonrpc: Type.Literal('2.0') }, { description: 'a response of JSON-RPC 2.0' });
const rpc = {
  method: 'POST',
  role: 'read',
  takesBytes: true,
  bodyType: 'application/json',
  answer: RpcAnswer,
} as const;

/** The routes whose roles hold for what an A2A request changes. */
const actionUrls = {
  start: `${flowsBase}/:flow/runs`,
  cancel: `${flowsBase}/:flow/runs/:run/cancel`,
  answer: '/api/v1/approvals/:approval',
};

const flowInPath = (request: FastifyRequest): string | undefined => (request.params as { flow?: string }).flow;

/** Needs no token, so it asks no other node. */
async function sendCard(api: Api, request: FastifyRequest, reply: FastifyReply): Promise<void> {
  const named = flowInPath(request);
  const found = findWithCard(
    await flowsOf(api, request).types(),
    named ?? (request.query as { tenant?: string }).tenant,
  );
  if (found instanceof ConclaveError) throw found;
  const url = `${originOf(request)}/a2a`;
  const name = fullNameOf(found);
  const text = JSON.stringify(
    agentCardOf(found, named === undefined ? { url, tenant: name } : { url: `${url}/${name}` }),
  );
  const etag = `"${createHash('sha256').update(text).digest('base64url').slice(0, 22)}"`;
  const headers = { ...rawHeaders(api, reply), etag, 'cache-control': 'private, max-age=60' };
  reply.hijack();
  if (request.headers['if-none-match']?.includes(etag)) reply.raw.writeHead(304, headers).end();
  else reply.raw.writeHead(200, { ...headers, 'content-type': 'application/json; charset=utf-8' }).end(text);
}

/** From here on the bundle answers. */
function exchangeOf(api: Api, request: FastifyRequest, reply: FastifyReply): Exchange {
  const responseHeaders = rawHeaders(api, reply);
  reply.hijack();
  return {
    caller: request.caller as Caller,
    headers: request.headers,
    body: String(request.body ?? ''),
    traceparent: traceparentOf(request),
    response: reply.raw,
    responseHeaders,
    problemOf,
  };
}

async function findAnywhere(flows: FlowService, name: string | undefined): Promise<FoundFlow> {
  const here = findWithCard(await flows.types(), name);
  // This node may not have heard of a deployment yet.
  const found = here instanceof ConclaveError ? findWithCard(await flows.types('leader'), name) : here;
  if (found instanceof ConclaveError) throw found;
  return found;
}

async function answerA2a(api: Api, request: FastifyRequest, reply: FastifyReply): Promise<void> {
  const { serveA2a } = await api.host.protocols.a2a();
  const flows = flowsOf(api, request);
  await serveA2a({
    ...exchangeOf(api, request, reply),
    flows,
    named: flowInPath(request),
    find: (name) => findAnywhere(flows, name),
    by: nameOfCaller(request),
    keySpace: keySpaceOf(request.caller as Caller),
    check(action) {
      const route = api.routes.find(({ method, url }) => method === 'POST' && url === actionUrls[action]);
      checkRole(request.caller as Caller, route as Route);
    },
    endOfToken: () => endOfToken(api, request),
    ready: () => api.ready(),
    afterChange: (read) =>
      read.catch((error) => {
        throw error instanceof ConclaveError ? errors.outcomeUnknown({ what: 'request' }) : error;
      }),
    tooMany: (max) => errors.backlogFull({ what: 'A2A requests that wait at this node', max }),
  });
}

async function answerMcp(api: Api, request: FastifyRequest, reply: FastifyReply): Promise<void> {
  const { origin } = request.headers;
  // The node's own origin does not pass by itself: with DNS rebinding, a foreign page also chooses the header `Host`.
  if (origin !== undefined && !reply.hasHeader('access-control-allow-origin')) {
    throw errors.originForbidden({ origin: origin.slice(0, 200) });
  }
  const { serveMcp } = await api.host.protocols.mcp();
  const { server, socket } = request;
  const inject = server.inject.bind(server) as typeof server.inject;
  await serveMcp({
    ...exchangeOf(api, request, reply),
    routes: api.routes,
    inject,
    address: socket.remoteAddress ?? '',
  });
}

const card = { method: 'GET', open: true, answer: CardAnswer, errors: ['agentCardUnknown'], handle: sendCard } as const;
const a2a = {
  ...rpc,
  description:
    'JSON-RPC with the header `A2A-Version: 1.0`: `SendMessage`, `SendStreamingMessage`, `GetTask`, `ListTasks`, ' +
    '`SubscribeToTask` and `CancelTask`. Each method needs the role of the route of the HTTP API that does the same. ' +
    'A message with a `taskId` answers the oldest open approval, by `yes`, `no` or the data ' +
    '`{"approved": true, "comment": "…"}`; the field `approval` names another one. An error that A2A has no code for ' +
    'is -32603, with its code in `data[0].metadata.code`.',
  isForFlowScope: true,
  streams: true,
  bodyBytesMax: valueBodyBytesMax,
  handle: answerA2a,
};

/** The routes of A2A and MCP. */
export const protocolRoutes: readonly Route[] = [
  {
    ...card,
    url: cardPath,
    summary: 'Returns the A2A card of the only flow that has one, or of a `tenant`',
    querystring: Type.Object({ tenant: Type.Optional(FlowName) }),
  },
  {
    ...card,
    url: `/a2a/:flow${cardPath}`,
    summary: 'Returns the A2A card of a flow',
    params: Type.Object({ flow: FlowName }),
  },
  { ...a2a, url: '/a2a', summary: 'Answers an A2A request for the flow that its `tenant` names' },
  { ...a2a, url: '/a2a/:flow', summary: 'Answers an A2A request for a flow', params: Type.Object({ flow: FlowName }) },
  {
    ...rpc,
    url: '/mcp',
    summary: 'Answers an MCP request, with the tools that the token may use',
    description:
      'Streamable HTTP without sessions. Each call of a tool is a request to another route, with the same token.',
    errors: ['originForbidden'],
    isForAnyScope: true,
    streams: true,
    handle: answerMcp,
  },
];

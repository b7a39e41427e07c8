import { randomUUID } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { encodeRequester, type RequesterLine } from '../core/model/access/requester.ts';
import { isAudited } from '../core/requests/operation-table.ts';
import type { Api } from './routes/route.ts';

const requestIdHeader = 'x-request-id';
const requestIdPattern = /^[\x21-\x7e]{1,128}$/;

/**
 * The services for one request. Its changes of the cluster carry the requester for the audit trail, and all its
 * operations carry the context of its trace.
 */
export function apiFor(api: Api, request: FastifyRequest, reply: FastifyReply): Api {
  let requester: RequesterLine | undefined;
  const ask: Api['ask'] = (operation, progress) => {
    if (!isAudited(operation)) return api.ask(operation, progress, request.trace);
    requester ??= requesterOf(api.nodeName, request, reply);
    return api.ask(operation, progress, request.trace, requester);
  };
  return { ...api, ask, flows: api.flows.forRequest(ask, request.caller?.type) };
}

/** Also tells the client the id of its request. An unusable id is replaced, since a proxy may have added it. */
function requesterOf(node: string, { caller, headers, socket }: FastifyRequest, reply: FastifyReply): RequesterLine {
  const given = headers[requestIdHeader];
  const requestId = typeof given === 'string' && requestIdPattern.test(given) ? given : randomUUID();
  reply.header(requestIdHeader, requestId);
  // The address is that of the connection: any client can write a header such as `X-Forwarded-For`.
  const address = (socket.remoteAddress ?? '').replace(/^::ffff:(?=\d+\.)/, '');
  return encodeRequester({ name: caller?.name ?? '', tokenId: caller?.id ?? '', address, node, requestId });
}

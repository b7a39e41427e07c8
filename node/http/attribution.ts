import { createHash, randomUUID } from 'node:crypto';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { Operation } from '../kernel/interface/operation.ts';
import { encodeRequester, type RequesterLine, withRetryId } from '../kernel/model/requester.ts';
import { encodeOperation } from '../kernel/rpc/codec.ts';
import { modules } from '../modules.ts';
import { keySpaceOf } from './routes/access.ts';
import type { Api, Route } from './routes/route.ts';

const requestIdHeader = 'x-request-id';
const requestIdPattern = /^[\x21-\x7e]{1,128}$/;

/**
 * The services for one request. Its changes of the cluster carry the requester for the audit trail, and all its
 * operations carry the context of its trace, and what its route has checked.
 */
export function apiFor(api: Api, request: FastifyRequest, reply: FastifyReply, route?: Route): Api {
  let requester: RequesterLine | undefined;
  let changeCount = 0;
  const ask: Api['ask'] = (operation, progress) => {
    const { kind, isAudited } = modules.operations.get(operation.type) ?? {};
    const checked = route?.checkedFields?.(operation.type);
    if (kind !== 'command' && !isAudited) return api.ask(operation, progress, request.trace, undefined, checked);
    requester ??= requesterOf(api.nodeName, request, reply);
    const retryId = retryIdFor(request, operation, changeCount++);
    return api.ask(operation, progress, request.trace, retryId ? withRetryId(requester, retryId) : requester, checked);
  };
  return { ...api, ask };
}

/**
 * The id under which the log recognises a change when the client sends its request again; undefined without an
 * `Idempotency-Key`. `number` counts the changes of one request. The id covers the whole operation, so an attempt for which this
 * node has drawn another token or invitation never gets the result of the earlier attempt.
 */
function retryIdFor(
  { headers, url, body, caller }: FastifyRequest,
  operation: Operation,
  number: number,
): string | undefined {
  const key = headers['idempotency-key'];
  const { isNotice, isSalted } = modules.operations.get(operation.type) ?? {};
  // These operations carry ids of their own.
  if (key === undefined || 'request' in operation || isNotice) return undefined;
  const content = isSalted ? JSON.stringify([url, body]) : encodeOperation(operation, modules);
  return createHash('sha256')
    .update(JSON.stringify([key, caller && keySpaceOf(caller), number]))
    .update(content)
    .digest('base64url')
    .slice(0, 22);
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

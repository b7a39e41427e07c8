import type { FastifyInstance } from 'fastify';
import { type CallAnswer, type CallRequest, callLimits } from '../../../core/hub/operations.ts';
import type { Outcome } from '../../../core/interface/operation.ts';
import { errors, refusal } from '../../../core/model/errors.ts';

/** Marks a request that has passed the proxy, which takes it no further than to a container beside this node. */
export const proxiedHeader = 'conclave-proxied';
/** Part of a call's time that is left for the way back, so that a slow route is not mistaken for a silent node. */
const wayBackShare = 0.1;

/** The headers with these names, as far as they have one value. */
export function headersIn(headers: Record<string, unknown>, names: RegExp): Record<string, string> {
  const kept = Object.entries(headers).filter(
    ([name, value]) => names.test(name) && typeof value !== 'object' && value !== undefined,
  );
  return Object.fromEntries(kept.map(([name, value]) => [name, String(value)]));
}

async function answerOf(routes: FastifyInstance | Promise<FastifyInstance>, call: CallRequest): Promise<CallAnswer> {
  const { method, url, headers, body, address } = call;
  const server = await routes;
  const response = await server.inject({
    method,
    url,
    headers: { ...headers, [proxiedHeader]: '1' },
    ...(body.byteLength > 0 && { payload: Buffer.from(body) }),
    remoteAddress: address,
    payloadAsStream: true,
  });
  try {
    if (String(response.headers['content-type']).startsWith('text/event-stream')) {
      throw errors.proxyRefused({ reason: 'the answer is a stream of events' });
    }
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of response.stream() as AsyncIterable<Buffer>) {
      bytes += chunk.byteLength;
      if (bytes > callLimits.answerBytesMax) throw tooLarge();
      chunks.push(chunk);
    }
    const kept = headersIn(
      response.headers,
      /^(content-type|allow|retry-after|www-authenticate|etag|x-request-id|conclave-.*)$/,
    );
    return { status: response.statusCode, headers: kept, body: Buffer.concat(chunks) };
  } finally {
    response.raw.res.destroy();
  }
}

export const tooLarge = () =>
  errors.proxyRefused({ reason: `the answer has more than ${callLimits.answerBytesMax} bytes` });

/**
 * Answers a request that another node has passed on. It takes the way of any request, without a socket, so this node
 * itself checks the caller's token. Never rejects.
 */
export async function serveCall(
  routes: FastifyInstance | Promise<FastifyInstance>,
  call: CallRequest,
  ttlMs: number,
): Promise<Outcome<'nodeCall'>> {
  const withinMs = Math.ceil(ttlMs * (1 - wayBackShare));
  const late = Promise.withResolvers<never>();
  using _timer = setTimeout(() => {
    late.reject(errors.proxyRefused({ reason: `the answer takes longer than ${withinMs} ms` }));
  }, withinMs);
  try {
    return { ok: true, result: await Promise.race([answerOf(routes, call), late.promise]) };
  } catch (error) {
    return refusal(error);
  }
}

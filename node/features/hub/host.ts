import type { FastifyInstance } from 'fastify';
import { defineHost, type HostPart } from '../../host/host-part.ts';
import type { CallRequest } from '../../kernel/interface/effect.ts';
import type { Outcome } from '../../kernel/interface/operation.ts';
import { refusal } from '../../kernel/model/errors.ts';
import { hubErrors } from './errors.ts';
import { Inbox } from './inbox.ts';
import { type CallAnswer, callLimits, headersIn, proxiedHeader, tooLarge } from './module.ts';

/** Part of a call's time that is left for the way back, so that a slow route is not mistaken for a silent node. */
const wayBackShare = 0.1;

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
      throw hubErrors.proxyRefused({ reason: 'the answer is a stream of events' });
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
    late.reject(hubErrors.proxyRefused({ reason: `the answer takes longer than ${withinMs} ms` }));
  }, withinMs);
  try {
    return { ok: true, result: await Promise.race([answerOf(routes, call), late.promise]) };
  } catch (error) {
    return refusal(error);
  }
}

export const hubHost = defineHost({
  start: ({ host, routes }) =>
    ({
      nodeCode: { hub: ({ agent, rows }) => new Inbox({ agent, rows, wallMs: () => Date.now() }) },
      effects: {
        serveCall: ({ request, call, ttlMs }) =>
          void serveCall(routes(), call, ttlMs).then((outcome) =>
            host().dispatch({ type: 'callServed', request, outcome }),
          ),
      },
    }) satisfies HostPart,
});

// The entry of dist/a2a.mjs.
import type { ServerResponse } from 'node:http';
import { A2A_ERROR_CODE, toJsonRpcError, VersionNotSupportedError } from '@a2a-js/sdk/errors';
import { JsonRpcTransportHandler, ServerCallContext } from '@a2a-js/sdk/server';
import { eventText, SseWriter } from '../../../../http/streams/sse.ts';
import { isObject, parseExactly } from '../../../../lib/json.ts';
import type { A2aExchange } from '../exchange.ts';
import { a2aErrorOf, TaskHandler } from './task-handler.ts';

const waitingMax = 1_024;
const streamTimes = { heartbeatMs: 5_000, stalledMsMax: 60_000 };

/** The streams, and the messages that wait for their task. */
const waiting = new Set<ServerResponse>();

type RpcId = string | number | null;
interface RpcAnswer {
  jsonrpc: string;
  id: RpcId;
  error?: unknown;
}

const failure = (id: RpcId, error: unknown): RpcAnswer => ({ jsonrpc: '2.0', id, error });

/** Answers one request of JSON-RPC. Never rejects. */
export async function serveA2a(exchange: A2aExchange): Promise<void> {
  const { response, headers } = exchange;
  const request = readRequest(exchange.body);
  if (!('body' in request)) return send(exchange, request);
  const { id, body } = request;
  const failed = (error: unknown): RpcAnswer => failure(id, toJsonRpcError(a2aErrorOf(exchange, error)));
  const hold = (): void => {
    if (waiting.size >= waitingMax) throw exchange.tooMany(waitingMax);
    waiting.add(response);
  };
  try {
    const requestedVersion = checkVersion(headers['a2a-version']?.toString());
    const transport = new JsonRpcTransportHandler(new TaskHandler(exchange, hold));
    const answer = await transport.handle(body, new ServerCallContext({ requestedVersion }));
    if (Symbol.asyncIterator in answer) await stream(exchange, answer, failed);
    else send(exchange, answer);
  } catch (error) {
    if (response.headersSent) response.destroy();
    else send(exchange, failed(error));
  } finally {
    waiting.delete(response);
  }
}

/** The SDK would round long numbers in users' data, and has one code for all requests that it cannot read. */
function readRequest(text: string): { id: RpcId; body: Record<string, unknown> } | RpcAnswer {
  let body: unknown;
  try {
    body = parseExactly(text);
  } catch {
    return failure(null, { code: A2A_ERROR_CODE.PARSE_ERROR, message: 'The body is not JSON. Nothing was changed.' });
  }
  const given = isObject(body) ? body.id : null;
  const id = typeof given === 'string' || typeof given === 'number' ? given : null;
  if (isObject(body) && body.jsonrpc === '2.0' && typeof body.method === 'string')
    return { id, body: { params: {}, ...body } };
  const message = 'The body is not one request of JSON-RPC 2.0. Nothing was changed.';
  return failure(id, { code: A2A_ERROR_CODE.INVALID_REQUEST, message });
}

/** No header means 0.3, and a patch number does not count (A2A 1.0, section 3.6). */
function checkVersion(header: string | undefined): string {
  if (/^1\.0(\.\d+)?$/.test(header ?? '')) return '1.0';
  const version = header?.slice(0, 20) || '0.3';
  throw new VersionNotSupportedError(
    `This node speaks A2A 1.0, and not ${version}. Nothing was changed. Send the header "A2A-Version: 1.0".`,
  );
}

/** An error of the node keeps the status that it has on the HTTP API. */
function send({ response, responseHeaders }: A2aExchange, answer: RpcAnswer): void {
  const { data } = (answer.error ?? {}) as { data?: { metadata?: { status?: string } }[] };
  const status = Number(data?.[0]?.metadata?.status ?? 200);
  const text = JSON.stringify(answer);
  const again = (status === 429 || status === 503) && { 'retry-after': '1' };
  response
    .writeHead(status, { ...responseHeaders, ...again, 'content-type': 'application/json; charset=utf-8' })
    .end(text);
}

/** The next update is asked for when the reader has taken the last one, so the journal is the only queue. */
async function stream(
  { response, responseHeaders }: A2aExchange,
  answers: AsyncGenerator<RpcAnswer, void, undefined>,
  failed: (error: unknown) => RpcAnswer,
): Promise<void> {
  // An error before the first event is an ordinary response.
  const { value: first } = await answers.next();
  const writer = new SseWriter(response, responseHeaders, streamTimes);
  try {
    await writer.send(eventText(JSON.stringify(first)));
    for await (const answer of answers) {
      await writer.send(eventText(JSON.stringify(answer)));
      if (!writer.isOpen) return;
    }
    writer.end();
  } catch (error) {
    writer.end(eventText(JSON.stringify(failed(error)), 'error'));
  }
}

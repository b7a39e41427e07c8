import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json as readJson } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';
import type { NodeGatewayInit } from '../../../../node/features/gateway/host/node-gateway.ts';
import type { Provider } from '../../../../node/features/gateway/schemas.ts';
import type { Fields } from '../../../../node/lib/json.ts';
import { openStage } from './stage.ts';

export type Send = (response: ServerResponse, body: Fields) => unknown;

export const question = { model: 'gpt-5', messages: [{ role: 'user' as const, content: 'hi' }] };
export const streamed = { ...question, stream: true as const };
export const usage = { prompt_tokens: 10, completion_tokens: 5 };
export const key = 'sk-proj-abcdefghijklmnop1234';

export const completion = (reason: string, more = {}) => ({
  choices: [{ index: 0, message: { role: 'assistant', content: 'half' }, finish_reason: reason }],
  usage,
  ...more,
});
export const chunk = (content: string, reason: string | null = null, more = {}) => ({
  choices: [{ index: 0, delta: { content }, finish_reason: reason }],
  ...more,
});
export const json =
  (body: unknown, status = 200, headers = {}): Send =>
  (response) =>
    response.writeHead(status, { 'content-type': 'application/json', ...headers }).end(JSON.stringify(body));
export const events =
  (...all: unknown[]): Send =>
  (response) =>
    response
      .writeHead(200, { 'content-type': 'text/event-stream' })
      .end(all.map((event) => `data: ${event === '[DONE]' ? event : JSON.stringify(event)}\n\n`).join(''));

/** A gateway before a provider that gives these answers, one for each request, or answers all with one function. */
export async function before(answers: Send[] | Send, changes: Partial<NodeGatewayInit> = {}) {
  const requests: IncomingMessage[] = [];
  const bodies: Fields[] = [];
  const server = createServer(async (request, response) => {
    const index = requests.push(request) - 1;
    const send = Array.isArray(answers) ? answers[index] : answers;
    const body = request.method === 'POST' ? ((await readJson(request)) as Fields) : {};
    bodies.push(body);
    (send ?? json({ error: { message: 'asked too often' } }, 400))(response, body);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const stage = await openStage({}, changes);
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1`;
  const setProvider = (settings: Partial<Provider>): void => stage.setProvider({ url, secret: 'KEY', ...settings });
  setProvider({ pricesOf: 'openai' });
  stage.putSecret('KEY', key);
  return { ...stage, setProvider, requests, bodies };
}

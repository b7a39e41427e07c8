import { once } from 'node:events';
import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, describe, expect, it } from 'vitest';
import { WebSocketServer } from 'ws';
import { AddressGuard, type AddressGuardInit } from '../../../../node/features/registrants/host/address-guard.ts';
import { GuardedClient, probe } from '../../../../node/features/registrants/host/guarded-client.ts';
import { registrantView } from '../../../fixtures/views.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.close().closeAllConnections();
});

/** A server on loopback, with the requests and connections that it got. */
async function serve(listener: RequestListener = (_, response) => response.end('hello')) {
  const seen = { requests: [] as IncomingMessage[], connections: 0 };
  const server = createServer(listener).listen(0, '127.0.0.1');
  server.on('request', (request) => seen.requests.push(request)).on('connection', () => (seen.connections += 1));
  servers.push(server);
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  return { server, seen, port, url: `http://127.0.0.1:${port}` };
}

const redirectTo =
  (location: string): RequestListener =>
  (_, response) =>
    response.writeHead(307, { location }).end();

const clientOf = (init: Partial<AddressGuardInit> = {}): GuardedClient =>
  new GuardedClient(
    new AddressGuard({ networks: ['127.0.0.1'], nodeEndpoints: () => [], resolve: async () => [], ...init }),
  );

describe('the guarded client', () => {
  it('makes no connection of any kind outside the allowed networks', async () => {
    const { url, seen } = await serve();
    const client = clientOf({ networks: ['192.0.2.0/24'] });
    const { signal } = new AbortController();
    for (const call of [() => client.request(url), () => client.stream(url, { signal }), () => client.openSocket(url)])
      await expect(call()).rejects.toMatchObject({ kind: 'outside' });
    expect(seen.connections).toBe(0);
  });

  it('resolves a name once, and connects to the address that it has checked', async () => {
    const { port, seen } = await serve();
    const answers = [['127.0.0.1'], ['127.0.0.2']];
    const client = clientOf({ resolve: async () => answers.shift() ?? [] });
    expect(String((await client.request(`http://turning.test:${port}`)).body)).toBe('hello');
    await expect(client.request(`http://turning.test:${port}`)).rejects.toMatchObject({ kind: 'outside' });
    expect(seen.requests.map(({ headers }) => headers.host)).toEqual([`turning.test:${port}`]);
  });

  it('checks each redirect like a first address', async () => {
    const [good, node] = [await serve(), await serve()];
    const client = clientOf({ nodeEndpoints: () => [{ host: '127.0.0.1', port: node.port }] });
    const via = async (location: string) => client.request((await serve(redirectTo(location))).url);
    expect((await via(good.url)).status).toBe(200);
    await expect(via(node.url)).rejects.toMatchObject({ kind: 'forbidden' });
    await expect(via(`http://127.0.0.2:${good.port}`)).rejects.toMatchObject({ kind: 'outside' });
    await expect(via('/again')).rejects.toThrow('redirects more than 3 times');
    expect(node.seen.connections).toBe(0);
  });

  it('sends a body only to the address that was named, and no credentials at all', async () => {
    const other = await serve();
    const { url, seen } = await serve(redirectTo(other.url));
    const headers = { Authorization: 'Bearer a', cookie: 'b', Host: 'c', 'x-kept': 'd' };
    expect((await clientOf().request(url, { method: 'POST', body: 'state', headers })).status).toBe(307);
    expect(seen.requests[0]?.headers).toEqual({
      'x-kept': 'd',
      host: url.slice(7),
      'content-length': '5',
      connection: 'keep-alive',
    });
    expect(other.seen.connections).toBe(0);
  });

  it('limits the size of an answer, and the time for a body or a name that never comes', async () => {
    const { url } = await serve((_, response) => response.write('x'.repeat(100)));
    await expect(clientOf().request(url, { bytesMax: 99 })).rejects.toMatchObject({ kind: 'tooLarge' });
    await expect(clientOf().request(url, { timeoutMs: 50 })).rejects.toMatchObject({ kind: 'timeout' });
    const hanging = clientOf({ resolve: () => new Promise(() => {}) });
    await expect(hanging.request('http://slow.test', { timeoutMs: 20 })).rejects.toMatchObject({ kind: 'timeout' });
  });

  it('streams an answer until the caller aborts', async () => {
    const { url } = await serve((_, response) => response.write('first'));
    const abort = new AbortController();
    const response = await clientOf().stream(url, { method: 'POST', signal: abort.signal });
    expect(String((await once(response, 'data'))[0])).toBe('first');
    abort.abort();
    await expect(text(response)).rejects.toThrow('aborted');
  });

  it('opens a WebSocket at the checked address, loses no early message, and closes it at a large one', async () => {
    const { server, port } = await serve();
    new WebSocketServer({ server }).on('connection', (socket, { headers }) => {
      socket.send(headers.authorization ?? 'nobody');
      socket.send('x'.repeat(100));
    });
    const options = { bytesMax: 99, headers: { authorization: 'Bearer a' } };
    const socket = await clientOf({ resolve: async () => ['127.0.0.1'] }).openSocket(`ws://own.test:${port}`, options);
    const messages: string[] = [];
    socket.on('message', (message: Buffer) => messages.push(String(message))).resume();
    await new Promise((closed) => socket.on('close', closed));
    expect(messages).toEqual(['nobody']);
  });

  it('follows no redirect of a WebSocket', async () => {
    const other = await serve();
    const { url } = await serve(redirectTo(other.url));
    await expect(clientOf().openSocket(url)).rejects.toThrow('307');
    expect(other.seen.connections).toBe(0);
  });
});

describe('the probe of a registrant', () => {
  const earlier = { protocol: 'earlier', metadata: { agent_id: 'a' } } as const;
  it.each([
    ['its own id', {}, '{"id":"worker-7"}', undefined],
    ["a neighbour's id", {}, '{"id":"other-3"}', /does not confirm this registration/],
    ['no JSON', {}, 'ok', /does not answer with a JSON object/],
    ['no id, as it was discovered', { source: 'discovered' }, '{}', undefined],
    ['its own agent_id', earlier, '{"agent_id":"a"}', undefined],
    ["a neighbour's agent_id", earlier, '{"agent_id":"b"}', /does not confirm this registration/],
    ['an agent_id, where none was named', { protocol: 'earlier' }, '{"agent_id":"b"}', undefined],
    ['no agent_id, where none was named', { protocol: 'earlier' }, '{"id":"other-3"}', /does not confirm/],
  ] as const)('judges a program that answers with %s', async (_, more, body, reason) => {
    const { url } = await serve((_request, response) => response.end(body));
    const failure = await probe(clientOf(), registrantView({ url, ...more }));
    expect(failure).toEqual(reason && { reason: expect.stringMatching(reason) });
  });
});

import type { AddressInfo } from 'node:net';
import { connect } from 'node:net';
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { allRoutes } from '../../node/http/routes/all-routes.ts';
import { Served } from './served.ts';

const served = new Served('/api/v1/cluster', { agents: ['counter'] });
const authorized = () => ({ authorization: `Bearer ${served.token}` });
const page = 'https://desk.example.com';

describe('HEAD', () => {
  it('HEAD works wherever GET does, with the same headers and without a body', async () => {
    const readable = allRoutes.filter(({ method }) => method === 'GET');
    for (const { url } of readable) {
      const path = url.replace('*', 'a').replaceAll(/:\w+/g, (name) => (name === ':node' ? 'node-1' : 'counter'));
      if (path.endsWith('/events')) continue;
      const [get, head] = [
        await served.server.inject({ url: path, headers: authorized() }),
        await served.server.inject({ method: 'HEAD', url: path, headers: authorized() }),
      ];
      const { date: _, 'conclave-age-ms': __, 'content-length': length, ...headers } = get.headers;
      // Metrics count the requests.
      if (path !== '/metrics') expect([path, head.headers['content-length']]).toEqual([path, length]);
      expect([path, head.statusCode, head.payload]).toEqual([path, get.statusCode, '']);
      expect(head.headers).toMatchObject(headers);
    }
  });

  it('HEAD for the event stream ends, and does not count as a client of it', async () => {
    const server = await served.node.serve({ eventStream: { subscribersMax: 0 } });
    const answer = await server.inject({ method: 'HEAD', url: '/api/v1/cluster/events', headers: authorized() });
    expect([answer.statusCode, answer.headers['content-type']]).toEqual([200, 'text/event-stream; charset=utf-8']);
    await server.close();
  });
});

describe('paths', () => {
  it('a path with other methods lists them', async () => {
    for (const [method, path, allow] of [
      ['POST', '/health/live', 'GET, HEAD, OPTIONS'],
      ['GET', '/api/v1/cluster/plan', 'POST, OPTIONS'],
      ['PATCH', '/api/v1/cluster/agents/counter', 'GET, DELETE, HEAD, OPTIONS'],
      ['POST', '/api/v1/kv/a/b', 'GET, PUT, DELETE, HEAD, OPTIONS'],
    ] as const) {
      const answer = await served.server.inject({ method, url: `${path}?token=secret`, headers: authorized() });
      expect([path, answer.statusCode, answer.headers['allow']]).toEqual([path, 405, allow]);
      expect(answer.json().error).toMatchObject({ code: 'methodNotAllowed', details: { method, path } });
      const asked = await served.server.inject({ method: 'OPTIONS', url: path });
      expect([asked.statusCode, asked.headers['allow'], asked.payload]).toEqual([204, allow, '']);
    }
  });

  it('a path may end with a slash, except for keys, and may be percent-encoded', async () => {
    for (const path of ['/agents/', '/agents/counter/?consistency=stale', '/agents/c%6Funter']) {
      expect([path, (await served.send('GET', path)).statusCode]).toEqual([path, 200]);
    }
    const key = await served.server.inject({ method: 'DELETE', url: '/api/v1/kv/a/', headers: authorized() });
    expect([key.statusCode, key.json().error.code]).toEqual([400, 'bodyMalformed']);
  });

  it('a path with a name that is too long is refused for that reason', async () => {
    const answer = await served.send('GET', `/agents/${'a'.repeat(300)}`);
    expect([answer.statusCode, answer.json().error.message]).toEqual([400, expect.stringMatching(/longer than 256/)]);
  });
});

describe('bodies', () => {
  it.each(['Application/JSON', 'application/json;charset=UTF-8', 'application/json ; charset="utf-8"'])(
    'a body of the type %s is read as JSON',
    async (type) => {
      const answer = await served.send('POST', '/agents/counter/tasks', '{"payload":1}', { 'content-type': type });
      expect(answer.statusCode).toBe(200);
    },
  );

  it('a compressed body is refused for that reason', async () => {
    const headers = { 'content-type': 'application/json', 'content-encoding': 'gzip' };
    const answer = await served.send('POST', '/agents/counter/tasks', gzipSync('{"payload":1}'), headers);
    expect([answer.statusCode, answer.json().error.message]).toEqual([400, expect.stringMatching(/encoded as "gzip"/)]);
  });

  it('a body that is not UTF-8 is refused, whatever its length is after decoding', async () => {
    // The first three bytes of an emoji are as long as the U+FFFD that would take their place.
    for (const bytes of [[0xe4], [0xf0, 0x9f, 0x98]]) {
      const body = Buffer.concat([Buffer.from('{"payload":"'), Buffer.from(bytes), Buffer.from('"}')]);
      const answer = await served.send('POST', '/agents/counter/tasks', body, { 'content-type': 'application/json' });
      expect([answer.statusCode, answer.json().error?.message]).toEqual([
        400,
        expect.stringMatching(/not valid UTF-8/),
      ]);
    }
    expect(served.node.asked).toEqual([]);
  });

  it('an optional body may be omitted, whatever its type', async () => {
    for (const headers of [{}, { 'content-type': 'application/json' }]) {
      for (const [method, path, status] of [
        ['POST', '/nodes/node-1/lead', 200],
        ['POST', '/agents/counter/tasks/t/retry', 404],
        ['DELETE', '/agents/unknown', 404],
        ['POST', '/nodes/node-1/drain', 200],
        ['DELETE', '/nodes/node-1/drain', 200],
      ] as const) {
        const answer = await served.send(method, path, undefined, headers);
        expect([path, answer.statusCode]).toEqual([path, status]);
      }
    }
  });
});

it('the header Location names a created resource', async () => {
  for (const [count, location] of [
    [1, '/api/v1/cluster/agents/desk'],
    [2, '/api/v1/cluster/agents'],
  ] as const) {
    const answer = await served.send('POST', '/agents/deploy', { agent_type: 'counter', name: 'desk', count });
    expect([answer.statusCode, answer.headers['location']]).toEqual([201, location]);
  }
});

describe('errors', () => {
  it('an error has the form of RFC 9457 if the client accepts that', async () => {
    const answer = await served.send('GET', '/nodes/nobody', undefined, { accept: 'application/problem+json' });
    expect(answer.headers['content-type']).toMatch(/^application\/problem\+json/);
    expect(answer.json()).toEqual({
      type: 'about:blank',
      title: 'Not Found',
      status: 404,
      code: 'nodeUnknown',
      details: { node: 'nobody' },
      detail: expect.stringMatching(/^There is no node "nobody"/),
    });
  });
});

describe('the answer to a task', () => {
  it.each([
    ['text/event-stream', true],
    ['application/json, Text/Event-Stream;q=0.9', true],
    ['text/event-stream;q=0, */*', false],
    ['text/event-streams', false],
  ])('a task with Accept: %s: a stream is %s', async (accept, isStream) => {
    const answer = await served.send('POST', '/agents/counter/tasks', { payload: 1 }, { accept });
    expect(String(answer.headers['content-type']).startsWith('text/event-stream')).toBe(isStream);
  });
});

describe('browsers', () => {
  const events = '/api/v1/cluster/events?follow=false';

  it('a browser follows events with a ticket, which is valid for nothing else', async () => {
    const { ticket, ttl_ms: ttlMs } = (await served.send('POST', '/events/ticket')).json();
    expect(ttlMs).toBe(60_000);
    expect((await served.server.inject({ url: `${events}&ticket=${ticket}` })).statusCode).toBe(200);
    for (const url of [`/api/v1/cluster/status?ticket=${ticket}`, `${events}&ticket=${ticket.slice(0, -2)}`]) {
      expect((await served.server.inject({ url })).statusCode).toBe(401);
    }
    const headers = { authorization: `Bearer ${ticket}` };
    expect((await served.server.inject({ url: '/api/v1/cluster/status', headers })).statusCode).toBe(401);
    expect((await served.server.inject({ url: `${events}&ticket=${served.token}` })).statusCode).toBe(401);
    expect((await served.server.inject({ method: 'POST', url: '/api/v1/cluster/events/ticket' })).statusCode).toBe(401);
  });

  it('a browser may get all events as unnamed messages, with the time before it reconnects', async () => {
    const { ticket } = (await served.send('POST', '/events/ticket')).json();
    const socket = connect((served.server.server.address() as AddressInfo).port, '127.0.0.1');
    let heard = '';
    socket.on('data', (bytes) => {
      heard += bytes;
    });
    // As nginx sends it by default.
    socket.write(`GET /api/v1/cluster/events?named=false&since=4&ticket=${ticket} HTTP/1.0\r\nHost: x\r\n\r\n`);
    await expect.poll(() => heard).toContain('"index":5');
    socket.destroy();
    const [head = '', body = ''] = heard.split(/\r\n\r\n(.*)/s);
    expect(head.toLowerCase()).toContain('x-accel-buffering: no');
    expect(head.toLowerCase()).toContain('cache-control: no-store, no-transform');
    expect(head.toLowerCase()).not.toContain('chunked');
    expect(body).toMatch(/^: conclave\nretry: 1000\n\nid: 5\ndata: \{"index":5/);
  });

  it('pages of other origins are refused unless they are allowed', async () => {
    const asked = { origin: page, 'access-control-request-method': 'POST' };
    const path = '/api/v1/cluster/agents/counter/tasks';
    const closed = await served.server.inject({ method: 'OPTIONS', url: path, headers: asked });
    expect(Object.keys(closed.headers).filter((name) => name.startsWith('access-control'))).toEqual([]);
    const open = await served.node.serve({ corsOrigins: [page] });
    const preflight = await open.inject({ method: 'OPTIONS', url: path, headers: asked });
    expect(preflight.headers).toMatchObject({
      'access-control-allow-origin': page,
      'access-control-allow-methods': 'POST, GET, HEAD, OPTIONS',
      'access-control-allow-headers': expect.stringContaining('Authorization'),
      vary: 'Origin',
    });
    const headers = { ...authorized(), origin: page, accept: 'text/event-stream' };
    for (const payload of [{ payload: 1 }, {}]) {
      const answer = await open.inject({ method: 'POST', url: path, headers, payload });
      expect(answer.headers['access-control-allow-origin']).toBe(page);
    }
    const stranger = await open.inject({ url: events, headers: { ...authorized(), origin: 'https://x.example' } });
    expect(stranger.headers).toMatchObject({ vary: 'Origin' });
    expect(stranger.headers).not.toHaveProperty('access-control-allow-origin');
    await open.close();
  });
});

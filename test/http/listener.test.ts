import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { ApiListener } from '../../node/http/listener.ts';
import { createServer } from '../../node/http/server.ts';
import { MemoryCluster } from '../fixtures/memory-cluster.ts';
import { makeToken } from '../fixtures/tokens.ts';

const origin = 'https://page.example';

async function listening(host = '127.0.0.1') {
  const node = (await MemoryCluster.start()).node();
  const state = { loads: 0, isStopping: false };
  const init = { ...node.services, corsOrigins: [origin], isStopping: () => state.isStopping };
  const load = (server: Parameters<typeof createServer>[1]) => {
    state.loads += 1;
    return createServer(init, server);
  };
  const listener = new ApiListener({ ...init, load, onFailure: (error) => expect.unreachable(String(error)) });
  await listener.listen(host, 0);
  onTestFinished(() => listener.close());
  const { port } = listener.server.address() as AddressInfo;
  return { node, state, listener, port, url: `http://127.0.0.1:${port}` };
}

test('health checks get the same answers before and after the routes are loaded, and load none', async () => {
  const { node, state, listener, url } = await listening();
  const answers = async () => {
    const all = [];
    for (const ready of [true, false]) {
      node.readiness = { ready, reason: ready ? 'it is ready' : 'it is starting' };
      state.isStopping = !ready;
      for (const path of ['/health/live', '/health/ready']) {
        const answer = await fetch(url + path, { headers: ready ? { origin } : {} });
        all.push([answer.status, { ...Object.fromEntries(answer.headers), date: '' }, await answer.text()]);
      }
    }
    return all;
  };
  const before = await answers();
  expect([state.loads, before.map(([status]) => status)]).toEqual([0, [200, 200, 200, 503]]);
  await listener.routes();
  expect(await answers()).toEqual(before);
});

test('the first requests for routes load them once, and keep their bodies', async () => {
  const { node, state, url } = await listening();
  const headers = { authorization: `Bearer ${await makeToken()}` };
  const put = (key: string) => fetch(`${url}/api/v1/kv/${key}`, { method: 'PUT', headers, body: key.repeat(50_000) });
  const answers = await Promise.all(['a', 'b', 'c'].map(put));
  expect([state.loads, ...answers.map(({ status }) => status)]).toEqual([1, 200, 200, 200]);
  expect((await node.send('GET', '/api/v1/kv')).json().keys).toMatchObject(answers.map(() => ({ bytes: 50_000 })));
});

test('data that is no HTTP request is refused in the format of all errors, also as the first request', async () => {
  const { port } = await listening();
  const socket = connect(port, '127.0.0.1');
  socket.write('no request\r\n\r\n');
  expect(await text(socket)).toMatch(/^HTTP\/1.1 400 .*"message":"[^"]*it is no HTTP request/s);
});

test('a port on localhost is open on 127.0.0.1, and a port that is taken is refused', async () => {
  const { listener, port, url } = await listening('localhost');
  expect((await fetch(`${url}/health/live`)).status).toBe(200);
  const other = await listening();
  await once(other.listener.server.close(), 'close');
  await expect(other.listener.listen('127.0.0.1', port)).rejects.toMatchObject({ code: 'EADDRINUSE' });
  await listener.close();
  await expect(fetch(`${url}/health/live`)).rejects.toThrow('fetch failed');
});

import { once } from 'node:events';
import { type AddressInfo, connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ApiListener } from '../../node/http/listener.ts';
import { createServer } from '../../node/http/server.ts';
import { MemoryCluster } from '../fixtures/memory-cluster.ts';
import { makeToken } from '../fixtures/tokens.ts';
import { Served } from './served.ts';

describe('the listener', () => {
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

  it('health checks get the same answers before and after the routes are loaded, and load none', async () => {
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

  it('the first requests for routes load them once, and keep their bodies', async () => {
    const { node, state, url } = await listening();
    const headers = { authorization: `Bearer ${await makeToken()}` };
    const put = (key: string) => fetch(`${url}/api/v1/kv/${key}`, { method: 'PUT', headers, body: key.repeat(50_000) });
    const answers = await Promise.all(['a', 'b', 'c'].map(put));
    expect([state.loads, ...answers.map(({ status }) => status)]).toEqual([1, 200, 200, 200]);
    expect((await node.send('GET', '/api/v1/kv')).json().keys).toMatchObject(answers.map(() => ({ bytes: 50_000 })));
  });

  it('data that is no HTTP request is refused in the format of all errors, also as the first request', async () => {
    const { port } = await listening();
    const socket = connect(port, '127.0.0.1');
    socket.write('no request\r\n\r\n');
    expect(await text(socket)).toMatch(/^HTTP\/1.1 400 .*"message":"[^"]*it is no HTTP request/s);
  });

  it('a port on localhost is open on 127.0.0.1, and a port that is taken is refused', async () => {
    const { listener, port, url } = await listening('localhost');
    expect((await fetch(`${url}/health/live`)).status).toBe(200);
    const other = await listening();
    await once(other.listener.server.close(), 'close');
    await expect(other.listener.listen('127.0.0.1', port)).rejects.toMatchObject({ code: 'EADDRINUSE' });
    await listener.close();
    await expect(fetch(`${url}/health/live`)).rejects.toThrow('fetch failed');
  });
});

describe('probes of orchestrators', () => {
  const served = new Served('/api/v1/cluster');
  const settled = async () => {
    const answer = await served.server.inject('/health/settled');
    return [answer.statusCode, answer.json().reason];
  };

  it('an autoscaler reads the number of agents that wait for capacity', async () => {
    const { cluster } = served;
    await cluster.call('PUT', '/groups/web', {
      type: 'counter',
      replicas: 2,
      constraints: { resources: { cpu: 1.5 } },
    });
    await cluster.pass(2_000);
    const { index } = await cluster.call('GET', '/status');
    expect(await served.json('GET', '/demand')).toEqual({ agents_waiting_for_room: 1, agents_pending: 1, index });
  });

  it('a node has settled when the leader says so, and from then on whenever it is ready', async () => {
    const { node } = served;
    node.intercepts.settling = () => ({ waitsFor: 'an agent lacks a replica' });
    const refusals = await Promise.all([settled(), settled(), settled()]);
    expect(refusals).toEqual(Array(3).fill([503, 'an agent lacks a replica']));
    expect(node.asked).toEqual([{ type: 'settling', node: node.id, consistency: 'leader' }]);

    node.intercepts = {};
    await expect.poll(settled, { timeout: 60_000 }).toEqual([200, '']);
    node.asked.length = 0;
    node.readiness = { ready: false, reason: 'it was asked to stop' };
    expect(await settled()).toEqual([503, 'it was asked to stop']);
    node.readiness = undefined;
    expect([await settled(), node.asked]).toEqual([[200, ''], []]);
  });

  it('a node that stops closes each connection after its answer', async () => {
    let isStopping = false;
    const server = await served.node.serve({ isStopping: () => isStopping });
    expect((await server.inject('/health/live')).headers.connection).not.toBe('close');
    isStopping = true;
    expect((await server.inject('/health/live')).headers.connection).toBe('close');
    await server.close();
  });
});

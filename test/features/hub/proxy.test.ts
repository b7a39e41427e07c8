import { describe, expect, test } from 'vitest';
import { hubErrors } from '../../../node/features/hub/errors.ts';
import { serveCall } from '../../../node/features/hub/host.ts';
import { Breakers } from '../../../node/features/hub/http/state.ts';
import type { CallRequest } from '../../../node/kernel/interface/effect.ts';
import { register, registrantNetworks } from '../../fixtures/container.ts';
import { Served } from '../../http/served.ts';

const served = new Served('/api/v1/cluster');
const answer = { status: 200, headers: {}, body: new Uint8Array(0) };
const never = (): boolean => false;

const get = (path: string, headers: Record<string, string> = {}) =>
  served.server.inject({
    url: `/api/v1/cluster${path}`,
    headers: { authorization: `Bearer ${served.token}`, ...headers },
  });

function callOf(path: string): CallRequest {
  const headers = { authorization: `Bearer ${served.token}` };
  return { method: 'GET', url: `/api/v1/cluster${path}`, headers, body: new Uint8Array(0), address: '10.0.0.9' };
}

describe('the way to a container', () => {
  test('a node that does not reach the container asks one that does, which takes the request no further', async () => {
    const { cluster } = served;
    await cluster.add(registrantNetworks);
    const { id, answers, calls } = await register(cluster, 'worker');
    answers['/status?a=b'] = { well: true };
    expect((await get('/proxy/containers/worker/status?a=b', { cookie: 'c=d' })).json()).toEqual({ well: true });
    const [asked] = served.node.askedFor('nodeCall');
    const url = `/api/v1/cluster/proxy/containers/${id}/status?a=b`;
    expect(asked).toMatchObject({ node: cluster.node(2).id, call: { url } });
    expect(Object.keys(asked?.call.headers ?? {})).toEqual(['authorization']);
    expect(calls.findLast(({ path }) => path === '/status?a=b')?.headers).not.toHaveProperty('cookie');
    expect(await serveCall(served.server, asked?.call as CallRequest, 30_000)).toMatchObject({
      result: { status: 508 },
    });
  });

  test('a container that no node reaches is an error with its state', async () => {
    const { cluster } = served;
    await cluster.add(registrantNetworks);
    (await register(cluster, 'worker', { lease_ms: 10_000 })).close();
    await cluster.until(async () => (await cluster.call('GET', '/registrants/worker')).state === 'inactive');
    const { error } = (await get('/proxy/containers/worker/status')).json();
    expect(error).toMatchObject({ code: 'proxyFailed', message: expect.stringContaining('it is inactive') });
  });
});

describe("a call to this node's API", () => {
  test('a refused stream does not stay among the followers of the events', async () => {
    const server = await served.node.serve({ eventStream: { subscribersMax: 1 } });
    for (let tries = 0; tries < 2; tries++) {
      await expect
        .poll(() => serveCall(server, callOf('/events'), 30_000))
        .toMatchObject({ error: { code: 'proxyRefused' } });
    }
    await server.close();
  });

  test('a route that does not answer in time is given up', async () => {
    const server = await served.node.serve({ ask: () => new Promise(() => {}) });
    expect(await serveCall(server, callOf('/status'), 10)).toMatchObject({ error: { code: 'proxyRefused' } });
    await server.close();
  });
});

describe('circuit breakers', () => {
  const silent = () => Promise.reject(hubErrors.proxyFailed({ target: 'a', reason: 'it is silent' }));
  const codeOf = (call: Promise<unknown>) =>
    call.then(
      () => 'ok',
      ({ code }) => code,
    );

  test('an open breaker lets a request through after its pause, and closes if that is answered', async () => {
    const breakers = new Breakers({ failuresMax: 2, halfOpenAfterMs: 20, breakersMax: 8 });
    for (let tries = 0; tries < 2; tries++) expect(await codeOf(breakers.run('a', silent, never))).toBe('proxyFailed');
    expect(breakers.views()).toMatchObject([{ state: 'open', failed: 2 }]);
    await expect.poll(() => codeOf(breakers.run('a', async () => answer, never))).toBe('ok');
    expect(breakers.views()).toMatchObject([{ state: 'closed', answered: 1 }]);
  });

  test("a client's mistakes do not open a breaker", async () => {
    const breakers = new Breakers({ failuresMax: 1, halfOpenAfterMs: 60_000, breakersMax: 8 });
    const refused = () => Promise.reject(hubErrors.proxyRefused({ reason: 'too large' }));
    for (let tries = 0; tries < 2; tries++)
      expect(await codeOf(breakers.run('a', refused, never))).toBe('proxyRefused');
  });

  test('the breaker that was not used for the longest time is evicted', async () => {
    const breakers = new Breakers({ failuresMax: 1, halfOpenAfterMs: 60_000, breakersMax: 2 });
    for (const target of ['a', 'b', 'a', 'c']) await breakers.run(target, async () => answer, never);
    expect(breakers.views().map(({ target }) => target)).toEqual(['a', 'c']);
  });
});

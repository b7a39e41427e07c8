import { generateKeyPairSync } from 'node:crypto';
import { decodeJwt } from 'jose';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { verifierOf } from '../../../node/features/accounts/http/password-key.ts';
import { MinuteLimit, signToken } from '../../../node/features/earlier/http/login.ts';
import { clusterRoutes } from '../../../node/features/earlier/http.ts';
import { errors } from '../../../node/kernel/model/errors.ts';
import { startContainer } from '../../fixtures/container.ts';
import { makeToken } from '../../fixtures/tokens.ts';
import { accountOf, EarlierNode, password, tokenOf } from './earlier-node.ts';

const at = new EarlierNode();
const calls = clusterRoutes.map(({ method, url }) => ({
  method,
  path: url.replace('/api/v1/cluster', '').replace(':id', 'a'),
}));
const logIn = (payload: object | string, route = 'login', remoteAddress = '127.0.0.1') =>
  at.server.inject({ method: 'POST', url: `/api/v1/auth/${route}`, payload, remoteAddress });

/** Registers a container as `admin`, and returns a function that sends its heartbeat. */
async function registered() {
  const { port } = await startContainer({ '/health': { agent_id: 'a' } });
  const answer = await at.server.inject({
    method: 'POST',
    url: '/api/v1/cluster/containers/register',
    headers: { authorization: `Bearer ${await tokenOf('admin')}` },
    payload: { container_name: 'a', host_address: '127.0.0.1', api_port: port },
    // It does not count among the changes of the test's own address.
    remoteAddress: '127.0.0.3',
  });
  const id = answer.json().container_id;
  return (token: string) =>
    at.send('POST', `/containers/${id}/heartbeat`, { container_id: id, health_score: 1 }, token);
}

afterEach(() => void vi.useRealTimers());

describe('the login', () => {
  it('a body that is not UTF-8 is refused', async () => {
    const answer = await logIn(Buffer.from('{"email":"a@b.c","password":"\xf0\x9f\x98"}', 'latin1'));
    expect([answer.statusCode, answer.body]).toEqual([400, expect.stringMatching(/not valid UTF-8/)]);
  });

  it('accounts that share a login are told apart by their passwords (fault 2)', async () => {
    const admin = accountOf('admin', 'admin@trading.system');
    const verifier = await verifierOf('only for site 1', admin.verifier.salt);
    await at.cluster.call('DELETE', '/accounts/admin');
    await at.addAccount(admin);
    await at.addAccount({ ...admin, name: 'site-1', role: 'task', verifier });
    const site = (await logIn({ email: 'admin@trading.system', password: 'only for site 1' })).json();
    const byForm = (await logIn('username=admin&password=correct+horse&grant_type=password', 'token')).json();
    expect([site, byForm].map(({ access_token: token }) => decodeJwt(token).sub)).toEqual(['site-1', admin.name]);
    expect((await at.send('POST', '/actions', { action: 'optimize' }, site.access_token)).status).toBe(403);
    expect((await at.send('POST', '/actions', { action: 'optimize' }, byForm.access_token)).status).toBe(200);
  });

  it('there is no default account, and its absence looks like a wrong password (fault 1)', async () => {
    const wrong = await logIn({ email: 'admin', password: 'wrong' });
    await at.cluster.call('DELETE', '/accounts/admin');
    const unknown = await logIn({ email: 'admin', password });
    expect([unknown.statusCode, unknown.body]).toEqual([401, wrong.body]);
  });

  it('attempts that are sent together get no more than ten guesses, and other addresses are not locked out', async () => {
    const answers = await Promise.all(Array.from({ length: 13 }, () => logIn({ email: 'admin', password: 'guess' })));
    expect(answers.map(({ statusCode }) => statusCode).sort()).toEqual([...Array(10).fill(401), 429, 429, 429]);
    expect((await logIn({ email: 'admin', password })).json()).toMatchObject({ error: 'Rate limit exceeded' });
    expect((await logIn({ email: 'admin', password }, 'login', '127.0.0.2')).statusCode).toBe(200);
  });

  it('a malformed login gets 422 with a list that repeats no value', async () => {
    const answer = await logIn({ password: ['secret'] });
    expect(answer.statusCode).toBe(422);
    expect(answer.json().detail).toEqual([
      { type: 'missing', msg: 'Field required', loc: ['body', 'email'] },
      { type: 'string_type', msg: 'Input should be a valid string', loc: ['body', 'password'] },
    ]);
  });
});

describe('the token of a login', () => {
  const endings: Record<string, () => unknown> = {
    'after 24 hours': () => vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 86_401_000 }),
    'with its account': () => at.cluster.call('DELETE', '/accounts/admin'),
    'when the same password is set again': () => at.cluster.call('PUT', '/accounts/admin/password', { password }),
  };

  it.each(Object.entries(endings))('ends %s: 401, and 403 for a heartbeat', async (_when, end) => {
    const beat = await registered();
    const token = await tokenOf('admin');
    expect((await beat(token)).status).toBe(200);
    await end();
    expect((await at.send('GET', '/status', undefined, token)).body.detail).toContain('is not valid');
    expect([(await at.send('GET', '/status', undefined, token)).status, (await beat(token)).status]).toEqual([
      401, 403,
    ]);
  });

  it('cannot be made from what the log has (faults 4, 5)', async () => {
    const forged = await signToken(accountOf('admin'), generateKeyPairSync('ed25519').privateKey);
    expect((await at.send('GET', '/containers', undefined, forged)).status).toBe(401);
  });

  it("a container with the earlier manager's token gets 403, but not while no leader answers", async () => {
    const beat = await registered();
    expect((await beat('eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.e30.c2ln')).status).toBe(403);
    at.node.intercepts.accounts = () => errors.notLeader({ leader: '' });
    expect((await beat(await tokenOf('task'))).status).toBe(503);
  });
});

describe('who may do what (fault 3)', () => {
  const read = calls.filter(({ method }) => method === 'GET').map(({ path }) => `GET ${path}`);
  const task = [
    ...read,
    'POST /containers/register',
    'POST /containers/a/heartbeat',
    'DELETE /containers/a',
    'POST /communication/message',
  ];
  const operate = [...task, 'POST /agents/deploy', 'POST /agents/a/migrate', 'POST /actions', 'POST /discovery/scan'];

  it.each([
    ['read', read],
    ['task', task],
    ['operate', operate],
    ['admin', operate],
  ] as const)('the role %s has its routes and no others', async (role, routes) => {
    const token = await tokenOf(role);
    const allowed: string[] = [];
    for (const { method, path } of calls)
      if (![401, 403].includes((await at.send(method, path, undefined, token)).status))
        allowed.push(`${method} ${path}`);
    expect(allowed.sort()).toEqual(routes.toSorted());
  });

  it('every route answers 401 without a token, and asks the node nothing', async () => {
    for (const { method, path } of calls) expect((await at.send(method, path, undefined, '')).status, path).toBe(401);
    expect(at.node.asked).toEqual([]);
  });

  it('an address makes 60 changes a minute; reads and heartbeats go on', async () => {
    const beat = await registered();
    const token = await tokenOf('admin');
    const change = () => at.send('POST', '/actions', { action: 'optimize' }, token);
    for (let n = 0; n < 60; n++) expect((await change()).status).toBe(200);
    const body = { error: expect.any(String), message: expect.any(String), retry_after: expect.any(Number) };
    expect(await change()).toMatchObject({ status: 429, body });
    expect([(await at.send('GET', '/containers')).status, (await beat(token)).status]).toEqual([200, 200]);
  });

  it('a limit ends with its minute', () => {
    vi.useFakeTimers({ toFake: ['performance'] });
    const limit = new MinuteLimit(1, 'calls');
    for (let minute = 0; minute < 2; minute++) {
      limit.check('a');
      limit.count('a');
      expect(() => limit.check('a')).toThrow('Try again in 60 s');
      vi.advanceTimersByTime(60_000);
    }
  });
});

describe('the two APIs on one port', () => {
  it("a token of Conclave gets on each of these paths exactly what it gets without the earlier system's API", async () => {
    const plain = await at.node.serve({ loadExtension: undefined });
    // Both get the answer to one deployment.
    const headers = { authorization: `Bearer ${await makeToken()}`, 'idempotency-key': 'once' };
    await at.node.send('POST', '/api/v1/cluster/agents/deploy', { agent_type: 'counter', odd: 1 }, headers);
    await at.cluster.pass(5_000);
    for (const { method, path } of calls) {
      const request = { method, url: `/api/v1/cluster${path}`, headers, payload: { agent_type: 'counter', odd: 1 } };
      const [both, alone] = await Promise.all([at.server.inject(request), plain.inject(request)]);
      expect([both.statusCode, both.body], path).toEqual([alone.statusCode, alone.body]);
    }
    expect((await plain.inject('/health')).statusCode).toBe(404);
    expect((await at.send('GET', '/status', undefined, '')).body.error.code).toBe('tokenMissing');
  });

  it("the token of a login opens none of Conclave's own routes, and no orchestrator routes exist (faults 9, 10)", async () => {
    expect(await at.send('GET', '/accounts')).toEqual({ status: 404, body: { detail: 'Not Found' } });
    const headers = { authorization: `Bearer ${await tokenOf('admin')}` };
    const statusOf = async (url: string, method: 'GET' | 'POST' = 'GET') =>
      (await at.server.inject({ method, url, headers })).statusCode;
    expect([await statusOf('/metrics'), await statusOf('/api/v1/kv/a'), await statusOf('/health/live')]).toEqual([
      401, 401, 200,
    ]);
    for (const path of ['register', 'a/control'])
      expect(await statusOf(`/api/orchestrators/${path}`, 'POST')).toBe(404);
    expect(at.node.asked).toEqual([]);
  });
});

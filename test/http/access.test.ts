import { generateKeyPairSync } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { allRoutes } from '../../node/http/routes/all-routes.ts';
import type { Route } from '../../node/http/routes/route.ts';
import { registrantNetworks, startContainer } from '../fixtures/container.ts';
import { MemoryCluster } from '../fixtures/memory-cluster.ts';
import { counterSource } from '../fixtures/memory-runner.ts';
import { makeToken, publicKeyPem, tokenWith } from '../fixtures/tokens.ts';
import { Served } from './served.ts';

const served = new Served('', { variables: registrantNetworks });
const cluster = '/api/v1/cluster';
const guarded = allRoutes.filter((route) => !route.open);
const nameOf = ({ method, url }: Route): string => `${method} ${url.replace(cluster, '')}`;
const pathOf = ({ url }: Route): string => url.replaceAll(/:\w+|\*/g, 'a');

async function ask(token: string, method: Route['method'], url: string) {
  return served.server.inject({ method, url, headers: { authorization: `Bearer ${token}` } });
}

/** The routes that a token may use, with `a` for every name in a path. */
async function allowedFor(token: string): Promise<string[]> {
  const allowed: string[] = [];
  // The other routes need the agent.
  const deletes = (route: Route): number => Number(nameOf(route) === 'DELETE /agents/:agent');
  for (const route of guarded.toSorted((a, b) => deletes(a) - deletes(b))) {
    const url = pathOf(route) + (route.url.endsWith('/events') ? '?follow=false' : '');
    const asked = served.node.asked.length;
    const { statusCode } = await ask(token, route.method, url);
    expect(statusCode, nameOf(route)).not.toBe(401);
    if (statusCode !== 403) allowed.push(nameOf(route));
    else expect(served.node.asked.slice(asked).filter(({ type }) => type !== 'agent')).toEqual([]);
  }
  return allowed.sort();
}

/** Written out, so that a new route fails here until somebody has chosen its role. */
const open = [
  'GET /health/live',
  'GET /health/ready',
  'GET /health/settled',
  'GET /health/fingerprints',
  'GET /openapi.json',
  'GET /.well-known/agent-card.json',
  'GET /a2a/:flow/.well-known/agent-card.json',
];
const read = [
  // Each method or tool needs the role of the route that does the same: see protocols/.
  'POST /a2a',
  'POST /a2a/:flow',
  'POST /mcp',
  'GET /metrics',
  'GET /status',
  'GET /nodes',
  'GET /nodes/:node',
  'GET /nodes/:node/drain',
  'GET /rebalance',
  'GET /demand',
  'GET /timeouts',
  'GET /api/v1/providers',
  'GET /api/v1/usage',
  'GET /agents',
  'GET /agents/:agent',
  'GET /agents/:agent/state',
  'GET /agent-summaries',
  'GET /agents/:agent/explain',
  'GET /agents/:agent/rows',
  'GET /agents/:agent/history',
  'GET /agents/:agent/output',
  'GET /agents/:agent/mailbox',
  'GET /agents/:agent/unfinished',
  'GET /agents/:agent/forks',
  'GET /agents/:agent/forks/:fork',
  'GET /agents/:agent/tasks',
  'GET /types',
  'GET /types/:type',
  'GET /api/v1/flows',
  'GET /api/v1/runs',
  'GET /api/v1/flows/:flow/runs/:run',
  'GET /api/v1/flows/:flow/runs/:run/events',
  'GET /api/v1/flows/:flow/runs/:run/chart',
  'GET /api/v1/approvals',
  'GET /groups',
  'GET /groups/:group',
  'GET /sites',
  'GET /sites/:site',
  'GET /home',
  'GET /discovery',
  'GET /registrants',
  'GET /registrants/:registrant',
  'GET /events',
  'GET /token',
  'GET /api/v1/kv',
  'GET /api/v1/kv/*',
  'POST /events/ticket',
  'POST /plan',
  'GET /hub/stats',
  'GET /hub/breakers',
  'GET /proxy/containers/:container/*',
  // The target checks the caller's role itself.
  'GET /proxy/nodes/:node/*',
  'POST /proxy/nodes/:node/*',
  'PUT /proxy/nodes/:node/*',
  'DELETE /proxy/nodes/:node/*',
  'POST /types/:type/compare',
];
const task = [
  ...read,
  'POST /agents/:agent/tasks',
  'POST /agents/:agent/tasks/:task/retry',
  'DELETE /agents/:agent/tasks/:task',
  'POST /topics/:topic',
  'POST /api/v1/flows/:flow/runs',
  'POST /api/v1/flows/:flow/runs/:run/events/:name',
  'POST /registrants/:registrant/heartbeat',
  'DELETE /registrants/:registrant',
  'POST /hub/messages',
  'GET /hub/messages/:message',
  'GET /hub/inboxes/:container',
  'POST /hub/inboxes/:container/messages/:receipt',
  'DELETE /hub/inboxes/:container/messages/:receipt',
  'PUT /hub/inboxes/:container/topics',
  'PUT /hub/inboxes/:container/key',
  'GET /hub/inboxes/:container/key',
];
const operate = [
  ...task,
  'POST /registrants',
  'POST /discovery/scan',
  'POST /agents/deploy',
  'DELETE /agents/:agent',
  'POST /agents/:agent/migrate',
  'DELETE /agents/:agent/migration',
  'PUT /agents/:agent/topics',
  'POST /api/v1/blobs',
  'POST /types/:type/upgrade',
  'DELETE /types/:type/upgrade',
  'POST /api/v1/flows/:flow/runs/:run/cancel',
  'POST /api/v1/flows/:flow/runs/:run/retry',
  'DELETE /api/v1/flows/:flow/runs/:run',
  'POST /api/v1/approvals/:approval',
  'PUT /api/v1/flows/:flow',
  'DELETE /api/v1/flows/:flow',
  'PUT /groups/:group',
  'DELETE /groups/:group',
  'PUT /sites/:site/groups/:name',
  'DELETE /sites/:site/groups/:name',
  'POST /sites/:site/types/:name/upgrade',
  'POST /nodes/:node/drain',
  'DELETE /nodes/:node/drain',
  'POST /nodes/:node/lead',
  'POST /plan/apply',
  'PUT /rebalance',
  'PUT /timeouts',
  'POST /rebalance',
  'POST /proxy/containers/:container/*',
  'PUT /proxy/containers/:container/*',
  'DELETE /proxy/containers/:container/*',
  'PUT /api/v1/kv/*',
  'DELETE /api/v1/kv/*',
];
const admin = [
  ...operate,
  'POST /agents/:agent/recover',
  'DELETE /agents/:agent/forks/:fork',
  'POST /backups',
  'GET /backups',
  'GET /backups/schedule',
  'PUT /backups/schedule',
  'DELETE /backups/schedule',
  'GET /api/v1/secrets',
  'PUT /api/v1/secrets/:name',
  'DELETE /api/v1/secrets/:name',
  'PUT /api/v1/providers/:name',
  'DELETE /api/v1/providers/:name',
  'GET /accounts',
  'POST /accounts',
  'PUT /accounts/:account/password',
  'DELETE /accounts/:account',
  'DELETE /nodes/:node',
  'GET /invitations',
  'POST /invitations',
  'DELETE /invitations/:invitation',
  'POST /sites/invitations',
  'DELETE /sites/:site',
  'POST /home',
  'PUT /home/allowance',
  'PUT /home/addresses',
  'DELETE /home',
  'GET /audit',
  'GET /restore',
  'POST /restore/steps',
  'PUT /restore/checkpoints/:name',
  'GET /keys',
  'GET /keys/files',
  'POST /keys/rotate',
  'POST /keys/retire',
  'GET /tokens',
  'POST /tokens',
  'DELETE /tokens/:token',
];

/** What each right allows by itself. */
const byRight = {
  metrics: ['GET /token', 'GET /metrics'],
  approve: ['GET /token', 'GET /api/v1/approvals', 'POST /api/v1/approvals/:approval'],
  register: [
    'GET /token',
    'POST /registrants',
    // The others are for the container's owner only.
    'POST /registrants/:registrant/heartbeat',
    'DELETE /registrants/:registrant',
    'GET /hub/inboxes/:container',
    'POST /hub/inboxes/:container/messages/:receipt',
    'DELETE /hub/inboxes/:container/messages/:receipt',
    'PUT /hub/inboxes/:container/key',
  ],
};

describe('roles', () => {
  it('the server has no route beside those that this matrix tries', () => {
    const methods = served.server.printRoutes().match(/\b(GET|POST|PUT|PATCH|DELETE)\b/g);
    expect(methods).toHaveLength(allRoutes.length);
  });

  it('a request without a token has the open routes and no others', async () => {
    const answered: string[] = [];
    for (const route of allRoutes) {
      const { statusCode } = await served.server.inject({ method: route.method, url: pathOf(route) });
      if (statusCode !== 401) answered.push(nameOf(route));
    }
    expect(answered.sort()).toEqual(open.toSorted());
  });

  it.each(Object.entries({ read, task, operate, admin }))(
    'the role %s has its routes and no others',
    async (role, routes) => {
      expect(await allowedFor(await tokenWith({ role }))).toEqual(routes.toSorted());
    },
  );

  it('a token of the first release may use every route, whatever other claims it has', async () => {
    expect(await allowedFor(await makeToken({ claims: { role: 'billing' } }))).toEqual(guarded.map(nameOf).sort());
  });

  it('a refusal names the role that is needed', async () => {
    const { error } = (await ask(await tokenWith({ role: 'task' }), 'DELETE', `${cluster}/agents/a`)).json();
    expect(error).toMatchObject({ code: 'roleForbids', details: { role: 'task', needed: 'operate' } });
  });

  it.each([
    {},
    { rights: [] },
    { rights: 'metrics' },
    { role: 'read', rights: ['all'] },
    { rights: ['register'] },
    { role: 'read', container: 'a' },
    { role: 'root', rights: ['metrics'] },
    { role: 'root' },
    { role: 'read', agent: ['a'] },
    { role: 'read', agent: 'a', agent_type: 't' },
  ])('a limited token with the claims %j is invalid', async (claims) => {
    expect((await ask(await tokenWith(claims), 'GET', `${cluster}/status`)).statusCode).toBe(401);
  });

  it('a caller learns its own name, role and limits', async () => {
    const answer = await ask(await tokenWith({ role: 'task', agent: 'a' }), 'GET', `${cluster}/token`);
    expect(answer.json()).toEqual({
      name: 'operator',
      role: 'task',
      rights: [],
      container: null,
      agent: 'a',
      type: null,
      expires_ms: expect.any(Number),
    });
  });
});

describe('rights', () => {
  const byRole = Object.entries({ none: [], read, task, operate, admin });
  const matrix = byRole.flatMap(([role, ofRole]) =>
    Object.entries(byRight).map(([right, ofRight]) => ({ role, right, routes: new Set([...ofRole, ...ofRight]) })),
  );

  it.each(matrix)('the role $role with the right $right has the routes of both, and no others', async (cell) => {
    const { role, right, routes } = cell;
    const claims = { ...(role !== 'none' && { role }), ...(right === 'register' && { container: 'a' }) };
    expect(await allowedFor(await tokenWith({ ...claims, rights: [right] }))).toEqual([...routes].sort());
  });

  it('a right keeps to the type of its token', async () => {
    const token = await tokenWith({ rights: ['approve', 'metrics'], agent_type: 'b' });
    expect(await allowedFor(token)).toEqual(byRight.approve.toSorted());
  });

  it('the right to register is for one name, and for a container that can confirm its id', async () => {
    served.token = await tokenWith({ role: 'task', rights: ['register'], container: 'worker-1' });
    const { url } = await startContainer();
    const register = async (said: object) =>
      (await served.send('POST', `${cluster}/registrants`, { url, ...said })).json().error?.code;
    expect(await register({ name: 'worker-2' })).toBe('scopeForbids');
    expect(await register({ name: 'worker-1', protocol: 'earlier' })).toBe('roleForbids');
    expect(served.node.asked).toEqual([]);
    expect(await register({ name: 'worker-1' })).toBeUndefined();
  });

  it('a refusal names the right that would do', async () => {
    const { error } = (await ask(await tokenWith({ role: 'task' }), 'POST', `${cluster}/registrants`)).json();
    expect(error.message).toContain('"conclave token --register <name>"');
  });
});

describe('tokens that end early', () => {
  it('a token that was accepted is refused once it is revoked', async () => {
    await served.cluster.listToken('one');
    const token = await tokenWith({ role: 'read', jti: 'one' });
    expect((await ask(token, 'GET', `${cluster}/status`)).statusCode).toBe(200);
    await served.cluster.call('DELETE', '/tokens/one');
    expect((await ask(token, 'GET', `${cluster}/status`)).json().error.message).toContain('it was revoked');
  });

  it('a node with two public keys accepts the tokens of both, and no others', async () => {
    const [next, other] = [generateKeyPairSync('ed25519'), generateKeyPairSync('ed25519')];
    const tokenPublicKeyPem = `${publicKeyPem}\r\n${next.publicKey.export({ type: 'spki', format: 'pem' })}`;
    served.server = await (await MemoryCluster.start({ tokenPublicKeyPem })).node().api.routes();
    const tokens = await Promise.all([
      makeToken(),
      makeToken({ key: next.privateKey }),
      makeToken({ key: other.privateKey }),
    ]);
    const answers = await Promise.all(tokens.map((token) => ask(token, 'GET', `${cluster}/status`)));
    expect(answers.map(({ statusCode }) => statusCode)).toEqual([200, 200, 401]);
  });
});

describe('a token for one agent or type', () => {
  const naming = (routes: string[], part: RegExp): string[] =>
    ['GET /token', 'POST /mcp', ...routes.filter((one) => part.test(one))].sort();

  it('a token for an agent has the routes of its role that name this agent', async () => {
    expect(await allowedFor(await tokenWith({ role: 'task', agent: 'a' }))).toEqual(naming(task, /:agent/));
    expect(await allowedFor(await tokenWith({ role: 'admin', agent: 'b' }))).toEqual(['GET /token', 'POST /mcp']);
  });

  it('a token for a type has the routes that name this type or one of its agents', async () => {
    await served.cluster.deploy('a', { agent_type: 'a', source: counterSource });
    // These routes show such a token only the flows of its type: see flows/run-routes.test.ts.
    const ofFlows = /\/runs|\/approvals|\/a2a|GET \/api\/v1\/flows$/;
    expect(await allowedFor(await tokenWith({ role: 'operate', agent_type: 'a' }))).toEqual(
      naming(operate, new RegExp(`:agent|:type|${ofFlows.source}`)),
    );
    expect(await allowedFor(await tokenWith({ role: 'admin', agent_type: 'b' }))).toEqual(naming(admin, ofFlows));
  });

  it('a token for a type does not tell an unknown agent from one of another type', async () => {
    const answer = await ask(await tokenWith({ role: 'read', agent_type: 't' }), 'GET', `${cluster}/agents/a`);
    expect(answer.json().error.code).toBe('scopeForbids');
  });
});

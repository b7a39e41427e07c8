import { Client, StreamableHTTPClientTransport } from '@modelcontextprotocol/client';
import { expect, onTestFinished, test } from 'vitest';
import { toolsOf } from '../../../node/features/protocols/http/mcp.ts';
import { allRoutes } from '../../../node/http/routes/all-routes.ts';
import { tokenWith } from '../../fixtures/tokens.ts';
import { agentView } from '../../fixtures/views.ts';
import { echo, flowsBehindServers, twice } from './listening.ts';

const modern = { pin: '2026-07-28' };

async function connect(url: string, token: string, mode: 'legacy' | typeof modern = modern) {
  const client = new Client({ name: 'test', version: '1' }, { versionNegotiation: { mode } });
  const headers = { authorization: `Bearer ${token}`, 'x-request-id': 'of-the-client' };
  await client.connect(new StreamableHTTPClientTransport(new URL('/mcp', url), { requestInit: { headers } }));
  onTestFinished(() => client.close());
  return {
    tools: async () => (await client.listTools()).tools,
    async call(name: string, given: Record<string, unknown> = {}) {
      const { content, isError } = await client.callTool({ name, arguments: given });
      const answer = JSON.parse(content[0]?.type === 'text' ? content[0].text : '');
      expect(isError).toBe(answer.error?.code !== undefined);
      return answer;
    },
  };
}

test.each([
  ['read', {}],
  ['task', {}],
  ['operate', {}],
  ['admin', {}],
  ['read', { rights: ['approve'] }],
  ['operate', { agent: 'a' }],
  ['operate', { agent_type: 'a' }],
])('the role %s with the scope %j is offered exactly the tools that the guard lets it call', async (role, scope) => {
  const { node, listen } = await flowsBehindServers();
  // The guard looks the agent up for each tool, also after the one that deletes it.
  node.intercepts.agent = () => agentView('a', { type: 'a' });
  const { tools, call } = await connect((await listen()).url, await tokenWith({ role, ...scope }));
  const allowed: string[] = [];
  for (const { listed, places } of toolsOf(allRoutes)) {
    const path = [...places].filter(([, place]) => place === 'params').map(([name]) => [name, 'a']);
    const { error } = await call(listed.name, Object.fromEntries(path));
    if (!['roleForbids', 'scopeForbids'].includes(error?.code)) allowed.push(listed.name);
  }
  expect(allowed).toContain('get_agent_state');
  expect((await tools()).map(({ name }) => name)).toEqual(allowed);
});

test('only tools that read say so, and no tool reaches secrets or takes code', () => {
  for (const { listed, route, places } of toolsOf(allRoutes)) {
    expect(listed.annotations?.readOnlyHint, listed.name).toBe(route.method === 'GET');
    expect(route.url).not.toMatch(/secret|provider|key|token|ticket|invitation|account|backup|kv|proxy/);
    expect(places.has('source')).toBe(false);
  }
});

test.each([modern, 'legacy' as const])(
  'a client of %j starts a run, answers its approvals, and reads the result',
  async (mode) => {
    const { cluster, listen, audit } = await flowsBehindServers();
    cluster.deploy('twice', [twice]);
    const { call } = await connect((await listen()).url, await tokenWith({ role: 'task', rights: ['approve'] }), mode);
    expect(await call('start_run', { flow: 'twice', id: 'r' })).toMatchObject({ id: 'r', started_by: 'operator' });
    for (const question of ['First?', 'Second?']) {
      await expect.poll(() => call('list_approvals'), { timeout: 60_000 }).toMatchObject({ approvals: [{ question }] });
      await call('answer_approval', { approval: (await call('list_approvals')).approvals[0].id, approved: true });
    }
    const { result } = await call('get_run', { flow: 'twice', run: 'r', wait_ms: 25_000 });
    expect(result).toMatchObject([{ approved: true }, { approved: true }]);
    expect((await audit())[0].requester).toMatchObject({
      name: 'operator',
      address: '127.0.0.1',
      request_id: 'of-the-client',
    });
  },
);

test('no role lets a model answer an approval', async () => {
  const { node, listen } = await flowsBehindServers();
  const { call, tools } = await connect((await listen()).url, await tokenWith({ role: 'admin' }));
  expect((await tools()).map(({ name }) => name)).not.toContain('answer_approval');
  const { error } = await call('answer_approval', { approval: 'a', approved: true });
  expect(error).toMatchObject({ code: 'roleForbids', message: expect.stringContaining('the right approve') });
  expect(node.asked).toEqual([]);
});

test('wrong arguments are refused in the words of the route, and no name leads to another route', async () => {
  const { node, listen } = await flowsBehindServers();
  const { call } = await connect((await listen()).url, await tokenWith({ role: 'admin' }));
  const refusal = async (name: string, given: Record<string, unknown>) => (await call(name, given)).error.message;
  expect(await refusal('list_agents', { limit: 0 })).toContain('"limit" must be a whole number');
  expect(await refusal('deploy_agents', { agent_type: 'counter', source: 'code' })).toContain('no argument "source"');
  expect(await refusal('list_events', { follow: 'true' })).toContain('no argument "follow"');
  for (const agent of ['', '..', undefined]) expect(await refusal('get_agent', { agent })).toContain('"agent" must be');
  expect(await refusal('get_agent', { agent: '../tokens' })).toContain('"agent" must be');
  await expect(call('list_tokens')).rejects.toThrow('no tool "list_tokens"');
  expect(node.asked).toEqual([]);
});

test('a page needs an allowed origin, a header has to match the body, and long numbers stay as they are', async () => {
  const { cluster, listen } = await flowsBehindServers();
  cluster.deploy('echo', [echo]);
  const { server } = await listen({ corsOrigins: ['https://desk.example'] });
  const _meta = {
    'io.modelcontextprotocol/protocolVersion': modern.pin,
    'io.modelcontextprotocol/clientCapabilities': {},
  };
  const params = { name: 'start_run', arguments: { flow: 'echo', id: 'r', input: [0] }, _meta };
  const payload = JSON.stringify({ jsonrpc: '2.0', id: 1, method: 'tools/call', params }).replace(
    '[0]',
    '[0.12345678901234567890]',
  );
  const usual = {
    authorization: `Bearer ${await tokenWith({ role: 'task' })}`,
    accept: 'application/json, text/event-stream',
    'content-type': 'application/json',
    'mcp-protocol-version': modern.pin,
    'mcp-method': 'tools/call',
    'mcp-name': 'start_run',
  };
  const status = async (headers: object) =>
    (await server.inject({ method: 'POST', url: '/mcp', payload, headers: { ...usual, ...headers } })).statusCode;
  expect(await status({ origin: 'http://other.example', host: 'other.example' })).toBe(403);
  expect(await status({ 'mcp-name': 'list_runs' })).toBe(400);
  expect((await cluster.service.runs({}, 1)).items).toEqual([]);
  expect(await status({ origin: 'https://desk.example' })).toBe(200);
  expect((await cluster.service.detail({ agent: 'echo-1', run: 'r' })).input).toBe('[0.12345678901234567890]');
});

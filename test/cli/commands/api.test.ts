import { beforeAll, describe, expect, test } from 'vitest';
import { runCommandLine } from '../../../node/cli/program.ts';
import { Printed } from '../run.ts';

async function api(...words: string[]) {
  const console = { out: new Printed(), err: new Printed() };
  const code = await runCommandLine(['api', ...words], console);
  return { code, out: console.out.text, err: console.err.text };
}

describe('conclave api', () => {
  beforeAll(async () => {
    const { buildAll, isStale } = await import(new URL('../../../scripts/build.js', import.meta.url).href);
    if (isStale()) await buildAll();
  });

  test('conclave api lists every route and object without a cluster', async () => {
    const { code, out } = await api();
    expect(code).toBe(0);
    expect(out).toMatch(/^Agents:\n(.+\n)* {2}POST \/api\/v1\/cluster\/agents\/deploy +Creates agents$/m);
    expect(out).toMatch(/^Objects: .*\bAgent\b/m);
  });

  test('a part of a route is enough if it fits one route, and lists the routes if it fits several', async () => {
    const { out } = await api('post', 'deploy');
    expect(out).toMatch(/^POST \/api\/v1\/cluster\/agents\/deploy\nCreates agents\.$/m);
    expect(out).toMatch(/^Body:\n {2}agent_type \(needed\) +text - type of the agents/m);
    expect(out).toMatch(/^Answer, status 201:\n {2}agents +list of Agent$/m);
    expect(out).toMatch(/^ {2}404 +`typeUnknown`: /m);
    expect(out).toContain('See also: conclave api Agent');
    const several = await api('/kv');
    expect(several.out).toMatch(/^Keys and values:\n {2}GET \/api\/v1\/kv +Lists keys\n/);
  });

  test('the full name of a route means that route only', async () => {
    expect((await api('GET /api/v1/cluster/agents')).out).toMatch(
      /^GET \/api\/v1\/cluster\/agents\nLists the agents\.\n/,
    );
  });

  test('a request means its route', async () => {
    const { out } = await api('GET', '/api/v1/cluster/agents/trading-1/state');
    expect(out).toMatch(/^GET \/api\/v1\/cluster\/agents\/\{agent\}\/state\n/);
  });

  test('an object is explained with the fields of its fields', async () => {
    expect((await api('Node')).out).toMatch(/^ {2}load +object or null\n {4}cpu +number - share of one core$/m);
  });

  test('the code of an error or event is explained', async () => {
    const { out } = await api('taskSetAside');
    expect(out).toMatch(/^taskSetAside:\n {2}Error +422: .+\n {2}Event +warn: /);
  });

  test('an unknown name is refused as wrong usage', async () => {
    const { code, out, err } = await api('nonsense');
    expect([code, out]).toEqual([2, '']);
    expect(err).toBe('The API has no route, object or code "nonsense". "conclave api" lists routes and objects.\n');
  });

  test.each([
    [['Agnet'], 'Agent'],
    [['agentStuk'], 'agentStuck'],
    [['tokenMising'], 'tokenMissing'],
    [['GET /api/v1/cluster/statsu'], 'GET /api/v1/cluster/status'],
    [['POST', '/api/v1/cluster/agent/deploy'], '/api/v1/cluster/agents/deploy'],
    [['get', 'sttaus'], 'status'],
  ])('a mistyped name gets a suggestion: %j', async (words, similar) => {
    const { code, err } = await api(...words);
    expect([code, err]).toEqual([2, expect.stringContaining(`". Did you mean ${similar}? "conclave api" lists`)]);
  });

  test('for scripts, conclave api prints the OpenAPI document', async () => {
    expect(JSON.parse((await api('--json')).out)).toMatchObject({ openapi: '3.1.0' });
  });
});

import { describe, expect, it } from 'vitest';
import { patternWords } from '../../node/http/json/schemas.ts';
import { allRoutes } from '../../node/http/routes/all-routes.ts';
import type { openapi } from '../../node/http/routes/openapi.ts';
import { Served } from './served.ts';

type Document = ReturnType<typeof openapi>;

const served = new Served('/api/v1/cluster');

const read = async (): Promise<Document> => (await served.server.inject('/openapi.json')).json();

/** The routes that Fastify has, from the tree that it prints. */
function registered(): string[] {
  const parents: string[] = [];
  return served.server
    .printRoutes()
    .split('\n')
    .flatMap((line) => {
      const [, indent = '', part = '', methods = ''] = /^(.*)[├└]── (\S+)(?: \((.+)\))?$/.exec(line) ?? [];
      if (part === '') return [];
      const depth = indent.length / 4;
      parents.splice(depth, parents.length, part);
      const path = parents
        .join('')
        .replaceAll(/:(\w+)/g, '{$1}')
        .replace(/(?<=\/proxy\/.*)\*/, '{path}')
        .replace('*', '{key}');
      return methods.split(', ').flatMap((method) => (method === 'HEAD' || method === '' ? [] : [`${method} ${path}`]));
    });
}

describe('the OpenAPI document', () => {
  it('the document has exactly the routes of the server, and needs no token', async () => {
    const { paths } = await read();
    const described = Object.entries(paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path}`),
    );
    expect(described.length).toBeGreaterThan(40);
    expect(described.toSorted()).toEqual(registered().toSorted());
  });

  it('each operation has a name of its own, a known group, and all parameters of its path', async () => {
    const { paths, tags } = await read();
    const operations = Object.entries(paths).flatMap(([path, methods]) =>
      Object.values(methods).map((operation) => ({ path, ...operation })),
    );
    expect(new Set(operations.map(({ operationId }) => operationId)).size).toBe(operations.length);
    const names = tags.map(({ name }) => name);
    for (const { path, parameters, tags: own } of operations) {
      expect(names).toEqual(expect.arrayContaining(own));
      const inPath = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => name);
      expect(parameters.filter((parameter) => parameter.in === 'path').map(({ name }) => name)).toEqual(inPath);
    }
  });

  it('every pattern of a request has words for the error message', () => {
    const schemas = allRoutes.map(({ params, querystring, body }) => [params, querystring, body]);
    const patterns = [...JSON.stringify(schemas).matchAll(/"pattern":("(?:[^"\\]|\\.)*")/g)];
    expect(patterns.length).toBeGreaterThan(20);
    expect(patterns.map(([, text = '']) => JSON.parse(text)).filter((text) => !patternWords.has(text))).toEqual([]);
  });

  it.each([
    ['/agents?limit=two', '"limit" must be a whole number from 1 to 1000'],
    ['/events?level=loud', '"level" must be one of info, warn, error'],
  ])('the query of %s is refused in plain words', async (path, reason) => {
    expect((await served.send('GET', path)).json().error.message).toContain(reason);
  });

  it('a request with only the required fields of a body is accepted', async () => {
    const { paths, components } = await read();
    const content = paths['/api/v1/cluster/agents/deploy']?.['post']?.requestBody?.content;
    expect(content).toEqual({ 'application/json': { schema: { $ref: '#/components/schemas/Deployment' } } });
    expect(components.schemas['Deployment']).toMatchObject({ required: ['agent_type'] });
    expect((await served.send('POST', '/agents/deploy', { agent_type: 'counter' })).statusCode).toBe(201);
  });
});

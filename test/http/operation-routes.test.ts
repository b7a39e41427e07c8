import Fastify from 'fastify';
import { Type } from 'typebox';
import { expect, expectTypeOf, test } from 'vitest';
import type { AnswerOf, Routes } from '../../node/http/json/route-types.ts';
import { routesOf } from '../../node/http/routes/operation-routes.ts';
import type { Api } from '../../node/http/routes/route.ts';
import { defineOperation } from '../../node/kernel/operation.ts';
import { flag, Id, list, optional, text, whole } from '../../node/kernel/schema.ts';

const Part = Type.Object({ partName: text(), sizeBytes: optional(whole()) });

const setThing = defineOperation({
  kind: 'command',
  input: {
    id: Id,
    ifIndex: optional(whole()),
    dryRun: flag(),
    allParts: list(Part),
    setBy: text(),
    secret: optional(text()),
  },
  output: Type.Object({ allParts: list(Part), lastMs: optional(whole('when')) }),
  route: {
    method: 'PUT',
    url: '/things/:thing',
    summary: 'Sets a thing',
    path: ['id'],
    query: ['ifIndex', 'dryRun'],
    body: ['allParts'],
    caller: 'setBy',
    defaults: { dryRun: false },
  },
});

/** Sends a request to the route of `setThing`, and returns the answer with the operations that the node got. */
async function put(url: string, payload: object) {
  const asked: unknown[] = [];
  const ask = async (operation: unknown) => {
    asked.push(operation);
    return { ok: true, result: { allParts: [{ partName: 'a', hidden: 1 }], hidden: 2 } };
  };
  await using server = Fastify({ ajv: { customOptions: { coerceTypes: false, removeAdditional: false } } });
  server.decorateRequest('caller', { getter: () => ({ name: 'ann', expiresMs: 0 }) });
  for (const route of routesOf({ title: 'Things', operations: { setThing } })) {
    const { params, querystring, body } = route;
    server.put(route.url, { schema: { params, querystring, body } }, (request, reply) =>
      route.handle({ ask } as unknown as Api, request, reply),
    );
  }
  const answer = await server.inject({ method: 'PUT', url, payload });
  return { status: answer.statusCode, json: answer.json(), asked };
}

test('the input is collected from the path, the query, the body, the token and the defaults', async () => {
  const { asked } = await put('/things/t1?if-index=12&secret=x', { all_parts: [{ part_name: 'a', size_bytes: 3 }] });
  const allParts = [{ partName: 'a', sizeBytes: 3 }];
  expect(asked).toEqual([{ type: 'setThing', id: 't1', ifIndex: 12, dryRun: false, allParts, setBy: 'ann' }]);
  expect((await put('/things/t1?dry-run=true', { all_parts: [] })).asked).toMatchObject([{ dryRun: true }]);
});

test('the answer has only the declared fields, in snake_case and with null for what is unknown', async () => {
  const { json } = await put('/things/t1', { all_parts: [] });
  expect(json).toEqual({ all_parts: [{ part_name: 'a', size_bytes: null }], last_ms: null });
});

test.each([
  ['/things/.t', { all_parts: [] }],
  ['/things/t1?if-index=-1', { all_parts: [] }],
  ['/things/t1?dry-run=yes', { all_parts: [] }],
  ['/things/t1', {}],
  ['/things/t1', { all_parts: [], set_by: 'bob' }],
  ['/things/t1', { all_parts: [{ partName: 'a' }] }],
])('%s with %j is refused before the node is asked', async (url, payload) => {
  expect(await put(url, payload)).toMatchObject({ status: 400, asked: [] });
});

test('the types of clients follow the same conventions', () => {
  expectTypeOf<AnswerOf<'GET /api/v1/kv'>['next']>().toEqualTypeOf<string | null>();
  expectTypeOf<keyof AnswerOf<'GET /api/v1/cluster/accounts'>['accounts'][number]>().toEqualTypeOf<
    'name' | 'login' | 'role' | 'changed_ms'
  >();
  expectTypeOf<keyof NonNullable<Routes['DELETE /api/v1/kv/*']['request']['query']>>().toEqualTypeOf<'if-index'>();
});

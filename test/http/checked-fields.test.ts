import { Type } from 'typebox';
import { expect, test } from 'vitest';
import { allRoutes } from '../../node/http/routes/all-routes.ts';
import { fieldsCheckedBy } from '../../node/http/routes/checked-fields.ts';
import { between, described, Id, list, optional, text, textUpTo } from '../../node/kernel/schema.ts';
import { modules } from '../../node/modules.ts';
import { Served } from './served.ts';

const base = '/api/v1/cluster';
const served = new Served(base);

const checkedAt = (method: string, path: string, type: string) =>
  allRoutes.find((route) => route.method === method && route.url === base + path)?.checkedFields?.(type);

test('a field counts as checked only if the route has all its conditions', () => {
  const declared = {
    same: optional(Id),
    wider: between(1, 9),
    refined: textUpTo(8),
    refinedInside: Type.Object({ names: list(textUpTo(8)) }),
    computed: text(),
  };
  const { computed: _, ...own } = { ...declared, same: described(Id, 'a name'), wider: between(0, 9) };
  expect(fieldsCheckedBy(declared, (field) => own[field as keyof typeof own])).toEqual(['same']);
});

test('the node checks the range of a number in a query, and every operation that a route does not pass on', () => {
  expect(checkedAt('DELETE', '/groups/:group', 'deleteGroup')).toEqual(['force']);
  expect(checkedAt('DELETE', '/groups/:group', 'setGroup')).toBeUndefined();
});

test('the node checks no field of a task again', async () => {
  const lists: unknown[] = [];
  const { ask } = served.node.services;
  const server = await served.node.serve({
    ask(...request) {
      lists.push(request[4]?.toSorted());
      return ask(...request);
    },
  });
  const headers = { authorization: `Bearer ${served.token}` };
  await server.inject({ method: 'POST', url: `${base}/agents/a/tasks`, headers, payload: { payload: 1, key: 'k' } });
  expect(lists).toEqual([['agent', 'key', 'payload', 'priority', 'task', 'ttlMs']]);
});

test('the node still checks the other fields, and the rule between fields', () => {
  const checked = ['agent'];
  const operation = { type: 'migrate', agent: '' };
  expect(modules.validate(operation)).toMatch(/wrong agent/);
  expect(modules.validate(operation, checked)).toBeUndefined();
  expect(modules.validate({ ...operation, wait: 1 }, checked)).toMatch(/wrong wait/);
  expect(modules.validate({ ...operation, target: 'n', container: 'c' }, checked)).toMatch(/wrong container/);
});

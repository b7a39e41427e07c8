import type { Routes } from '../../http/json/route-types.ts';
import { partOf } from './agent-path.ts';
import type { Client } from './client.ts';

type Query = Record<string, string | number | boolean | undefined>;

/** The query of a URL with its question mark, or nothing. */
export function queryText(query: Query): string {
  const given = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]]));
  return given.length === 0 ? '' : `?${new URLSearchParams(given)}`;
}

/** Calls a route that an operation declares. The compiler checks the route, the request and the use of the answer. */
export function callRoute<Route extends keyof Routes>(
  client: Client,
  route: Route,
  request: Routes[Route]['request'],
): Promise<Routes[Route]['answer']> {
  const { path = [], query = {}, body } = request as { path?: string[]; query?: Query; body?: object };
  const [method = '', url = ''] = route.split(' /api/v1');
  const values = path.values();
  const filled = url.replaceAll(/:\w+|\*/g, (placeholder) => {
    const value = values.next().value ?? '';
    return placeholder === '*' ? value.split('/').map(partOf).join('/') : partOf(value);
  });
  return client.api(method, filled + queryText(query), body);
}

import type { Tool } from '@modelcontextprotocol/server';
import { type Caller, hasScope, isAllowed } from '../../../../http/routes/access.ts';
import { plainNumber } from '../../../../lib/json.ts';
import type { ToolRoute } from '../exchange.ts';
import { type ToolChoice, toolTable } from './tool-table.ts';

type Place = 'params' | 'querystring' | 'body';

interface Schema {
  properties?: Record<string, { default?: unknown }>;
  required?: string[];
}

export interface RouteTool {
  listed: Tool;
  route: ToolRoute;
  choice: ToolChoice;
  /** Where each argument goes in the request. */
  places: Map<string, Place>;
}

/** The tools of the table, with the schemas of their routes. Throws if the table names a route that does not exist. */
export function toolsOf(routes: readonly ToolRoute[]): RouteTool[] {
  return Object.entries(toolTable).map(([name, choice]) => {
    const route = routes.find(({ method, url }) => `${method} ${url}` === choice.route);
    if (route === undefined) throw new Error(`the tool ${name} has no route ${choice.route}`);
    return toolOf(name, choice, route);
  });
}

function toolOf(name: string, choice: ToolChoice, route: ToolRoute): RouteTool {
  const { effect, isIdempotent = false, runsCode = false, hint, fields, fixed = {} } = choice;
  const places = new Map<string, Place>();
  const properties: Record<string, object> = {};
  const required: string[] = [];
  for (const place of ['params', 'querystring', 'body'] as const) {
    const schema = JSON.parse(JSON.stringify(route[place] ?? {})) as Schema;
    for (const [field, property] of Object.entries(schema.properties ?? {})) {
      if (field in fixed || field === 'consistency' || (place === 'body' && fields?.includes(field) === false))
        continue;
      if (places.has(field)) throw new Error(`the tool ${name} has two arguments "${field}"`);
      places.set(field, place);
      properties[field] = property;
      if (schema.required?.includes(field) && property.default === undefined) required.push(field);
    }
  }
  const changing = effect !== 'reads' && { destructiveHint: effect === 'destroys', idempotentHint: isIdempotent };
  const listed = {
    name,
    description: hint === undefined ? `${route.summary}.` : `${route.summary}. ${hint}`,
    inputSchema: { type: 'object', properties, required, additionalProperties: false },
    annotations: { readOnlyHint: effect === 'reads', ...changing, openWorldHint: runsCode },
  };
  return { listed: listed as Tool, route, choice, places };
}

export const lacksRight = ({ choice: { right } }: RouteTool, { rights = [] }: Caller): boolean =>
  right !== undefined && !rights.includes(right);

/** Whether the guard lets the token pass for some arguments. It only shortens the list: each call meets the guard itself. */
export function isOffered(tool: RouteTool, caller: Caller): boolean {
  const { route } = tool;
  if (lacksRight(tool, caller) || !isAllowed(caller, route)) return false;
  if (!hasScope(caller) || route.isForAnyScope || route.url.includes('/:agent')) return true;
  return caller.type !== undefined && (route.isForFlowScope === true || route.url.includes('/:type'));
}

/** The request for a call. A string says what is wrong with the arguments; the route checks their values. */
export function requestOf(
  { route, choice, places }: RouteTool,
  given: Record<string, unknown>,
): { url: string; payload?: string } | string {
  const query = new URLSearchParams(choice.fixed);
  const body: Record<string, unknown> = {};
  for (const [field, value] of Object.entries(given)) {
    const place = places.get(field);
    if (place === undefined) return `the tool has no argument "${field}"`;
    if (place === 'body') body[field] = value;
    else if (place === 'querystring' && value !== null) query.set(field, String(plainNumber(value)));
  }
  let { url } = route;
  for (const [marked, field = ''] of route.url.matchAll(/:(\w+)/g)) {
    const value = given[field];
    // An empty name, "." and ".." would lead to another route.
    if (typeof value !== 'string' || /^\.{0,2}$/.test(value) || !value.isWellFormed())
      return `"${field}" must be a name`;
    url = url.replace(marked, encodeURIComponent(value));
  }
  return { url: query.size > 0 ? `${url}?${query}` : url, ...(route.body && { payload: JSON.stringify(body) }) };
}

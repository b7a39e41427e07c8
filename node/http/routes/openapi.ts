import { modules } from '../../modules.ts';
import { ErrorAnswer, ProblemAnswer } from '../json/answers.ts';
import { mayBeLeftOut } from '../json/json-body.ts';
import { roleOf } from './access.ts';
import type { Route } from './route.ts';

type Described = Pick<Route, 'method' | 'url' | 'summary'> & Partial<Route>;

interface Schema {
  properties?: Record<string, Schema>;
  required?: string[];
  [keyword: string]: unknown;
}

/** The groups of routes in the order of docs/reference/routes.md, each with the paths of its routes that name no tag. Others follow. */
const tags: readonly (readonly [name: string, path?: RegExp])[] = [
  ['Health', /^\/(health\/|metrics|openapi)/],
  ['Cluster and nodes', /\/cluster\/(status|nodes|demand|rebalance|timeouts|plan)/],
  ['Accounts'],
  ['Tokens and keys'],
  ['Agents', /\/cluster\/agent(?!.*\/tasks)/],
  ['Tasks', /\/tasks|\/cluster\/topics/],
  ['Flows'],
  ['Models and secrets'],
  ['Types', /\/cluster\/types|\/blobs/],
  ['Groups', /\/cluster\/groups/],
  ['Remote sites'],
  ['Containers'],
  ['Hub'],
  ['Events'],
  ['Backups'],
  ['Keys and values'],
  ['A2A and MCP', /^\/(a2a|mcp|\.well-known)/],
];

const tagOf = ({ tag, url }: Described): string => tag ?? tags.find(([, path]) => path?.test(url))?.[0] ?? '';

/** The path as OpenAPI writes it: `:agent` becomes `{agent}`, and the rest of a path with slashes is a parameter. */
const pathOf = (url: string): string => url.replaceAll(/:(\w+)/g, '{$1}').replace('*', `{${restOf(url).name}}`);

/** A name for generated clients, such as `postAgentsByAgentTasks`. */
function operationId({ method, url }: Described): string {
  const parts = pathOf(url)
    .replace(/^\/api\/v1\/(cluster\/)?/, '')
    .split(/[/.]/)
    .map((part) => part.replace(/^\{(\w)/, (_, first: string) => `by${first.toUpperCase()}`).replace('}', ''));
  return method.toLowerCase() + parts.map((part) => part.charAt(0).toUpperCase() + part.slice(1)).join('');
}

/** The schemas of the document. Those with a title are listed once and referred to. */
class Schemas {
  readonly titled: Record<string, Schema> = {};

  /** A copy of a schema in which fields with a default are not required, since the server fills them in. */
  of(schema: unknown): unknown {
    if (Array.isArray(schema)) return schema.map((each) => this.of(each));
    if (typeof schema !== 'object' || schema === null) return schema;
    const copy = Object.fromEntries(Object.entries(schema).map(([key, value]) => [key, this.of(value)])) as Schema;
    const { title, properties, required } = copy;
    if (properties !== undefined && Array.isArray(required)) {
      copy.required = required.filter((name) => properties[name]?.['default'] === undefined);
    }
    if (typeof title !== 'string') return copy;
    this.titled[title] = copy;
    return { $ref: `#/components/schemas/${title}` };
  }
}

/** One parameter for each field of a schema. */
function parametersIn(place: 'path' | 'query', schema: object | undefined) {
  const { properties = {}, required = [] } = (schema ?? {}) as Schema;
  return Object.entries(properties).map(([name, { description, ...rest }]) => ({
    name,
    in: place,
    required: place === 'path' || required.includes(name),
    ...(description !== undefined && { description }),
    schema: rest,
  }));
}

const idempotencyKey = {
  name: 'Idempotency-Key',
  in: 'header',
  required: false,
  description: 'the same request with the same key takes effect once',
  schema: { type: 'string', maxLength: 130 },
};

const keyInPath = {
  name: 'key',
  in: 'path',
  required: true,
  description:
    '1 to 256 letters, digits and `._:-/`; each part between slashes, which are not encoded, begins with a letter, a digit or `_`',
  schema: { type: 'string' },
};

const proxiedPath = { ...keyInPath, name: 'path', description: 'the path at the target; its slashes are not encoded' };

/** The parameter for the rest of a path. */
const restOf = (url: string) => (url.includes('/proxy/') ? proxiedPath : keyInPath);

/** The answers of a route: success, the errors of its own, and all others. */
function responsesOf(route: Described, schemas: Schemas) {
  const { answer, answerType, status = 200, statusIfExists, streams, eventData, errors = [] } = route;
  const refusal = {
    'application/json': { schema: schemas.of(ErrorAnswer) },
    'application/problem+json': { schema: schemas.of(ProblemAnswer) },
  };
  const refusals = [...Map.groupBy(errors, (code) => modules.statusOf(code))].map(([refused, codes]) => {
    const description = codes.map((code) => `\`${code}\`: ${modules.errors.get(code)?.meaning}`).join('\n\n');
    return [refused, { description, content: refusal }] as const;
  });
  const content = answer
    ? { 'application/json': { schema: schemas.of(answer) }, ...(streams && { 'text/event-stream': {} }) }
    : { [answerType ?? 'application/octet-stream']: eventData ? { 'x-data': schemas.of(eventData) } : {} };
  return {
    [status]: { description: 'Success', content },
    ...(statusIfExists && { [statusIfExists]: { description: 'It existed already', content } }),
    ...Object.fromEntries(refusals),
    default: { description: 'Refused or failed', content: refusal },
  };
}

function operationOf(route: Described, schemas: Schemas) {
  const { url, summary, description, open, takesTicket, takesKey, keyNamesTask, takesBytes } = route;
  const { params, querystring, body } = route;
  const content = takesBytes
    ? { [route.bodyType ?? 'application/octet-stream']: {} }
    : body && { 'application/json': { schema: schemas.of(body) } };
  return {
    operationId: operationId(route),
    tags: [tagOf(route)],
    summary,
    ...(description !== undefined && { description }),
    ...(open ? { security: [] } : { 'x-role': roleOf(route), ...(route.rights && { 'x-rights': route.rights }) }),
    ...(takesTicket && { security: [{ token: [] }, { ticket: [] }] }),
    parameters: [
      ...parametersIn('path', params),
      ...(url.includes('*') ? [restOf(url)] : []),
      ...parametersIn('query', querystring),
      ...(takesKey || keyNamesTask ? [idempotencyKey] : []),
    ],
    ...(content && { requestBody: { required: body !== undefined && !mayBeLeftOut(body), content } }),
    responses: responsesOf(route, schemas),
  };
}

/** Describes routes as an OpenAPI 3.1 document, whose schemas are those that the server checks requests with. */
export function openapi(routes: readonly Described[]) {
  const paths: Record<string, Record<string, ReturnType<typeof operationOf>>> = {};
  const schemas = new Schemas();
  for (const route of routes) {
    const path = pathOf(route.url);
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operationOf(route, schemas) };
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Conclave',
      version: '1',
      summary: 'The HTTP API that every node of a cluster serves',
      description: 'Unknown values are `null`. Fields that end in `_ms` are durations or times since 1970, ms.',
    },
    security: [{ token: [] }],
    tags: [...new Set([...tags.map(([name]) => name), ...routes.map(tagOf)])].map((name) => ({ name })),
    paths,
    components: {
      securitySchemes: {
        token: { type: 'http', scheme: 'bearer', bearerFormat: 'JWT' },
        ticket: { type: 'apiKey', in: 'query', name: 'ticket' },
      },
      schemas: schemas.titled,
    },
  };
}

import { Errors } from 'typebox/schema';
import { describeApi } from '../../node/http/routes/all-routes.ts';

const json = 'application/json';

/** A copy of the document in which answers have no other fields than the described ones. */
function closed(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(closed);
  if (typeof schema !== 'object' || schema === null) return schema;
  const copy = Object.fromEntries(Object.entries(schema).map(([key, value]) => [key, closed(value)]));
  return Object.keys(copy['properties'] ?? {}).length > 0 ? { additionalProperties: false, ...copy } : copy;
}

const { paths, components } = closed(describeApi()) as ReturnType<typeof describeApi>;

const operations = Object.entries(paths).flatMap(([path, methods]) =>
  Object.entries(methods).map(([method, { responses }]) => ({
    method: method.toUpperCase(),
    pattern: new RegExp(`^${path.replace('{key}', '.+').replaceAll(/\{\w+\}/g, '[^/]+')}$`),
    responses: responses as Record<string, { content: Record<string, { schema?: object }> }>,
  })),
);

/** Throws if the OpenAPI document does not describe a JSON answer with all its fields. */
export function checkDescribed(
  method: string,
  url: string,
  { statusCode, headers, payload }: { statusCode: number; headers: Record<string, unknown>; payload: string },
): void {
  const type = String(headers['content-type']).split(';', 1)[0] ?? '';
  const path = url.replace(/\/?(\?.*)?$/, '');
  const route = operations.find((each) => each.method === method && each.pattern.test(path));
  if (type !== json || route === undefined) return;
  const { content } = route.responses[statusCode] ?? route.responses['default'] ?? {};
  const [, errors] = Errors({ ...content?.[json]?.schema, components }, JSON.parse(payload));
  const wrong = errors.map(
    ({ instancePath, message, params }) => `${instancePath} ${message} ${JSON.stringify(params)}`,
  );
  if (wrong.length > 0) throw new Error(`The answer to ${method} ${path} is not as described: ${wrong.join('; ')}`);
}

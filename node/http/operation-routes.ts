import type { FastifyReply, FastifyRequest } from 'fastify';
import { type Static, type TObject, type TProperties, Type } from 'typebox';
import type { TypeIn } from '../kernel/declared.ts';
import type { Operation } from '../kernel/interface/operation.ts';
import type { OperationDeclaration, RouteOptions } from '../kernel/operation.ts';
import { about, omittableMark } from '../kernel/schema.ts';
import type { Fields } from '../lib/json.ts';
import { orNull } from './json/fields.ts';
import { numberPattern } from './json/schemas.ts';
import type { Shown } from './route-types.ts';
import { type Api, nameOfCaller, type Route, read } from './routes/route.ts';

// Routes from declarations. The API's conventions are written here, once: snake_case in bodies and answers, `null` for
// what is unknown, no unknown fields in a body, and kebab-case in queries, whose numbers and flags are text.

/** The parts of a JSON schema that have to be translated. */
interface Schema {
  type?: string;
  description?: string;
  properties?: Record<string, Schema>;
  required?: string[];
  items?: Schema;
  /** The schema of a map's values. */
  additionalProperties?: Schema | boolean;
  [omittableMark]?: true;
}

type NameOf = (field: string) => string;

const separatedBy =
  (mark: string): NameOf =>
  (field) =>
    field.replaceAll(/[A-Z]/g, (capital) => mark + capital.toLowerCase());

function objectOf(fields: [name: string, schema: unknown, isOptional: boolean][], options = {}): TObject {
  const properties = fields.map(([name, schema, isOptional]) => [
    name,
    isOptional ? Type.Optional(Type.Unsafe({ ...(schema as Schema) })) : { ...(schema as Schema) },
  ]);
  return Type.Object(Object.fromEntries(properties), options);
}

/** The schema of a body or an answer for that of a value in the node. */
function jsonSchema(schema: Schema, nameOf: NameOf, place: 'body' | 'answer'): Schema {
  if (schema.items !== undefined) return { ...schema, items: jsonSchema(schema.items, nameOf, place) };
  const { additionalProperties: values } = schema;
  if (typeof values === 'object') return { ...schema, additionalProperties: jsonSchema(values, nameOf, place) };
  const { type: _, properties, required = [], ...options } = schema;
  if (properties === undefined) return schema;
  const fields = Object.entries(properties).map(([field, own]): Parameters<typeof objectOf>[0][number] => {
    const { [omittableMark]: isOmittable, ...json } = jsonSchema(own, nameOf, place);
    const isOptional = !required.includes(field);
    if (place === 'body' || !isOptional || isOmittable) return [nameOf(field), json, isOptional];
    const { description, ...bare } = json;
    return [nameOf(field), orNull(bare, description), false];
  });
  return objectOf(fields, place === 'body' ? { additionalProperties: false, ...options } : options);
}

type Convert = (value: unknown) => unknown;

/**
 * Makes the function that reads a body, or writes an answer. Only the fields of the schema are passed on. A list that
 * is missing in an answer is empty, unless it is optional.
 */
function converter(schema: Schema, nameOf: NameOf, place: 'body' | 'answer'): Convert {
  const { items, additionalProperties: values, properties, required } = schema;
  if (typeof values === 'object') {
    const convert = converter(values, nameOf, place);
    return (map) => Object.fromEntries(Object.entries(map as Fields).map(([key, value]) => [key, convert(value)]));
  }
  if (items !== undefined) {
    const convert = converter(items, nameOf, place);
    return (list) => (list as unknown[]).map(convert);
  }
  if (properties === undefined) return (value) => value;
  const fields = Object.entries(properties).map(([field, own]) => {
    const [from, to] = place === 'body' ? [nameOf(field), field] : [field, nameOf(field)];
    const absent = own.items !== undefined && required?.includes(field) ? [] : null;
    return {
      from,
      to,
      absent,
      isFilled: place === 'answer' && !own[omittableMark],
      convert: converter(own, nameOf, place),
    };
  });
  return (object) => {
    const converted: Fields = {};
    for (const { from, to, absent, isFilled, convert } of fields) {
      const value = (object as Fields)[from];
      if (value !== undefined && value !== null) converted[to] = convert(value);
      else if (isFilled || value === null) converted[to] = absent;
    }
    return converted;
  };
}

/** The schema of a parameter of a path or query, which is text, and the function that reads it. */
function parameterOf(schema: Schema): { schema: unknown; parse(text: string): unknown } {
  const described = about(schema.description);
  if (schema.type === 'integer')
    return { schema: Type.String({ pattern: numberPattern, ...described }), parse: Number };
  if (schema.type === 'boolean')
    return { schema: Type.Enum(['true', 'false'], described), parse: (is) => is === 'true' };
  return { schema, parse: (text) => text };
}

/** The schemas of a request to a route, and the function that collects the input from its path, query and body. */
function requestOf(fields: TProperties, options: RouteOptions, nameOf: NameOf) {
  const { url, query = [], isQueryClosed, body, caller, names, defaults = {} } = options;
  const isOptional = (field: string): boolean => Type.IsOptional(fields[field]) || field in defaults;
  const parameter = (name: string, field: string) => ({ name, field, ...parameterOf(fields[field] as Schema) });
  const placeholders = url.match(/(?<=:)\w+|\*/g) ?? [];
  const inPath = placeholders.map((name, at) => parameter(name, options.path?.[at] ?? name));
  const inQuery = query.map((field) => parameter(names?.[field] ?? separatedBy('-')(field), field));
  const named = inPath.filter(({ name }) => name !== '*');
  const inBody = body && objectOf(body.map((field) => [field, fields[field], isOptional(field)]));
  const readBody = inBody && converter(inBody, nameOf, 'body');
  return {
    schemas: {
      ...(named.length > 0 && { params: objectOf(named.map(({ name, schema }) => [name, schema, false])) }),
      ...(inQuery.length > 0 && {
        querystring: objectOf(
          inQuery.map(({ name, field, schema }) => [name, schema, isOptional(field)]),
          isQueryClosed && { additionalProperties: false },
        ),
      }),
      ...(inBody && { body: jsonSchema(inBody, nameOf, 'body') }),
    },
    inputOf(request: FastifyRequest): Fields {
      const input: Fields = { ...defaults, ...(readBody?.(request.body) as Fields) };
      for (const { name, field, parse } of inPath) input[field] = parse((request.params as Fields)[name] as string);
      for (const { name, field, parse } of inQuery) {
        const text = (request.query as Record<string, string>)[name];
        if (text !== undefined) input[field] = parse(text);
      }
      if (caller !== undefined) input[caller] = nameOfCaller(request);
      return input;
    },
  };
}

type ServerOptions = Omit<Route, keyof RouteOptions | 'params' | 'querystring' | 'handle'>;

/**
 * Declares a route that is no plain operation, with the same conventions. `fields` are the parts of its input. The
 * result of `handle` is converted by the schema `answer`; without one it is sent as it is.
 */
export function defineRoute<F extends TProperties>(
  { title }: { title: string },
  fields: F,
  options: RouteOptions<keyof F & string> &
    ServerOptions & {
      handle(input: Static<TObject<F>>, api: Api, request: FastifyRequest, reply: FastifyReply): unknown;
    },
): Route {
  const { path: _, query: _q, body: _b, caller: _c, defaults: _d, names, answer, listedAs, ...route } = options;
  const nameOf: NameOf = (field) => names?.[field] ?? separatedBy('_')(field);
  const { schemas, inputOf } = requestOf(fields, options, nameOf);
  const whole = answer && listedAs !== undefined ? Type.Object({ [listedAs]: answer }) : (answer as Schema);
  const write = whole && converter(whole, nameOf, 'answer');
  return {
    ...(route as Omit<Route, 'handle'>),
    tag: title,
    ...schemas,
    ...(whole && { answer: jsonSchema(whole, nameOf, 'answer') }),
    async handle(api, request, reply) {
      const result = await options.handle(inputOf(request) as Static<TObject<F>>, api, request, reply);
      return write ? write(listedAs === undefined ? result : { [listedAs]: result }) : result;
    },
  };
}

interface WithOperations {
  title: string;
  operations: Record<string, OperationDeclaration>;
}

/** The route that an operation declares. `show` computes the route's `answer` where that is no part of the output. */
export function routeOf<M extends WithOperations, Name extends keyof M['operations'] & string>(
  module: M,
  type: Name,
  show?: (
    output: TypeIn<M['operations'][Name], 'output'>,
  ) => Shown<M['operations'][Name], M['operations'][Name]['route']>,
): Route {
  const { kind, fields, output, route } = module.operations[type] as OperationDeclaration;
  const options = route as RouteOptions;
  return defineRoute(module, fields, {
    answer: output,
    ...options,
    defaults: { ...(kind === 'query' && { consistency: 'linearizable' }), ...options.defaults },
    async handle(input, api, _request, reply) {
      const result = await read(api, { type, ...input } as Operation, reply);
      return show ? show(result as never) : result;
    },
  });
}

/** The routes of all operations of a module that declare one. */
export const routesOf = (module: WithOperations): Route[] =>
  Object.entries(module.operations).flatMap(([type, { route }]) => (route === undefined ? [] : routeOf(module, type)));

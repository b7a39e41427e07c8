import type { FastifyReply, FastifyRequest } from 'fastify';
import { type Static, type TObject, type TProperties, Type } from 'typebox';
import type { TypeIn } from '../../kernel/declared.ts';
import type { Operation, OperationType } from '../../kernel/interface/operation.ts';
import type { OperationDeclaration, RouteOptions } from '../../kernel/operation.ts';
import { about } from '../../kernel/schema.ts';
import type { Fields } from '../../lib/json.ts';
import { modules } from '../../modules.ts';
import { converter, jsonSchema, type NameOf, objectOf, type Schema, separatedBy } from '../json/convert.ts';
import type { Shown } from '../json/route-types.ts';
import { numberPattern } from '../json/schemas.ts';
import { fieldsCheckedBy } from './checked-fields.ts';
import { type Api, nameOfCaller, type Route, read } from './route.ts';

// Routes from declarations. Bodies and answers follow `convert.ts`; queries are in kebab-case, with numbers and flags as text.

/** The schema of a parameter of a path or query, which is text, and the function that reads it. */
function parameterOf(schema: Schema): { schema: unknown; parse(text: string): unknown } {
  const described = about(schema.description);
  if (schema.type === 'integer')
    return { schema: Type.String({ pattern: numberPattern, ...described }), parse: Number };
  if (schema.type === 'boolean')
    return { schema: Type.Enum(['true', 'false'], described), parse: (is) => is === 'true' };
  return { schema, parse: (text) => text };
}

interface WholeBody<Field extends string = string> {
  /** The field that gets the body as it is, if the body has a form of its own. */
  wholeBody?: Field;
}

/** The schemas of a request to a route, and the function that collects the input from its path, query and body. */
function requestOf(fields: TProperties, options: RouteOptions & WholeBody, nameOf: NameOf) {
  const { url, query = [], isQueryClosed, body, isBodyOpen, wholeBody, caller, names, defaults = {} } = options;
  const isOptional = (field: string): boolean => Type.IsOptional(fields[field]) || field in defaults;
  const parameter = (name: string, field: string) => ({ name, field, ...parameterOf(fields[field] as Schema) });
  const placeholders = url.match(/(?<=:)\w+|\*/g) ?? [];
  const inPath = placeholders.map((name, at) => parameter(name, options.path?.[at] ?? name));
  const inQuery = query.map((field) => parameter(names?.[field] ?? separatedBy('-')(field), field));
  const named = inPath.filter(({ name }) => name !== '*');
  const inBody =
    body &&
    objectOf(
      body.map((field) => [field, fields[field], isOptional(field)]),
      isBodyOpen && { additionalProperties: true },
    );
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
      ...(wholeBody !== undefined && { body: fields[wholeBody] }),
    },
    /** The schema that the value of a field has passed. Of a number in the URL, only the digits were checked. */
    schemaOf(field: string): Schema | undefined {
      const own = fields[field] as Schema;
      if ([...named, ...inQuery].some((one) => one.field === field)) return own.type === 'integer' ? undefined : own;
      if (body?.includes(field)) return own;
      return wholeBody === undefined ? undefined : (fields[wholeBody] as Schema).properties?.[nameOf(field)];
    },
    inputOf(request: FastifyRequest): Fields {
      const input: Fields = { ...defaults, ...(readBody?.(request.body) as Fields) };
      for (const { name, field, parse } of inPath) input[field] = parse((request.params as Fields)[name] as string);
      for (const { name, field, parse } of inQuery) {
        const text = (request.query as Record<string, string>)[name];
        if (text !== undefined) input[field] = parse(text);
      }
      if (wholeBody !== undefined) input[wholeBody] = request.body;
      if (caller !== undefined) input[caller] = nameOfCaller(request);
      return input;
    },
  };
}

type ServerOptions = Omit<Route, keyof RouteOptions | 'params' | 'querystring' | 'checkedFields' | 'handle'> & {
  /**
   * The operations to which `handle` passes values on under the names of their fields, so that the node does not repeat the
   * checks of the route. Each is listed with the further fields that `handle` vouches for.
   */
  passesOn?: { [T in OperationType]?: readonly string[] };
};

/**
 * Declares a route that is no plain operation, with the same conventions. `fields` are the parts of its input. The
 * result of `handle` is converted by the schema `answer`, unless it is text or bytes, or there is no schema.
 */
export function defineRoute<F extends TProperties>(
  { title }: { title: string },
  fields: F,
  options: RouteOptions<keyof F & string> &
    WholeBody<keyof F & string> &
    ServerOptions & {
      handle(input: Static<TObject<F>>, api: Api, request: FastifyRequest, reply: FastifyReply): unknown;
    },
): Route {
  const { path: _, query: _q, body: _b, caller: _c, defaults: _d, names, answer, listedAs, ...route } = options;
  const nameOf: NameOf = (field) => names?.[field] ?? separatedBy('_')(field);
  const { schemas, schemaOf, inputOf } = requestOf(fields, options, nameOf);
  const whole = answer && listedAs !== undefined ? Type.Object({ [listedAs]: answer }) : (answer as Schema);
  const write = whole && converter(whole, nameOf, 'answer');
  const checked = new Map<string, readonly string[] | undefined>();
  const checkedOf = (type: string): readonly string[] | undefined => {
    const vouched = options.passesOn?.[type as OperationType];
    const declared = modules.operations.get(type) as OperationDeclaration;
    return vouched && [...vouched, ...fieldsCheckedBy(declared.fields, schemaOf)];
  };
  return {
    tag: title,
    ...(route as Omit<Route, 'handle'>),
    ...schemas,
    ...(whole && { answer: jsonSchema(whole, nameOf, 'answer') }),
    checkedFields: (type) => checked.getOrInsertComputed(type, checkedOf),
    async handle(api, request, reply) {
      const result = await options.handle(inputOf(request) as Static<TObject<F>>, api, request, reply);
      if (write === undefined || typeof result !== 'object' || result instanceof Uint8Array) return result;
      return write(listedAs === undefined ? result : { [listedAs]: result });
    },
  };
}

interface WithOperations {
  title: string;
  operations: Record<string, OperationDeclaration>;
}

type InputOf<M extends WithOperations, Name extends keyof M['operations']> = TypeIn<M['operations'][Name], 'input'>;
type OutputOf<M extends WithOperations, Name extends keyof M['operations']> = TypeIn<M['operations'][Name], 'output'>;

/**
 * The route that an operation declares. `show` computes the route's `answer` where that is no part of the output, or
 * writes it as JSON text. `perform` takes the place of asking the node, which `next` does. It may replace fields of
 * the request only by valid values.
 */
export function routeOf<M extends WithOperations, Name extends keyof M['operations'] & string>(
  module: M,
  type: Name,
  show?: (
    output: OutputOf<M, Name>,
    input: InputOf<M, Name>,
  ) => Shown<M['operations'][Name], M['operations'][Name]['route']> | string,
  perform?: (
    input: InputOf<M, Name>,
    api: Api,
    next: (input: InputOf<M, Name>) => Promise<OutputOf<M, Name>>,
    request: FastifyRequest,
  ) => Promise<OutputOf<M, Name>>,
): Route {
  const { kind, fields, output, route } = module.operations[type] as OperationDeclaration;
  const options = route as RouteOptions;
  return defineRoute(module, fields, {
    answer: output,
    ...options,
    defaults: { ...(kind === 'query' && { consistency: 'linearizable' }), ...options.defaults },
    passesOn: { [type]: [] },
    async handle(input, api, request, reply) {
      const next = (given: unknown) => read(api, { type, ...(given as Fields) } as Operation, reply) as Promise<never>;
      const result = await (perform ? perform(input as never, api, next, request) : next(input));
      return show ? show(result, input as never) : result;
    },
  });
}

/** The routes of all operations of a module that declare one. */
export const routesOf = (module: WithOperations): Route[] =>
  Object.entries(module.operations).flatMap(([type, { route }]) => (route === undefined ? [] : routeOf(module, type)));

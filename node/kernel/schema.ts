import { type Static, type TOptional, type TProperties, type TSchema, type TUnsafe, Type } from 'typebox';
import { Check, Compile } from 'typebox/schema';
import { type Fields, isObject } from '../lib/json.ts';
import { idPattern } from './interface/checks.ts';

// Builders for schemas. A field has a description where its name does not say everything.

export const about = (description: string | undefined) => (description === undefined ? {} : { description });

export const text = (description?: string) => Type.String(about(description));
export const number = (description?: string) => Type.Number(about(description));
export const flag = (description?: string) => Type.Boolean(about(description));

export const list = <T extends TSchema>(item: T, description?: string) =>
  Type.Immutable(Type.Array(item, about(description)));

/** A log index, a count or a time in ms. */
export const whole = (description?: string) =>
  Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER, ...about(description) });

export const between = (minimum: number, maximum: number, description?: string) =>
  Type.Integer({ minimum, maximum, ...about(description) });

/** A field that may be missing or undefined. An answer over HTTP has `null` in its place. */
export const optional = <T extends TSchema>(schema: T) =>
  Type.Optional(schema) as unknown as TOptional<TUnsafe<Static<T> | undefined>>;

export const omittableMark = 'x-omittable';
/** A field that may be missing, also in an answer over HTTP. */
export const omittable = <T extends TSchema>(schema: T) =>
  Type.Optional(Type.Unsafe<Static<T>>({ ...schema, [omittableMark]: true }));

export const asIsMark = 'x-as-is';
/** A value that has the form of the HTTP API already, so no route converts it. */
export const asIs = <T extends TSchema>(schema: T) => Type.Unsafe<Static<T>>({ [asIsMark]: schema });

/** A schema without conditions of `where`, with a description. */
export const described = <T extends TSchema>(schema: T, description: string) =>
  Type.Unsafe<Static<T>>({ ...schema, description });

/** A field of a body that the server fills in when a request leaves it out. */
export const defaulted = <T extends TSchema>(schema: T, value: Static<T>, description: string) =>
  Type.Unsafe<NonNullable<Static<T>>>({ ...schema, default: value, description });

/** An object with any keys. */
export const mapOf = <T extends TSchema>(value: T, description?: string) =>
  Type.Unsafe<Record<string, Static<T>>>({ type: 'object', additionalProperties: value, ...about(description) });

/** Adds a condition that OpenAPI does not show. `rule` tells the sender of a wrong value what is expected. */
export const where = <T extends TSchema>(schema: T, holds: (value: Static<T>) => boolean, rule = ''): T =>
  Type.Refine(schema, holds, () => rule) as T;

/** Text of at most so many UTF-16 code units. `maxLength` counts characters, which bounds no size. */
export const textUpTo = (lengthMax: number) => where(Type.String(), ({ length }) => length <= lengthMax);

/** A value that is never checked or published by its schema, such as the output of an operation without a route. */
export const typed = <T>() => Type.Unsafe<T>({});

/** A value that a function checks, where others share its rules. `check` returns the wrong part in the user's words. */
export const checkedBy = <T>(check: (value: unknown) => string | undefined) =>
  Type.Refine(
    Type.Unsafe<T>({ [namesItself]: true }),
    (value) => check(value) === undefined,
    (value) => check(value) ?? '',
  ) as TUnsafe<T>;
const namesItself = 'x-names-itself';

export const bytes = (bytesMax: number) =>
  where(
    Type.Unsafe<Uint8Array>({}),
    (value) => value instanceof Uint8Array && value.byteLength <= bytesMax,
    `at most ${bytesMax} bytes`,
  );

/** What each pattern asks for, in the words of an error message. */
export const patternWords = new Map<string, string>();

export function matching({ source: pattern }: RegExp, words: string) {
  patternWords.set(pattern, words);
  return Type.String({ pattern });
}

/** Names of agents, types, tasks and nodes. */
export const Id = matching(idPattern, '1 to 128 letters, digits and "._:-", beginning with a letter or digit');

/**
 * Makes the check of an object, which returns the name of the first wrong field with its rule, or undefined.
 */
export function checkOf(schemas: TProperties): (fields: Fields) => string | undefined {
  const isRight = testOf(Type.Object(schemas));
  return (fields) => (isRight(fields) ? undefined : (wrongField(schemas, fields) ?? 'form'));
}

/** Makes the test of whether a value fits a schema, which is compiled at the first use: a node needs few of them. */
export function testOf(schema: TSchema): (value: unknown) => boolean {
  let validator: { Check(value: unknown): boolean } | undefined;
  return (value) => (validator ??= Compile(schema)).Check(value);
}

function wrongField(schemas: TProperties, fields: Fields): string | undefined {
  for (const [name, schema] of Object.entries(schemas)) {
    const value = fields[name];
    if (value === undefined ? Type.IsOptional(schema) : Check(schema, value)) continue;
    const { properties } = schema as { properties?: TProperties };
    if (properties !== undefined && isObject(value)) return wrongField(properties, value) ?? name;
    const rule = Type.IsRefine(schema) ? schema['~refine'][0]?.error(value) : ruleOf(schema);
    if (namesItself in schema) return rule;
    return rule ? `${name}: ${rule}` : name;
  }
  return undefined;
}

function ruleOf(schema: { pattern?: string; minimum?: number; maximum?: number; maxItems?: number }) {
  const { pattern = '', minimum, maximum = Number.MAX_SAFE_INTEGER, maxItems } = schema;
  if (minimum !== undefined && maximum < Number.MAX_SAFE_INTEGER) return `${minimum} to ${maximum}`;
  return maxItems === undefined ? patternWords.get(pattern) : `at most ${maxItems} valid items`;
}

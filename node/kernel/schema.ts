import { type Static, type TOptional, type TProperties, type TSchema, type TUnsafe, Type } from 'typebox';
import { Check, Compile } from 'typebox/schema';
import { idPattern } from '../core/interface/operation-check.ts';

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

/** A field that may be missing or undefined. An answer over HTTP has `null` in its place. */
export const optional = <T extends TSchema>(schema: T) =>
  Type.Optional(schema) as unknown as TOptional<TUnsafe<Static<T> | undefined>>;

/** Adds a condition that OpenAPI does not show. `rule` tells the sender of a wrong value what is expected. */
export const where = <T extends TSchema>(schema: T, holds: (value: Static<T>) => boolean, rule = ''): T =>
  Type.Refine(schema, holds, () => rule) as T;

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
 * Makes the check of an object, which returns the name of the first wrong field with its rule, or undefined. The schema
 * is compiled at the first use, since a node gets few of the operations that it knows.
 */
export function checkOf(schemas: TProperties): (fields: Record<string, unknown>) => string | undefined {
  let validator: { Check(value: unknown): boolean } | undefined;
  return (fields) => {
    validator ??= Compile(Type.Object(schemas));
    if (validator.Check(fields)) return undefined;
    for (const [name, field] of Object.entries(schemas)) {
      const value = fields[name];
      if (value === undefined ? Type.IsOptional(field) : Check(field, value)) continue;
      const rule = Type.IsRefine(field)
        ? field['~refine'][0]?.error(value)
        : patternWords.get((field as { pattern: string }).pattern);
      return rule ? `${name}: ${rule}` : name;
    }
    return 'form';
  };
}

import { type Static, type TObject, type TSchema, Type } from 'typebox';
import { asIsMark, omittableMark } from '../../kernel/schema.ts';
import type { Fields } from '../../lib/json.ts';
import { orNull } from './fields.ts';
import type { JsonOf } from './route-types.ts';

// The API's conventions, written once: snake_case in bodies and answers, `null` for what is unknown, and no unknown fields
// in a body.

/** The parts of a JSON schema that have to be translated. */
export interface Schema {
  type?: string;
  description?: string;
  properties?: Record<string, Schema>;
  required?: string[];
  items?: Schema;
  /** The schema of a map's values. */
  additionalProperties?: Schema | boolean;
  [omittableMark]?: true;
  [asIsMark]?: Schema;
}

export type NameOf = (field: string) => string;

export const separatedBy =
  (mark: string): NameOf =>
  (field) =>
    field.replaceAll(/[A-Z]/g, (capital) => mark + capital.toLowerCase());

export function objectOf(fields: [name: string, schema: unknown, isOptional: boolean][], options = {}): TObject {
  const properties = fields.map(([name, schema, isOptional]) => [
    name,
    isOptional ? Type.Optional(Type.Unsafe({ ...(schema as Schema) })) : { ...(schema as Schema) },
  ]);
  return Type.Object(Object.fromEntries(properties), options);
}

/** The schema of a body or an answer for that of a value in the node. */
export function jsonSchema(schema: Schema, nameOf: NameOf, place: 'body' | 'answer'): Schema {
  if (schema[asIsMark] !== undefined) return schema[asIsMark];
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
  if (place === 'answer') return objectOf(fields, options);
  const { additionalProperties: isOpen, ...others } = options;
  return objectOf(fields, isOpen ? others : { additionalProperties: false, ...others });
}

type Convert = (value: unknown) => unknown;

/**
 * Makes the function that reads a body, or writes an answer. Only the fields of the schema are passed on. A list that
 * is missing in an answer is empty, unless it is optional.
 */
export function converter(schema: Schema, nameOf: NameOf, place: 'body' | 'answer'): Convert {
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

/** Makes the function that writes a part of an answer. */
export const jsonOf = <T extends TSchema>(schema: T) =>
  converter(schema as Schema, separatedBy('_'), 'answer') as (value: Static<T>) => JsonOf<T>;

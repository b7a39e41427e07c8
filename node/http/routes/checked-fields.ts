import { isDeepStrictEqual } from 'node:util';
import { type TProperties, Type } from 'typebox';

// A request is validated once. Fastify checks what the JSON schemas of its route say, and the node checks the rest of the
// operation: fields that the route has computed, conditions that no JSON schema can express, and the rule between fields.

/** Whether a schema has no condition of `where`, `bytes` or `checkedBy` at any depth. */
const isPlain = (schema: unknown): boolean =>
  typeof schema !== 'object' || schema === null || (!Type.IsRefine(schema) && Object.values(schema).every(isPlain));

function conditionsOf(schema: object): object {
  const { description: _, default: _default, ...conditions } = schema as { description?: string; default?: unknown };
  return conditions;
}

/** The fields of an operation for which a route has the same conditions. `schemaOf`: what Fastify checks a field with. */
export const fieldsCheckedBy = (fields: TProperties, schemaOf: (field: string) => object | undefined): string[] =>
  Object.entries(fields).flatMap(([field, declared]) => {
    const own = schemaOf(field);
    return own && isPlain(declared) && isDeepStrictEqual(conditionsOf(own), conditionsOf(declared)) ? field : [];
  });

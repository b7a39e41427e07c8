import { type TSchema, Type } from 'typebox';

import { about } from '../../kernel/schema.ts';

export { flag, list, mapOf, number, text } from '../../kernel/schema.ts';

export const orNull = <T extends TSchema>(type: T, description?: string) =>
  Type.Union([type, Type.Null()], about(description));

/** A code with the meaning of each. Clients have to expect others, because later versions may add some. */
export const codeOf = (meanings: readonly (readonly [code: string, meaning: string])[], description: string) =>
  Type.Unsafe<string>({
    description,
    anyOf: [...meanings.map(([code, meaning]) => ({ const: code, description: meaning })), { type: 'string' }],
  });

import { expect, test } from 'vitest';
import { fromJson, toJson } from '../../node/lib/text.ts';

const bytes = Uint8Array.of(0, 200, 255);

test.each([
  ['alone', bytes],
  ['in a list', [1, null, [bytes]]],
  ['in an object', { none: null, deep: { list: [{ bytes }], empty: new Uint8Array(0) } }],
])('byte arrays survive JSON: %s', (_where, value) => {
  expect(fromJson(toJson(value))).toStrictEqual(value);
});

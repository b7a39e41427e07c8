import { expect, test } from 'vitest';
import { hasDroppedCode } from '../../../node/agents/registry/type-version.ts';
import type { TypeRecord } from '../../../node/kernel/state/cluster-state.ts';

/** A type that has given out `lastVersion` numbers, and keeps its current version and the others. */
const typeWith = (lastVersion: number, version: number, ...others: number[]): TypeRecord => ({
  type: 'talk',
  defined: 1,
  source: '',
  version,
  lastVersion,
  others: others.map((other) => ({ version: other, source: '' })),
});

test.each([
  ['nothing has changed', typeWith(3, 3, 1), typeWith(3, 3, 1), false],
  ['it has one more version', typeWith(3, 3, 1), typeWith(4, 3, 1, 4), false],
  ['it is new', undefined, typeWith(1, 1), false],
  ['a version was rolled back', typeWith(2, 1, 2), typeWith(2, 1), true],
  ['a version came and was rolled back', typeWith(1, 1), typeWith(2, 1), true],
  ['it is new, and a version was rolled back', undefined, typeWith(2, 1), true],
])('whether a type has dropped code if %s', (_, before, now, expected) => {
  expect(hasDroppedCode(now, before)).toBe(expected);
});

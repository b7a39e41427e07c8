import { expect, test } from 'vitest';
import { parseExactly } from '../../node/lib/json.ts';
import { differencesBetween } from '../../node/lib/json-differences.ts';

/** The differences between two JSON texts, one short line each. */
const between = (before: string, after: string): string[] =>
  differencesBetween(parseExactly(before), parseExactly(after)).map(
    ({ kind, path, ...values }) => `${kind} ${path} ${JSON.stringify(Object.values(values)).slice(1, -1)}`,
  );

test.each([
  ['the order of keys does not count', '{"a":1,"b":[{}]}', '{"b":[{}],"a":1}', []],
  [
    'changed, removed and added fields have their paths',
    '{"a":{"b":[{"c":1}],"gone":null}}',
    '{"a":{"b":[{"c":2}],"x y":false}}',
    ['changed a.b[0].c 1,2', 'removed a.gone null', 'added a["x y"] false'],
  ],
  ['a value of another type is one change', '[1]', '{"0":1}', ['changed  [1],{"0":1}']],
  ['an inserted item leaves the later ones unchanged', '[1,2,3]', '[1,9,2,3]', ['added [1] 9']],
  ['a removed item has its old index', '[1,2,3]', '[1,3]', ['removed [1] 2']],
  ['a sliding window loses one item and gains one', '[1,2,3,4]', '[2,3,4,5]', ['removed [0] 1', 'added [3] 5']],
  ['one changed item among equal ones is no shift', '[0,0,0]', '[0,0,1]', ['changed [2] 0,1']],
  [
    'long numbers are compared with all their digits',
    '[9007199254740993,9007199254740995]',
    '[9007199254740992,9007199254740995]',
    ['changed [0] 9007199254740993,9007199254740992'],
  ],
  [
    'inherited names are keys like others',
    '{}',
    '{"constructor":1,"__proto__":2}',
    ['added constructor 1', 'added __proto__ 2'],
  ],
])('%s', (_name, before, after, expected) => {
  expect(between(before, after)).toEqual(expected);
});

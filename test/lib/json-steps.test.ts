import { expect, test } from 'vitest';
import { parseInSteps } from '../../node/lib/json-steps.ts';
import { toBytes, toJson } from '../../node/lib/text.ts';

function parsed(json: string, stepBytes: number): { value: unknown; steps: number } {
  const parsing = parseInSteps(toBytes(json), stepBytes);
  for (let steps = 1; ; steps++) {
    const { done, value } = parsing.next();
    if (done) return { value, steps };
  }
}

test('an object is the same for every size of a step, whatever its texts contain', () => {
  const value = {
    empty: [],
    texts: ['a,b', '],"x":[', 'ends with \\', '\\"', 'ä€😀', '{'],
    object: { list: [1, 2, 3], other: { a: 1, b: 2 } },
    text: ',[',
    nested: [[1, [2, 3]], { bytes: new Uint8Array([1, 2]), more: null }, []],
    last: [1, 2, 3],
  };
  const json = toJson(value);
  for (let stepBytes = 1; stepBytes < json.length + 10; stepBytes++)
    expect(parsed(json, stepBytes).value).toEqual(value);
});

test('a long list takes as many steps as its length needs', () => {
  expect(parsed(JSON.stringify({ list: Array(1_000).fill(1_234) }), 100).steps).toBeGreaterThanOrEqual(50);
});

test('a text that is cut off is refused', () => {
  const json = '{"a":[1,"two",3],"b":4}';
  for (let length = 0; length < json.length; length++)
    expect(() => parsed(json.slice(0, length), 2)).toThrow(SyntaxError);
});

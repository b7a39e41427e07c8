import { expect, test } from 'vitest';
import { fromJson, timeText, toJson } from '../../node/lib/text.ts';

const bytes = Uint8Array.of(0, 200, 255);

test.each([
  ['alone', bytes],
  ['in a list', [1, null, [bytes]]],
  ['in an object', { none: null, deep: { list: [{ bytes }], empty: new Uint8Array(0) } }],
])('byte arrays survive JSON: %s', (_where, value) => {
  expect(fromJson(toJson(value))).toStrictEqual(value);
});

test('a time reads as Date writes it, across four centuries', () => {
  const stepMs = 97 * 86_400_000 + 3_661_500;
  const times = [951_868_799_999, 4_107_542_400_000, ...Array.from({ length: 1_500 }, (_, at) => at * stepMs)];
  expect(times.map(timeText)).toEqual(times.map((ms) => new Date(ms).toISOString().replace(/\.\d+/, '')));
});

import { expect, test } from 'vitest';
import { timeText } from '../../node/lib/text.ts';

test('a time reads as Date writes it, across four centuries', () => {
  const stepMs = 97 * 86_400_000 + 3_661_500;
  const times = [951_868_799_999, 4_107_542_400_000, ...Array.from({ length: 1_500 }, (_, at) => at * stepMs)];
  expect(times.map(timeText)).toEqual(times.map((ms) => new Date(ms).toISOString().replace(/\.\d+/, '')));
});

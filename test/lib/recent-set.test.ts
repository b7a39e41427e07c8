import { expect, test } from 'vitest';
import { RecentSet } from '../../node/lib/recent.ts';

test('a full set evicts its oldest item, and a repeated item takes no capacity', () => {
  const set = new RecentSet(2);
  for (const item of ['a', 'b', 'b', 'c']) set.add(item);
  expect(['a', 'b', 'c'].filter((item) => set.has(item))).toEqual(['b', 'c']);
});

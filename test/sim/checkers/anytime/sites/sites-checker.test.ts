import { expect, test } from 'vitest';
import { onEntry } from '../../../../../sim/checkers/anytime/sites/sites-checker.ts';
import { report } from '../../planted.ts';

test('the report of each log entry is passed on once, also when it comes late', () => {
  const seen: number[] = [];
  const { reported } = onEntry(({ index }) => seen.push(index));
  for (const index of [5, 5, 0, 4, 5, 6]) reported('h1', report(index, 'siteEvent'));
  expect(seen).toEqual([5, 4, 6]);
});

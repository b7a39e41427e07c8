import { expect, test } from 'vitest';
import { RecentLists, RecentSet } from '../../node/lib/recent.ts';

const create = () => new RecentLists<string>({ itemsMax: 3, listBytesMax: 6, allBytesMax: 10 }, (item) => item.length);

test('a list loses its oldest items when it has too many or too large ones', () => {
  const lists = create();
  for (const item of 'abc') lists.add('one', item);
  expect(lists.isCut('one')).toBe(false);
  lists.add('one', 'd');
  expect([lists.of('one'), lists.isCut('one')]).toEqual([['b', 'c', 'd'], true]);
  lists.add('one', 'eeeee');
  expect(lists.of('one')).toEqual(['d', 'eeeee']);
  lists.add('one', 'too large');
  expect(lists.of('one')).toEqual([]);
});

test('the list that has not grown for the longest time is dropped when all together are too large', () => {
  const lists = create();
  lists.add('busy', 'aaa');
  lists.add('idle', 'bbbb');
  lists.add('busy', 'c');
  lists.add('new', 'ddd');
  expect(['busy', 'idle', 'new'].map((key) => [lists.of(key), lists.isCut(key)])).toEqual([
    [['aaa', 'c'], false],
    [[], true],
    [['ddd'], false],
  ]);
});

test('a deleted list frees its capacity, and its key begins anew', () => {
  const lists = create();
  for (const item of ['aaaaaa', 'bbbbbb']) lists.add('one', item);
  lists.delete('one');
  lists.add('one', 'cccc');
  lists.add('two', 'dddddd');
  expect([lists.of('one'), lists.isCut('one'), lists.of('two')]).toEqual([['cccc'], false, ['dddddd']]);
});

test('a full set evicts its oldest item, and a repeated item takes no capacity', () => {
  const set = new RecentSet(2);
  for (const item of ['a', 'b', 'b', 'c']) set.add(item);
  expect(['a', 'b', 'c'].filter((item) => set.has(item))).toEqual(['b', 'c']);
});

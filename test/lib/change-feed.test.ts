import { expect, test } from 'vitest';
import { ChangeFeed, Changes } from '../../node/lib/change-feed.ts';

const known = new Set(['deleted']);
const all = new Set(['a', 'b', 'deleted']);

function readerOf(feed: ChangeFeed): Changes {
  const reader = new Changes(feed, () => ['a', 'b']);
  expect(reader.take(known)).toEqual(all);
  return reader;
}

test('each reader gets each change once', () => {
  const feed = new ChangeFeed();
  const [early, late] = [readerOf(feed), readerOf(feed)];
  feed.add('a');
  expect(early.take(known)).toEqual(new Set(['a']));
  feed.add('b');
  expect([early.take(known), late.take(known)]).toEqual([new Set(['b']), new Set(['a', 'b'])]);
  expect(early.take(known).size).toBe(0);
});

test.each<[string, (feed: ChangeFeed, reader: Changes) => void]>([
  ['the table was replaced', (feed) => feed.addAll()],
  ['it forgot its place', (_, reader) => reader.forget()],
  ['it lags far behind', (feed) => Array.from({ length: 3_000 }, () => feed.add('a'))],
])('a reader gets all keys, also those that only it still has, after %s', (_, happen) => {
  const feed = new ChangeFeed();
  const reader = readerOf(feed);
  happen(feed, reader);
  feed.add('a');
  expect(reader.take(known)).toEqual(all);
});

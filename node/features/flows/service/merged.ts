import { flowLimits } from '../model/limits.ts';
import { bytesOf } from '../model/value.ts';

/** An agent may have cut a list that has no room for the largest item, which has an inline value and some texts. */
const isFull = (list: readonly unknown[]): boolean =>
  list.length >= flowLimits.listedMax || bytesOf(list) > flowLimits.pageBytesMax - 2 * flowLimits.inlineBytesMax;

/** The first items of the agents' sorted lists. The page ends with the first list that was cut, so it skips no item. */
export function merged<T>(
  lists: T[][],
  order: (a: T, b: T) => number,
  limit: number,
): { items: T[]; hasMore: boolean } {
  const sorted = lists.flat().sort(order);
  const ends = lists.filter(isFull).map((list) => sorted.indexOf(list.at(-1) as T) + 1);
  return { items: sorted.slice(0, Math.min(limit, ...ends)), hasMore: ends.length > 0 || sorted.length > limit };
}

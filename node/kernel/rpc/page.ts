import type { Page } from '../interface/views.ts';

/**
 * Sorts names as people do: node-2 before node-10. Shared, since a new collator for each comparison would cost more
 * than everything else here, and made on first use: it takes 5 ms and loads its tables.
 */
let collator: Intl.Collator | undefined;

/** Order of ids in lists. Ids that a person would sort alike, such as a-1 and a-01, have an order, too. */
export function inOrder(a: string, b: string): number {
  collator ??= new Intl.Collator('en', { numeric: true });
  return collator.compare(a, b) || (a < b ? -1 : Number(a > b));
}

/** The place of a node in lists: by name, and by id where several nodes have the same name. */
export const nodeKey = ({ name, id }: { name: string; id: string }): string => `${name}/${id}`;

/** A key without an id stands for the last node of that name. */
export function nodesInOrder(a: string, b: string): number {
  const [keyA, keyB] = [a, b].map((key) => (key.includes('/') ? key : `${key}/\uffff`)) as [string, string];
  const [endA, endB] = [keyA.lastIndexOf('/'), keyB.lastIndexOf('/')];
  return inOrder(keyA.slice(0, endA), keyB.slice(0, endB)) || inOrder(keyA.slice(endA), keyB.slice(endB));
}

/** Number of candidates beyond the page that are collected before the last ones are dropped. */
const spare = 256;

/**
 * The part of a list that a page asks for, in order; the whole list when it has no limit. `keyOf`: a different key for
 * each item. The whole list is searched, but only the page is sorted.
 */
export function pageOf<T>(
  items: Iterable<T>,
  keyOf: (item: T) => string,
  { after, limit }: Page,
  order: (a: string, b: string) => number = inOrder,
): T[] {
  const most = limit ?? Number.POSITIVE_INFINITY;
  let found: { key: string; item: T }[] = [];
  let last: string | undefined;
  const cut = (): void => {
    found = found.sort((a, b) => order(a.key, b.key)).slice(0, most);
    last = found.length < most ? undefined : found.at(-1)?.key;
  };
  for (const item of items) {
    const key = keyOf(item);
    if (after !== undefined && order(key, after) <= 0) continue;
    if (last !== undefined && order(key, last) > 0) continue;
    found.push({ key, item });
    if (found.length >= most + spare) cut();
  }
  cut();
  return found.map(({ item }) => item);
}

import { signal } from '@preact/signals';
import { logIn } from './token.ts';

/** What the page shows, from the fragment `#/view/item?query`. */
export interface Address {
  view: string;
  item: string | undefined;
  query: Readonly<Record<string, string>>;
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** Reads the fragment. A token in it, as `conclave open` passes it, is removed from the address bar at once. */
function readAddress(): Address {
  const given = /^#token=([\w.-]+)$/.exec(location.hash)?.[1];
  if (given !== undefined) {
    history.replaceState(null, '', '#/cluster');
    logIn(given);
  }
  const [path = '', query = ''] = location.hash.replace(/^#\/?/, '').split('?');
  const [view, item] = path.split('/').map(decoded);
  return { view: view || 'cluster', item: item || undefined, query: Object.fromEntries(new URLSearchParams(query)) };
}

export const address = signal(readAddress());
addEventListener('hashchange', () => {
  address.value = readAddress();
});

/** The `href` of a view. Empty values of the query are left out. */
export function linkTo(view: string, item?: string, query: Address['query'] = {}): string {
  const search = String(new URLSearchParams(Object.entries(query).filter(([, value]) => value !== '')));
  return `#/${view}${item === undefined ? '' : `/${encodeURIComponent(item)}`}${search === '' ? '' : `?${search}`}`;
}

export function goTo(link: string): void {
  location.hash = link;
}

/** Changes values of the query without a new entry in the browser's history. */
export function setQuery(changes: Address['query']): void {
  const { view, item, query } = address.value;
  history.replaceState(null, '', linkTo(view, item, { ...query, ...changes }));
  address.value = readAddress();
}

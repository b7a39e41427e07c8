import type { Row } from '../../lib/rows/rows.ts';
import { fromBytes } from '../../lib/text.ts';
import { queryOf, queryOfKey, type RowsQuery, storeLimits, storeRowOf } from '../model/store-rows.ts';
import type { StoreSession } from './store-session.ts';

/** The part of `Surroundings` that makes the values and promises of a store. */
export interface StoreRealm {
  parse(json: string): unknown;
  copy(bytes: Uint8Array): Uint8Array;
  isBytes(value: unknown): value is Uint8Array;
  withResolvers(): PromiseWithResolvers<unknown>;
}

const listTooLarge = `the rows of this list have more than ${storeLimits.listBytesMax} bytes. Read them in pages, with limit and after`;

/**
 * The `store` that JavaScript code gets; `node/host/agent-api/agent.ts` declares its type. `jsonOf` throws for a value
 * that JSON would not preserve.
 */
export function codeStore(session: StoreSession, realm: StoreRealm, jsonOf: (value: unknown) => Uint8Array): object {
  const entryOf = (row: Row): { value: unknown } => {
    const { key, isBytes, bytes } = storeRowOf(row);
    const entry = realm.parse(JSON.stringify({ key })) as { value: unknown };
    entry.value = isBytes ? realm.copy(bytes) : realm.parse(fromBytes(bytes));
    return entry;
  };
  const read = (query: () => RowsQuery, resultOf: (rows: Row[]) => unknown): Promise<unknown> => {
    const { promise, resolve, reject } = realm.withResolvers();
    const attempt = (work: () => void): void => {
      try {
        work();
      } catch (error) {
        reject(error);
      }
    };
    attempt(() =>
      session.read(query(), storeLimits.listBytesMax, (page) => {
        if (typeof page === 'string') reject(new Error(page));
        else if (page.hasMore) reject(new RangeError(listTooLarge));
        else attempt(() => resolve(resultOf(page.rows)));
      }),
    );
    return promise;
  };
  const listOf = (rows: Row[]): unknown[] => {
    const list = realm.parse('[]') as unknown[];
    for (const row of rows) list[list.length] = entryOf(row);
    return list;
  };
  return Object.freeze({
    get: (key: unknown) =>
      read(
        () => queryOfKey(key),
        ([row]) => row && entryOf(row).value,
      ),
    list: (options: unknown) => read(() => queryOf(options), listOf),
    put: (key: unknown, value: unknown) =>
      session.put(
        key,
        realm.isBytes(value) ? { isBytes: true, bytes: value } : { isBytes: false, bytes: jsonOf(value) },
      ),
    delete: (key: unknown) => session.delete(key),
    deleteRange: (range: unknown) => session.deleteRange(range),
  });
}

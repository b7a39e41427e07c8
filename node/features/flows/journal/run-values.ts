import type { Rows, WritableRows } from '../../../lib/rows/rows.ts';
import { tuple } from '../../../lib/rows/tuple.ts';
import { content, largeValuesIn } from '../model/value.ts';
import { valuesOf } from './layout.ts';

// Each large value of a run is one row, named by its hash, so a value that the run passes on many times is stored once.

const keyOf = (run: string, hash: string): string => valuesOf(run) + tuple(hash);

/** Moves the contents of the large values in a record to the rows of its run. */
export function storeValues(rows: WritableRows, run: string, record: object): void {
  for (const value of largeValuesIn(record)) {
    const bytes = value[content];
    if (bytes === undefined) continue;
    delete value[content];
    if (readValue(rows, run, value.hash) === undefined) rows.put(keyOf(run, value.hash), bytes);
  }
}

export const readValue = (rows: Rows, run: string, hash: string): Uint8Array | undefined => rows.get(keyOf(run, hash));

/** A copy of a stored value or note, in which the large values have their contents. */
export function withContents<T>(rows: Rows, run: string, stored: T): T {
  if (largeValuesIn(stored).length === 0) return stored;
  const copy = JSON.parse(JSON.stringify(stored)) as T;
  for (const value of largeValuesIn(copy)) value[content] = readValue(rows, run, value.hash);
  return copy;
}

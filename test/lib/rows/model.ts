import * as fc from 'fast-check';
import { allKeys, type KeyRange, type Rows, type RowWriter } from '../../../node/lib/rows/rows.ts';

/** Few and short, so that writes meet each other, with the bytes at which encodings tend to fail. */
export const anyKey = fc.string({ unit: fc.constantFrom('\0', '\x01', 'a', 'b', '\x80', '\xfe'), maxLength: 3 });
export const anyRange = fc.tuple(anyKey, fc.oneof(anyKey, fc.constant(allKeys.to))).map(([from, to]) => ({ from, to }));

export type RowWrite = (writer: RowWriter) => void;

const put = fc.tuple(anyKey, fc.nat(150), fc.nat(255));
export const anyWrite: fc.Arbitrary<RowWrite> = fc.oneof(
  {
    weight: 6,
    arbitrary: put.map(
      ([key, length, byte]): RowWrite =>
        (to) =>
          to.put(key, new Uint8Array(length).fill(byte)),
    ),
  },
  {
    weight: 2,
    arbitrary: anyKey.map(
      (key): RowWrite =>
        (to) =>
          to.delete(key),
    ),
  },
  {
    weight: 1,
    arbitrary: anyRange.map(
      (range): RowWrite =>
        (to) =>
          to.deleteRange(range),
    ),
  },
);

const textOf = (key: string, value: Uint8Array): string => `${escape(key)}=${value.length}x${value[0]}`;

export const listed = (rows: Rows, range = allKeys, reverse = false): string[] =>
  rows
    .scan(range, reverse)
    .map(({ key, value }) => textOf(key, value))
    .toArray();

/** Rows as a plain map. */
export class ModelRows implements RowWriter {
  readonly values = new Map<string, Uint8Array>();

  put(key: string, value: Uint8Array): void {
    this.values.set(key, value);
  }

  delete(key: string): void {
    this.values.delete(key);
  }

  deleteRange({ from, to }: KeyRange): void {
    for (const key of this.values.keys()) if (key >= from && key < to) this.values.delete(key);
  }

  listed({ from, to } = allKeys, reverse = false): string[] {
    const keys = [...this.values.keys()].filter((key) => key >= from && key < to).sort();
    return (reverse ? keys.reverse() : keys).map((key) => textOf(key, this.values.get(key) as Uint8Array));
  }
}

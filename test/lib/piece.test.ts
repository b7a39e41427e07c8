import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { applyBatch, sliceOf } from '../../node/lib/rows/batch.ts';
import { Overlay } from '../../node/lib/rows/overlay.ts';
import { mapPiece, pieceOf, piecesOf, rangeOfPiece, rowsOfPiece } from '../../node/lib/rows/piece.ts';
import { allKeys, keyOfBytes, type Rows } from '../../node/lib/rows/rows.ts';

const runs = { seed: 103, numRuns: 100 };
const keys = fc.uint8Array({ max: 254, minLength: 1, maxLength: 3 }).map((bytes) => keyOfBytes(bytes));
const tables = fc.array(fc.tuple(keys, fc.uint8Array({ maxLength: 20 })), { maxLength: 30 }).map((rows) => {
  const table = new Overlay();
  for (const [key, value] of rows) table.put(key, value);
  return table;
});
const listOf = (rows: Rows) => rows.scan(allKeys).toArray();

test('the pieces of any size replace any other rows', async () =>
  await fc.assert(
    fc.property(tables, tables, fc.nat(100), (rows, other, bytes) => {
      const pieces = piecesOf(rows, bytes).toArray();
      for (const piece of pieces) applyBatch(piece, other);
      expect(listOf(other)).toEqual(listOf(rows));
      expect(pieces.flatMap(rowsOfPiece)).toEqual(listOf(rows));
    }),
    runs,
  ));

test('a piece keeps its range when all its rows are left out', async () =>
  await fc.assert(
    fc.property(tables, fc.nat(100), (rows, bytes) => {
      for (const piece of piecesOf(rows, bytes))
        expect(mapPiece(piece, () => undefined)).toEqual(pieceOf(rangeOfPiece(piece), new Uint8Array()));
    }),
    runs,
  ));

test('altered bytes are refused, or are a piece whose rows are in order and within its range', async () =>
  await fc.assert(
    fc.property(tables, fc.nat(), fc.nat(255), (rows, at, byte) => {
      const whole = pieceOf(allKeys, sliceOf(rows, allKeys, 1e6).puts);
      const piece = whole.with(at % whole.length, byte);
      let found: string[] | Error;
      try {
        found = rowsOfPiece(piece).map(({ key }) => key);
      } catch (error) {
        found = error as Error;
      }
      if (found instanceof Error) return void expect(found).toBeInstanceOf(RangeError);
      const { from, to } = rangeOfPiece(piece);
      expect(found).toEqual([...new Set(found)].sort().filter((key) => key >= from && key < to));
    }),
    runs,
  ));

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { applyBatch, digestOf, sliceOf } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, prefixed } from '../../../node/lib/rows/rows.ts';
import { extending, type KeyPart, partsOf, tuple } from '../../../node/lib/rows/tuple.ts';
import { SortedMap } from '../../../node/lib/sorted-map.ts';
import { anyKey, anyRange, anyWrite, listed, ModelRows } from './model.ts';

const writes = fc.array(anyWrite, { maxLength: 40 });

describe('an overlay', () => {
  test('reads like a plain map after any writes over any rows', async () => {
    await fc.assert(
      fc.property(writes, writes, anyRange, anyKey, (lower, upper, range, key) => {
        const model = new ModelRows();
        const below = new Overlay();
        const above = new Overlay(below);
        for (const write of lower) for (const to of [model, below]) write(to);
        for (const write of upper) for (const to of [model, above]) write(to);
        expect(above.get(key)).toEqual(model.values.get(key));
        for (const reverse of [false, true])
          expect(listed(above, range, reverse)).toEqual(model.listed(range, reverse));
      }),
      { numRuns: 500 },
    );
  });

  test('has the same effect as its batches, however they are cut, and also if they are applied twice', async () => {
    await fc.assert(
      fc.property(writes, writes, fc.integer({ min: 1, max: 400 }), (before, own, bytesWanted) => {
        const [direct, replayed, overlay] = [new ModelRows(), new ModelRows(), new Overlay()];
        for (const write of before) for (const to of [direct, replayed]) write(to);
        for (const write of own) for (const to of [direct, overlay]) write(to);
        const batches = overlay.batches(bytesWanted);
        for (const batch of [...batches, ...batches]) applyBatch(batch, replayed);
        expect(replayed.listed()).toEqual(direct.listed());
      }),
    );
  });
});

describe('a batch', () => {
  test('of any bytes is applied, or refused with a RangeError', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ max: 6, maxLength: 30 }), fc.uint8Array({ maxLength: 8 }), (small, any) => {
        try {
          applyBatch(Uint8Array.of(...small, ...any), new ModelRows());
        } catch (error) {
          expect(error).toBeInstanceOf(RangeError);
        }
      }),
      { numRuns: 1_000 },
    );
  });

  test('in slices has every row once, and one other bit gives another digest', async () => {
    await fc.assert(
      fc.property(writes, fc.integer({ min: 1, max: 400 }), fc.nat(), (all, bytesWanted, bit) => {
        const [rows, copy] = [new Overlay(), new ModelRows()];
        for (const write of all) write(rows);
        for (let from = ''; from < allKeys.to;) {
          const { puts, to } = sliceOf(rows, { from, to: allKeys.to }, bytesWanted);
          applyBatch(puts, copy);
          from = to;
          const at = (bit >> 3) % puts.length;
          if (puts.length > 0)
            expect(digestOf(puts.with(at, (puts[at] as number) ^ (1 << (bit & 7))))).not.toBe(digestOf(puts));
        }
        expect(copy.listed()).toEqual(listed(rows));
      }),
    );
  });
});

describe('a tuple', () => {
  const text = fc.string({ unit: fc.constantFrom('\0', 'a', 'ÿ', '\ufeff', '\uffff', '😀'), maxLength: 3 });
  const tuples = fc.array(fc.oneof(text, fc.double({ noNaN: true }), fc.integer({ min: -2, max: 2 })), {
    maxLength: 3,
  });

  function compare([a, ...restA]: KeyPart[], [b, ...restB]: KeyPart[]): number {
    if (a === undefined || b === undefined) return Number(a !== undefined) - Number(b !== undefined);
    if (typeof a !== typeof b) return typeof a === 'number' ? -1 : 1;
    if (a === b) return compare(restA, restB);
    return typeof a === 'number'
      ? a < (b as number)
        ? -1
        : 1
      : Buffer.compare(Buffer.from(a), Buffer.from(b as string));
  }

  test('sorts like its parts, and gives them back', async () => {
    await fc.assert(
      fc.property(tuples, tuples, (a, b) => {
        const [keyA, keyB] = [tuple(...a), tuple(...b)];
        expect(keyA === keyB ? 0 : keyA < keyB ? -1 : 1).toBe(compare(a, b));
        expect(partsOf(keyA)).toEqual(a.map((part) => (part === 0 ? 0 : part)));
        const { from, to } = extending(keyA);
        expect(keyB >= from && keyB < to).toBe(compare(a, b.slice(0, a.length)) === 0);
      }),
      { numRuns: 2_000 },
    );
  });

  test('the range of a prefix ends behind its last key, also after bytes that cannot be raised', () => {
    expect(prefixed('a\xff')).toEqual({ from: 'a\xff', to: 'b' });
    expect(prefixed('')).toEqual(allKeys);
  });
});

test('a sorted map finds the neighbours of a key among thousands, between deletions', () => {
  const map = new SortedMap<number>();
  const keyOf = (n: number): string => String(n).padStart(4, '0');
  for (let n = 0; n < 3_000; n++) map.set(keyOf((n * 7) % 3_000), n);
  for (let n = 500; n < 2_500; n++) map.delete(keyOf(n));
  expect([map.ceiling('0500'), map.lower('2500'), map.floor('2500'), map.lower('0000')]).toEqual([
    '2500',
    '0499',
    '2500',
    undefined,
  ]);
  expect(map.keysIn('', '9').toArray()).toEqual([...map.entries()].map(([key]) => key).sort());
});

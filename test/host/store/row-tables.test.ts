import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, RowsDamaged, unlessDamaged } from '../../../node/lib/rows/rows.ts';
import { MemoryRows } from '../../../node/store/memory-rows.ts';
import { anyKey, anyRange, anyWrite, listed, ModelRows, type RowWrite } from '../../lib/rows/model.ts';

const pageBytes = 120;
const history = fc.array(fc.array(anyWrite, { maxLength: 25 }), { maxLength: 8 });
const clear: RowWrite = (to) => to.deleteRange(allKeys);

function write(tables: MemoryRows, table: string, writes: readonly RowWrite[]) {
  const overlay = new Overlay();
  for (const each of writes) each(overlay);
  return tables.write([{ table, batches: [overlay.batch()], position: undefined }])[0];
}

function filled(batches: readonly RowWrite[][]) {
  const [tables, model] = [new MemoryRows(pageBytes), new ModelRows()];
  for (const table of ['a', 'a-1', 'b']) write(tables, table, [clear, (to) => to.put('x', Uint8Array.of(1))]);
  for (const writes of [[clear], ...batches]) {
    write(tables, 'a-1', writes);
    for (const each of writes) each(model);
  }
  return { tables, model, pages: tables.pages.keysIn({ from: '\x01a-1\0', to: '\x01a-1\x01' }) };
}

describe('a table of rows', () => {
  test('reads like a plain map after any batches, knows its size, and leaves its neighbours alone', async () => {
    await fc.assert(
      fc.property(history, anyRange, anyKey, (batches, range, key) => {
        const { tables, model, pages } = filled(batches);
        const rows = tables.rows('a-1');
        expect(rows.get(key)).toEqual(model.values.get(key));
        for (const reverse of [false, true]) expect(listed(rows, range, reverse)).toEqual(model.listed(range, reverse));
        expect(listed(rows)).toEqual(model.listed());
        expect(tables.head('a-1')?.bytes).toBe(
          pages.reduce((sum, page) => sum + (tables.pages.records.get(page)?.length ?? 0), 0),
        );
        expect([listed(tables.rows('a')), listed(tables.rows('b'))]).toEqual([['x=1x1'], ['x=1x1']]);
      }),
      { numRuns: 500 },
    );
  });

  test('never gives a wrong answer when a page is lost or has a flipped bit, and is whole again when rewritten', async () => {
    await fc.assert(
      fc.property(
        history,
        fc.nat(),
        fc.option(fc.nat()),
        fc.array(anyWrite, { maxLength: 10 }),
        (batches, which, bit, more) => {
          const { tables, model, pages } = filled(batches);
          const { records } = tables.pages;
          const page = pages[which % pages.length] as string;
          const bytes = Uint8Array.from(records.get(page) as Uint8Array);
          const at = ((bit ?? 0) >> 3) % bytes.length;
          if (bit === null) records.delete(page);
          else records.set(page, bytes.with(at, (bytes[at] as number) ^ (1 << (bit & 7))));
          expect(() => listed(tables.rows('a-1'))).toThrow(RowsDamaged);
          write(tables, 'a-1', more);
          const keys = new Set(model.values.keys());
          for (const each of more) each(model);
          for (const key of keys.union(new Set(model.values.keys()))) {
            const read = unlessDamaged(() => [tables.rows('a-1').get(key)]);
            if (read !== undefined) expect(read).toEqual([model.values.get(key)]);
          }
          for (const range of [
            { from: '', to: 'a\x80' },
            { from: 'a\x80', to: allKeys.to },
          ]) {
            const inRange = [...model.values].filter(([key]) => key >= range.from && key < range.to);
            write(tables, 'a-1', [
              (to) => to.deleteRange(range),
              ...inRange.map(
                ([key, value]): RowWrite =>
                  (to) =>
                    to.put(key, value),
              ),
            ]);
          }
          expect(listed(tables.rows('a-1'))).toEqual(model.listed());
        },
      ),
      { numRuns: 500 },
    );
  });

  test('that was never written, or was dropped, reads as damage and not as empty', () => {
    const { tables } = filled([]);
    tables.write([{ table: 'a-1', batches: undefined, position: undefined }]);
    expect(tables.tables()).toEqual(['a', 'b']);
    expect(() => tables.rows('a-1').get('x')).toThrow(RowsDamaged);
    expect(write(tables, 'c', [(to) => to.put('x', Uint8Array.of(1))])?.isDamaged).toBe(true);
  });

  test('that is used as a queue keeps no pages of the rows that have left it', () => {
    const { tables } = filled([]);
    const keyOf = (n: number): string => String(n).padStart(5, '0');
    for (let n = 0; n < 2_000; n++)
      write(tables, 'a-1', [
        (to) => to.put(keyOf(n), new Uint8Array(n % 9 === 0 ? 300 : 20)),
        (to) => to.delete(keyOf(n - 20)),
      ]);
    expect(tables.pages.records.size).toBeLessThan(25);
  });
});

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { DraftRows } from '../../../node/agents/hosting/draft-rows.ts';
import { spaces } from '../../../node/agents/model/row-spaces.ts';
import { applyBatch } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, RowsDamaged, writerUnder } from '../../../node/lib/rows/rows.ts';
import { anyWrite, listed, ModelRows } from '../../lib/rows/model.ts';

const one = Uint8Array.of(1);

test('the code reads all its writes, however far the history lags behind its reports', async () => {
  const move = fc.oneof(anyWrite, fc.constantFrom('report' as const, 'record' as const));
  const property = fc.property(fc.array(move, { maxLength: 40, size: 'max' }), (moves) => {
    const rows = new Overlay();
    rows.put(spaces.state, one);
    const draft = new DraftRows({ rows, isLost: false });
    const model = new ModelRows();
    const reported: Uint8Array[] = [];
    for (const each of moves) {
      if (each === 'report') reported.push(...[draft.take()].filter((batch) => batch !== undefined));
      else if (each !== 'record') for (const to of [draft, model]) each(to);
      else if (reported.length > 0) {
        applyBatch(reported.shift() as Uint8Array, writerUnder(rows, spaces.own));
        draft.onRecorded();
      }
      expect(listed(draft)).toEqual(model.listed());
      expect(draft.get('a')).toEqual(model.values.get('a'));
    }
    expect(rows.get(spaces.state)).toEqual(one);
  });
  await fc.assert(property, { numRuns: 100 });
});

test('a write is reported once, and does not touch the history', () => {
  const rows = new Overlay();
  const draft = new DraftRows({ rows, isLost: false });
  draft.put('a', one);
  expect([draft.hasWrites, draft.take() === undefined]).toEqual([true, false]);
  expect([draft.hasWrites, draft.take(), rows.isEmpty]).toEqual([false, undefined, true]);
});

test.each(['the rows are lost', 'the code is stopped'])('every read throws once %s, also in a scan', (cause) => {
  const history = { rows: new Overlay(), isLost: false };
  const draft = new DraftRows(history);
  draft.put('a', one);
  const scan = draft.scan(allKeys);
  scan.next();
  if (cause === 'the rows are lost') history.isLost = true;
  else draft.end();
  // A scan that simply ended would look complete.
  expect(() => scan.next()).toThrow(RowsDamaged);
  expect(() => draft.get('missing')).toThrow(RowsDamaged);
  expect(() => listed(draft)).toThrow(RowsDamaged);
});

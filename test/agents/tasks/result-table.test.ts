import { describe, expect, test } from 'vitest';
import { mergeTaskOf, taskLimits } from '../../../node/agents/model/task.ts';
import { ResultTable } from '../../../node/agents/tasks/result-table.ts';
import { limits } from '../../../node/kernel/model/settings.ts';

const result = (sequence: number, valueBytes = 0) => ({
  task: `t${sequence}`,
  sequence,
  ok: true,
  value: new Uint8Array(valueBytes),
  valueDropped: false,
});

/** A table with the results of these sequences. */
function tableOf(from: number, to: number, valueBytes = 0): ResultTable {
  const table = new ResultTable();
  for (let sequence = from; sequence <= to; sequence++) table.add(result(sequence, valueBytes));
  return table;
}

const sequences = (results: readonly { sequence: number }[] | undefined) => results?.map(({ sequence }) => sequence);

describe('the table of results', () => {
  test('the table returns what came after a sequence, and nothing if part of that is forgotten', () => {
    const table = tableOf(3, 6);
    expect(sequences(table.after(4))).toEqual([5, 6]);
    expect(sequences(table.after(2))).toEqual([3, 4, 5, 6]);
    expect(table.after(1)).toBeUndefined();
    expect(new ResultTable().after(0)).toBeUndefined();
  });

  test('the table returns the newest results long after it began to forget older ones', () => {
    const last = 3 * taskLimits.resultsMax;
    const table = tableOf(1, last);
    expect(table.all()).toHaveLength(taskLimits.resultsMax);
    expect(sequences(table.after(last - 2))).toEqual([last - 1, last]);
    expect(sequences(table.add(result(last + 1)).removed)).toEqual([last + 1 - taskLimits.resultsMax]);
    expect(table.get(`t${last + 1 - taskLimits.resultsMax}`)).toBeUndefined();
    expect(table.after(last - taskLimits.resultsMax)).toBeUndefined();
  });

  test('the table forgets results that are too old, but never the newest', () => {
    const table = tableOf(1, 6);
    expect(sequences(table.forgetBelow(4))).toEqual([1, 2, 3]);
    expect([table.get('t3'), table.get('t4')?.sequence]).toEqual([undefined, 4]);
    expect(sequences(table.forgetBelow(99))).toEqual([4, 5]);
    expect(sequences(table.all())).toEqual([6]);
  });

  test('the table keeps the latest merge of a branch, also without its value and when it is read from disk', () => {
    const small = { ...taskLimits, resultsMax: 20 };
    const merge = (sequence: number) => ({ ...result(sequence, 10), task: mergeTaskOf('b1', sequence) });
    const table = new ResultTable([merge(1), merge(2)], small);
    for (let sequence = 3; sequence <= 30; sequence++) table.add(result(sequence));
    for (let sequence = 31; sequence <= 50; sequence++) table.add(result(sequence, limits.resultBytesMax));
    for (const each of [table, new ResultTable(table.all(), small)]) {
      expect(each.get(merge(1).task)).toBeUndefined();
      expect(each.get(merge(2).task)).toMatchObject({ ok: true, valueDropped: true });
      expect(each.add({ ...merge(51), ok: false }).removed).toMatchObject([{ sequence: 31 }]);
      expect(sequences(each.add(merge(52)).removed)).toEqual([2, 32]);
    }
  });

  test('a result without a value keeps its kind, however it is read', () => {
    const bytes = limits.resultBytesMax;
    const last = limits.resultsBytesMax / bytes + 1;
    const table = tableOf(1, last, bytes);
    expect(table.get('t1')?.valueDropped).toBe(true);
    expect(table.all()[0]?.valueDropped).toBe(true);
    expect(
      table
        .after(0)
        ?.map(({ valueDropped }) => valueDropped)
        .indexOf(false),
    ).toBe(1);
  });
});

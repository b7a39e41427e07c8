import { describe, expect, test } from 'vitest';
import type { Outcome } from '../../../../node/kernel/interface/operation.ts';
import { toBytes } from '../../../../node/lib/text.ts';
import { timedId } from '../../../../node/lib/timed-id.ts';
import { type Call, markingTask } from '../../../../sim/workloads/rows/keeper.ts';
import { clerk, IdsKept } from '../../../../sim/workloads/rows/late-ids.ts';
import {
  type RowsInput,
  RowsLinearizable,
  type RowsOutput,
  type ShownRow,
} from '../../../../sim/workloads/rows/model.ts';

describe('the checker of rows', () => {
  type Answered = [RowsInput, RowsOutput];
  const task = (...calls: Call[]): RowsInput => ({ task: { calls } });
  const [a1, a2, b1]: [ShownRow, ShownRow, ShownRow] = [
    [['a', 1], 'x*1'],
    [['a', 2], 'x*1'],
    [['b', 1], 'x*1'],
  ];
  const put = ([key]: ShownRow): Call => ['put', key, 'x', 1];
  const filled: Answered = [task(put(b1), put(a2), put(a1)), { count: 1, reads: [] }];

  function after(...operations: Answered[]): RowsLinearizable {
    const checker = new RowsLinearizable(() => 0, []);
    for (const [input, output] of [filled, ...operations]) checker.called('it', 'client', input)(output);
    return checker;
  }

  test('accepts pages in both directions, deletions, and refused tasks', () => {
    const checker = after(
      [{ page: { reverse: true, after: b1[0], limit: 1 } }, { rows: [a2], hasMore: true }],
      [task(['delete', b1[0]]), 'refused'],
      [
        task(['deleteRange', { prefix: ['a'], start: a2[0] }], ['list', {}], ['get', a2[0]]),
        { count: 2, reads: [[a1, b1], null] },
      ],
    );
    expect(() => checker.finish()).not.toThrow();
    expect(() => checker.expectFinal('it', [a1, b1])).not.toThrow();
  });

  test('accepts either order of a task and a page that overlap', () => {
    for (const rows of [[b1], []]) {
      const checker = after();
      const read = checker.called('it', 'other', { page: { prefix: ['b'] } });
      checker.called('it', 'client', task(['delete', b1[0]]))({ count: 2, reads: [] });
      read({ rows, hasMore: false });
      expect(() => checker.finish()).not.toThrow();
    }
  });

  test.each<[string, Answered[]]>([
    ['a stale page', [[{ page: {} }, { rows: [], hasMore: false }]]],
    ['a page that hides the next one', [[{ page: { limit: 1 } }, { rows: [a1], hasMore: false }]]],
    ['a list in the wrong order', [[task(['list', { reverse: true }]), { count: 2, reads: [[a1, a2, b1]] }]]],
    ['a task that misses its own write', [[task(['delete', a1[0]], ['get', a1[0]]), { count: 2, reads: ['x*1'] }]]],
    ['a task that was done twice', [[task(), { count: 3, reads: [] }]]],
    ['a result of code that threw', [[{ task: { calls: [], fails: true } }, { count: 2, reads: [] }]]],
    [
      'a write of a refused task',
      [
        [task(['delete', a1[0]]), 'refused'],
        [task(['get', a1[0]]), { count: 2, reads: [null] }],
      ],
    ],
  ])('rejects %s', (_what, operations) => {
    expect(() => after(...operations).finish()).toThrow('cannot have happened one by one');
  });

  test('rejects final rows that lack an acknowledged write', () => {
    expect(() => after().expectFinal('it', [a1, a2])).toThrow('but its acknowledged tasks leave');
  });
});

describe('the checker of repeated ids', () => {
  const timed = timedId(0, '00000000-0000-0000-0000-000000000000');
  const done = (count: number, read: string | null = null) =>
    ({ ok: true, result: { value: toBytes(JSON.stringify({ count, reads: [read] })) } }) as Outcome;
  const [first, second] = [done(1), done(2, 'done*1')];
  const expired = { ok: false, error: { code: 'idExpired' } } as Outcome;

  const answering = (task: string, ageMs: number, outcomes: Outcome[]) => (): void => {
    let nowMs = 0;
    const checker = new IdsKept(() => nowMs, { chosenIdsKeptMs: 1_000, madeIdsKeptMs: 1_000 });
    checker.asked('n1', 'q', markingTask(clerk, task));
    nowMs = ageMs;
    for (const outcome of outcomes) checker.answered('n1', 'q', markingTask(clerk, task), outcome);
  };

  test.each([
    ['a chosen id with its first result', 'chosen', 500, [first, first]],
    ['a chosen id that is done again after its time', 'chosen', 2_000, [first, second]],
    ['a timed id that expires', timed, 2_000, [first, first, expired]],
    ['a timed id that was too old from the start', timed, 0, [expired]],
  ])('accepts %s', (_what, task, ageMs, outcomes) => {
    expect(answering(task, ageMs, outcomes)).not.toThrow();
  });

  test.each([
    ['a chosen id that is done again within its time', 'chosen', 500, [first, second]],
    ['a chosen id that expires', 'chosen', 2_000, [expired]],
    ['a timed id that is done again after its time', timed, 2_000, [first, second]],
    ['a timed id whose first run nobody saw', timed, 2_000, [second]],
    ['a timed id that expires early', timed, 500, [first, expired]],
  ])('rejects %s', (_what, task, ageMs, outcomes) => {
    expect(answering(task, ageMs, outcomes)).toThrow('anytime-ids-kept');
  });
});

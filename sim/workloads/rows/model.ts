import type { StoreKey, StoreListOptions } from '../../../node/agents/model/store-rows.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { History } from '../../invariants/linearizability/history.ts';
import type { Linearizable } from '../../invariants/linearizability/linearizable.ts';
import type { Model } from '../../invariants/linearizability/search.ts';
import type { KeeperResult, KeeperTask } from './keeper.ts';

/** A key is a letter and a digit, so that keys have the order of their texts, whatever production encodes. */
export type ShownRow = [key: StoreKey, value: string];

export type RowsInput = { task: KeeperTask } | { page: StoreListOptions };
/** `refused`: the task took no effect, and never will. */
export type RowsOutput = KeeperResult | 'refused' | { rows: ShownRow[]; hasMore: boolean };

interface Table {
  count: number;
  /** In the order of their keys. */
  rows: readonly ShownRow[];
}

const emptyTable: Table = { count: 0, rows: [] };
const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);

function isIn(key: StoreKey, { prefix, start, end, after, reverse }: StoreListOptions): boolean {
  const text = String(key);
  if (after !== undefined && (reverse ? text >= String(after) : text <= String(after))) return false;
  return text.startsWith(String(prefix ?? '')) && text >= String(start ?? '') && text < String(end ?? '~');
}

function listOf(rows: readonly ShownRow[], options: StoreListOptions): ShownRow[] {
  const found = rows.filter(([key]) => isIn(key, options));
  return options.reverse ? found.toReversed() : found;
}

function run({ count, rows }: Table, { calls }: KeeperTask): { table: Table; result: KeeperResult } {
  const reads: unknown[] = [];
  for (const call of calls) {
    if (call[0] === 'list') reads.push(listOf(rows, call[1]));
    else if (call[0] === 'deleteRange') rows = rows.filter(([key]) => !isIn(key, call[1]));
    else if (call[0] === 'get') reads.push(rows.find(([key]) => isSame(key, call[1]))?.[1] ?? null);
    else rows = rows.filter(([key]) => !isSame(key, call[1]));
    if (call[0] !== 'put') continue;
    const row: ShownRow = [call[1], `${call[2]}*${call[3]}`];
    rows = [...rows, row].toSorted(([a], [b]) => (String(a) < String(b) ? -1 : 1));
  }
  return { table: { count: count + 1, rows }, result: { count: count + 1, reads } };
}

/** A keeper: each task is a transaction on a sorted table, and each page is a read of it. */
const tableModel: Model<Table, RowsInput, RowsOutput> = {
  init: (_history, from) => from ?? emptyTable,
  step(state, input, output) {
    if ('page' in input) {
      const rows = listOf(state.rows, input.page);
      const { limit = rows.length } = input.page;
      const page = { rows: rows.slice(0, limit), hasMore: rows.length > limit };
      return output === undefined || isSame(output, page) ? state : undefined;
    }
    if (output === 'refused') return state;
    if (input.task.fails) return output === undefined ? state : undefined;
    const { table, result } = run(state, input.task);
    return output === undefined || isSame(output, result) ? table : undefined;
  },
  key: (state) => JSON.stringify(state),
  describe: (input, output) => `${JSON.stringify(input)} → ${JSON.stringify(output) ?? 'no answer'}`,
  describeState: (state) => JSON.stringify(state),
  changesNothing: (input, output) => 'page' in input || input.task.fails === true || output === 'refused',
};

/**
 * The tasks and pages of each keeper are linearizable: a task sees its own writes and those of all tasks before it, and
 * one that was refused, by its code or for a full disk, leaves none. The final rows are those of the acknowledged tasks.
 */
export class RowsLinearizable implements Checker {
  readonly name = 'eventually-rows-linearizable';
  readonly #history = new History(tableModel, { operationsMax: 5_000, statesMax: 50_000 });
  readonly #acknowledged = new Map<string, { task: KeeperTask; count: number }[]>();
  readonly #nowMs: () => number;
  readonly #undecided: Linearizable['undecided'];

  constructor(nowMs: () => number, undecided: Linearizable['undecided']) {
    this.#nowMs = nowMs;
    this.#undecided = undecided;
  }

  /** Returns the function that records the answer. */
  called(agent: string, client: string, input: RowsInput): (output: RowsOutput) => void {
    const id = this.#history.called(agent, client, input, this.#nowMs());
    return (output) => {
      this.#history.returned(id, output, this.#nowMs());
      if ('task' in input && output !== 'refused' && 'count' in output)
        this.#acknowledged.getOrInsert(agent, []).push({ task: input.task, count: output.count });
    };
  }

  /** For all rows, read when every task has its answer. The counts order the tasks, so this needs no search. */
  expectFinal(agent: string, found: readonly ShownRow[]): void {
    const tasks = (this.#acknowledged.get(agent) ?? []).toSorted((a, b) => a.count - b.count);
    const { rows } = tasks.reduce((table, { task }) => run(table, task).table, emptyTable);
    if (isSame(found, rows)) return;
    const what = `${agent} ends with ${JSON.stringify(found)}, but its acknowledged tasks leave ${JSON.stringify(rows)}`;
    throw new Violation(this.name, what);
  }

  finish(): void {
    for (const agent of this.#history.keys) {
      const { verdict, evidence, stopped } = this.#history.check(agent);
      const what = `tasks and pages of ${agent}`;
      if (verdict === 'violation')
        throw new Violation(this.name, `${what} cannot have happened one by one: ${evidence}`);
      if (verdict === 'undecided' || stopped !== undefined)
        this.#undecided.push({ what, stopped, isSearched: verdict !== 'undecided' });
    }
  }
}

import type { Write } from '../../kernel/interface/effect.ts';
import { keys, writeResult } from '../../kernel/log/records.ts';
import type { MessageOf, TaskResult } from '../../kernel/wire/message.ts';
import type { TaskLimits } from '../model/task-limits.ts';
import { ResultTable } from '../tasks/result-table.ts';

/** Results that are written to disk before the step that they belong to, in a table of their own. */
export class ResultsAhead {
  readonly number: number;
  readonly table: ResultTable;
  readonly #agent: string;
  readonly #all: readonly TaskResult[];
  #writtenCount = 0;

  constructor(agent: string, number: number, all: readonly TaskResult[], limits: TaskLimits) {
    this.table = new ResultTable([], limits);
    this.#agent = agent;
    this.number = number;
    this.#all = all;
  }

  /** Writes for the next results, at most `most`; empty when all are written. */
  next(most: number): Write[] {
    const some = this.#all.slice(this.#writtenCount, this.#writtenCount + most);
    this.#writtenCount += some.length;
    for (const result of some) this.table.add(result);
    return some.map((result) => writeResult(this.#agent, result, this.number));
  }

  /** Keys of the results that are on disk. */
  *keys(): Iterable<string> {
    yield* keysOf(this.#agent, this.number, this.#all.slice(0, this.#writtenCount));
  }
}

/**
 * An agent's results in memory and on disk. The holder's record names the table on disk that has them. When a copy
 * replaces many of them, all are written to another table, some in each turn, and become the agent's when a record names
 * that table.
 */
export class StoredResults {
  readonly #agent: string;
  readonly #limits: TaskLimits;
  #number: number;
  #next: number;
  #table: ResultTable;

  constructor(agent: string, limits: TaskLimits, number = 0, results: Iterable<TaskResult> = []) {
    this.#agent = agent;
    this.#limits = limits;
    this.#number = number;
    this.#next = number + 1;
    this.#table = new ResultTable(results, this.#limits);
  }

  /** Number of the table on disk. */
  get number(): number {
    return this.#number;
  }

  all(): TaskResult[] {
    return this.#table.all();
  }

  /** Replaces all results at once. Results that are on disk already are not written again. */
  replace(results: readonly TaskResult[]): Write[] {
    const { changed, gone } = this.#changesTo(results);
    this.#table = new ResultTable(results, this.#limits);
    const writes = changed.map((result) => writeResult(this.#agent, result, this.#number));
    return [...writes, ...gone.map((sequence) => this.#delete(sequence))];
  }

  #changesTo(results: readonly TaskResult[]): { changed: TaskResult[]; gone: number[] } {
    const rest = new Map(this.all().map((result) => [result.sequence, result]));
    const changed: TaskResult[] = [];
    for (const result of results) {
      const before = rest.get(result.sequence);
      rest.delete(result.sequence);
      if (before === undefined || !isSame(before, result)) changed.push(result);
    }
    return { changed, gone: [...rest.keys()] };
  }

  /** Adds the results of the next steps. */
  extend({ results, resultsFrom }: Pick<MessageOf<'replicate'>, 'results' | 'resultsFrom'>): Write[] {
    const writes: Write[] = [];
    for (const result of results) {
      writes.push(writeResult(this.#agent, result, this.#number));
      const { removed, stripped } = this.#table.add(result);
      for (const { sequence } of removed) writes.push(this.#delete(sequence));
      for (const older of stripped) writes.push(writeResult(this.#agent, older, this.#number));
    }
    for (const { sequence } of this.#table.forgetBelow(resultsFrom)) writes.push(this.#delete(sequence));
    return writes;
  }

  #delete(sequence: number): Write {
    return { key: keys.result(this.#agent, sequence, this.#number), value: undefined };
  }

  /**
   * Begins to write results ahead of their step; undefined when `replace` needs no more than `most` writes, or at most
   * half as many as there are results. A holder that rewrote a whole table for a few new results would fall behind meanwhile,
   * and need the next copy at once.
   */
  ahead(results: readonly TaskResult[], most: number): ResultsAhead | undefined {
    if (results.length + this.all().length <= most) return undefined;
    const { changed, gone } = this.#changesTo(results);
    if (changed.length + gone.length <= Math.max(most, results.length / 2)) return undefined;
    this.#next += 1;
    return new ResultsAhead(this.#agent, this.#next - 1, results, this.#limits);
  }

  /**
   * Switches to the results that were written ahead. Returns the keys of the old table, to be deleted once a record
   * names the new one.
   */
  take({ number, table }: ResultsAhead): Iterable<string> {
    const before = this.keys();
    this.#number = number;
    this.#table = table;
    return before;
  }

  /**
   * Removes all results by switching to an empty table. Returns the keys of the old table, to be deleted once a record
   * names the new one.
   */
  clear(): Iterable<string> {
    return this.take(new ResultsAhead(this.#agent, this.#next++, [], this.#limits));
  }

  /** Keys of the results on disk, as of this call. */
  keys(): Iterable<string> {
    return keysOf(this.#agent, this.#number, this.all());
  }
}

function* keysOf(agent: string, table: number, results: readonly TaskResult[]): Iterable<string> {
  for (const { sequence } of results) yield keys.result(agent, sequence, table);
}

/** Whether both results have the same bytes on disk. */
function isSame(a: TaskResult, b: TaskResult): boolean {
  if (a === b) return true;
  // Undefined fields are not written, so one of the results may lack them.
  return has(a, b) && has(b, a);
}

/** Whether `other` has all fields of `one` with the same values. */
function has(other: TaskResult, one: TaskResult): boolean {
  for (const name in one) if (!isAlike(one[name as keyof TaskResult], other[name as keyof TaskResult])) return false;
  return true;
}

function isAlike(one: TaskResult[keyof TaskResult], other: TaskResult[keyof TaskResult]): boolean {
  if (one === other) return true;
  if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return false;
  if (one.byteLength !== other.byteLength) return false;
  for (let at = 0; at < one.byteLength; at++) if (one[at] !== other[at]) return false;
  return true;
}

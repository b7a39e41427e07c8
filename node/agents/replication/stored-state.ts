import type { Write } from '../../kernel/interface/effect.ts';
import { keys, writeResult } from '../../kernel/log/records.ts';
import type { Settings } from '../../kernel/model/settings.ts';
import type { MessageOf, TaskResult } from '../../kernel/wire/message.ts';
import { StateParts, StateStep } from '../../kernel/wire/messages.ts';
import { noBytes } from '../../lib/text.ts';
import type { StateChange } from '../model/state-change.ts';
import type { TaskLimits } from '../model/task.ts';
import { ResultTable } from '../tasks/result-table.ts';
import { partOf, StateBytes, type StatePart } from './state-bytes.ts';

/** Records to write, and the keys that they leave unreferenced. These are deleted with the same write or later. */
interface Replaced {
  writes: Write[];
  stale: Iterable<string>;
}

/** A large state as it is on disk. */
export interface StoredParts {
  /** Number and bytes of each part, in order. */
  parts: { part: number; bytes: Uint8Array }[];
  /** The changes since the parts were written, oldest first. */
  steps: { sequence: number; changes: StateChange[] }[];
}

type StoredStateSettings = Pick<
  Settings,
  'statePartBytes' | 'stateInlineBytes' | 'stateChangesMax' | 'stateChangesBytesMax'
>;

/**
 * An agent's state in memory and on disk. A small state is written whole with every step, in its replica's record. A
 * large state is stored as parts, followed by one record of changes for each step. When there are too many changes, the
 * parts that they touched are written anew, and the change records are deleted.
 */
export class StoredState {
  readonly #agent: string;
  readonly #settings: StoredStateSettings;
  #state: StateBytes;
  /** The parts on disk, with their numbers there. */
  #numbers = new Map<StatePart, number>();
  #next = 1;
  /** Parts on disk that belong to a step which is still on its way here. */
  readonly #stagedParts = new Map<StatePart, number>();
  #steps: number[] = [];
  #changes = 0;
  #changeBytes = 0;

  constructor(agent: string, settings: StoredStateSettings, state: Uint8Array = noBytes) {
    this.#agent = agent;
    this.#settings = settings;
    this.#state = StateBytes.of(state, settings.statePartBytes);
  }

  /** Restores the state as of its last written step. */
  static restored(agent: string, settings: StoredStateSettings, { parts, steps }: StoredParts): StoredState {
    const stored = new StoredState(agent, settings);
    // A part that occurs at several places is one record, which stays as long as any place needs it.
    const byNumber = new Map<number, StatePart>();
    const all = parts.map(({ part, bytes }) => {
      const known = byNumber.get(part) ?? partOf(bytes);
      byNumber.set(part, known);
      return known;
    });
    stored.#state = StateBytes.ofParts(all, settings.statePartBytes);
    for (const [number, part] of byNumber) stored.#numbers.set(part, number);
    stored.#next = parts.reduce((highest, { part }) => Math.max(highest, part), 0) + 1;
    for (const { sequence, changes } of steps) {
      for (const change of changes) stored.#state = stored.#state.splice(change);
      stored.#count(sequence, changes);
    }
    return stored;
  }

  get state(): StateBytes {
    return this.#state;
  }

  /**
   * The state as the replica's record has it: whole, or empty when the parts are stored separately. Not a copy: only to
   * be encoded.
   */
  inline(): Uint8Array {
    if (this.#numbers.size > 0) return noBytes;
    const { parts } = this.#state;
    return parts.length === 1 ? (parts[0] as StatePart).bytes : this.#state.bytes();
  }

  get #isInline(): boolean {
    return this.#state.length <= this.#settings.stateInlineBytes;
  }

  /** Replaces the state with another one. */
  replace(state: StateBytes): Replaced {
    this.#state = state;
    if (this.#isInline) return this.remove();
    const { writes, stale } = this.#fold();
    return { writes, stale: both(stale, this.unstage()) };
  }

  /** Takes the state after a step, and the changes that led to it. */
  extend(state: StateBytes, sequence: number, changes: StateChange[]): Write[] {
    const { stateChangesMax, stateChangesBytesMax } = this.#settings;
    this.#state = state;
    if (this.#isInline) return atOnce(this.#removeParts());
    if (changes.length === 0) return [];
    const bytes = bytesOf(changes);
    const isFull = this.#changes + changes.length > stateChangesMax || this.#changeBytes + bytes > stateChangesBytesMax;
    if (this.#numbers.size === 0 || isFull) return atOnce(this.#fold());
    this.#count(sequence, changes);
    return [{ key: keys.stateStep(this.#agent, sequence), value: StateStep.encode({ changes }) }];
  }

  // ---- parts that arrive before their step ----

  /** Writes parts of a step that is still on its way here. */
  stage(parts: readonly StatePart[]): Write[] {
    return parts.map((part) => {
      const number = this.#next;
      this.#next += 1;
      this.#stagedParts.set(part, number);
      return { key: keys.statePart(this.#agent, number), value: part.bytes };
    });
  }

  stagedParts(): StatePart[] {
    return [...this.#stagedParts.keys()];
  }

  isOnDisk(part: StatePart): boolean {
    return this.#numbers.has(part) || this.#stagedParts.has(part);
  }

  /** Forgets the staged parts that are not to be kept. Returns their keys, to be deleted. */
  unstage(isKept: (part: StatePart) => boolean = () => false): Iterable<string> {
    const gone: number[] = [];
    for (const [part, number] of this.#stagedParts) {
      if (isKept(part)) continue;
      this.#stagedParts.delete(part);
      gone.push(number);
    }
    return this.#partKeys(gone);
  }

  *#partKeys(numbers: readonly number[]): Iterable<string> {
    for (const number of numbers) yield keys.statePart(this.#agent, number);
  }

  #count(sequence: number, changes: readonly StateChange[]): void {
    this.#steps.push(sequence);
    this.#changes += changes.length;
    this.#changeBytes += bytesOf(changes);
  }

  /** Writes the parts of the current state that are not on disk, and deletes the change records. */
  #fold(): Replaced {
    const agent = this.#agent;
    const writes = this.#forgetSteps();
    const numbers = new Map<StatePart, number>();
    const list: number[] = [];
    for (const part of this.#state.parts) {
      let number = numbers.get(part) ?? this.#numbers.get(part) ?? this.#stagedParts.get(part);
      if (number === undefined) {
        number = this.#next;
        this.#next += 1;
        writes.push({ key: keys.statePart(agent, number), value: part.bytes });
      }
      numbers.set(part, number);
      // A part may occur at several places.
      list.push(number);
    }
    const gone: number[] = [];
    for (const [part, number] of this.#numbers) if (!numbers.has(part)) gone.push(number);
    this.#numbers = numbers;
    for (const part of numbers.keys()) this.#stagedParts.delete(part);
    writes.push({ key: keys.state(agent), value: StateParts.encode({ parts: list }) });
    return { writes, stale: this.#partKeys(gone) };
  }

  #forgetSteps(): Write[] {
    const writes = this.#steps.map((sequence) => ({ key: keys.stateStep(this.#agent, sequence), value: undefined }));
    this.#steps = [];
    this.#changes = 0;
    this.#changeBytes = 0;
    return writes;
  }

  /** Removes the state's parts and changes from disk. */
  remove(): Replaced {
    const { writes, stale } = this.#removeParts();
    return { writes, stale: both(this.unstage(), stale) };
  }

  #removeParts(): Replaced {
    if (this.#numbers.size === 0) return { writes: [], stale: [] };
    const writes: Write[] = this.#forgetSteps();
    const gone = [...this.#numbers.values()];
    this.#numbers.clear();
    writes.push({ key: keys.state(this.#agent), value: undefined });
    return { writes, stale: this.#partKeys(gone) };
  }
}

function* both(some: Iterable<string>, others: Iterable<string>): Iterable<string> {
  yield* some;
  yield* others;
}

function atOnce({ writes, stale }: Replaced): Write[] {
  for (const key of stale) writes.push({ key, value: undefined });
  return writes;
}

const bytesOf = (changes: readonly StateChange[]): number =>
  changes.reduce((sum, { inserted }) => sum + inserted.byteLength, 0);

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
 * An agent's results in memory and on disk. The replica's record names the table on disk that has them. When a copy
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
   * half as many as there are results. A replica that rewrote a whole table for a few new results would fall behind
   * meanwhile, and need the next copy at once.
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

/** Records that are deleted in one turn. */
const turnMax = 256;

/**
 * Garbage-collects unreferenced records, a limited number in each turn. After a crash the node finds the rest as strays
 * when it starts.
 */
export class Sweep {
  readonly #rest = new Map<string, Iterator<string>[]>();

  /**
   * Begins to delete an agent's stale records, in the write that drops the last reference to them. `written`: number of
   * records in that write. At least as many are deleted, the oldest first, so that stale records do not pile up.
   */
  begin(agent: string, stale: Iterable<string>, written = 0): Write[] {
    const rest = this.#rest.get(agent) ?? [];
    rest.push(stale[Symbol.iterator]());
    this.#rest.set(agent, rest);
    return this.#next(agent, Math.max(turnMax, written));
  }

  #next(agent: string, most: number): Write[] {
    const rest = this.#rest.get(agent) ?? [];
    const writes: Write[] = [];
    for (let [keys] = rest; keys !== undefined; [keys] = rest) {
      writes.push(...next(keys, most - writes.length));
      if (writes.length === most) return writes;
      rest.shift();
    }
    this.#rest.delete(agent);
    return writes;
  }

  /** Deletes all stale records of an agent at once: another agent of the same name may use the same keys again. */
  finish(agent: string): Write[] {
    const rest = this.#rest.get(agent) ?? [];
    this.#rest.delete(agent);
    return rest.flatMap((keys) => next(keys, Number.POSITIVE_INFINITY));
  }

  /** Deletes the next stale records. */
  tick(): Write[] {
    for (const agent of this.#rest.keys()) {
      const writes = this.#next(agent, turnMax);
      if (writes.length > 0) return writes;
    }
    return [];
  }
}

function next(keys: Iterator<string>, most: number): Write[] {
  const writes: Write[] = [];
  while (writes.length < most) {
    const { done, value } = keys.next();
    if (done === true) break;
    writes.push({ key: value, value: undefined });
  }
  return writes;
}

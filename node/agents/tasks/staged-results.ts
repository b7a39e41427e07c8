import type { TaskResult } from '../../kernel/wire/message.ts';
import { TaskResult as ResultCodec } from '../../kernel/wire/messages.ts';
import { after, prefixed, type Row, type Rows, type WritableRows } from '../../lib/rows/rows.ts';
import { fromBytes, toBytes } from '../../lib/text.ts';
import { spaces } from '../model/row-spaces.ts';

/** The step from which the results count, 0 before that. The row is missing while there are none. */
const stepKey = `${spaces.staged}s`;
/** By task id. */
const prefix = `${spaces.staged}t`;

/** The staged results in an agent's rows, whether they count or not. */
export const stagedIn = (rows: Rows): IteratorObject<TaskResult, void> =>
  rows.scan(prefixed(prefix)).map(({ value }) => ResultCodec.decode(value));

/** Throws if a row of `spaces.staged` from outside the cluster could not be read. */
export function checkStagedRow({ key, value }: Row): void {
  const isSound =
    key === stepKey ? /^\d{1,15}$/.test(fromBytes(value)) : key === prefix + ResultCodec.decode(value).task;
  if (!isSound) throw new RangeError('a staged result is malformed');
}

/**
 * The results of a long branch on their way into the agent's `ResultTable`. They have to count from the very step that
 * merges the branch, and are too many for one step. So they are written ahead, count all at once by one row, and are
 * moved to their places afterwards.
 */
export class StagedResults {
  readonly #rows: WritableRows;
  #step: number | undefined;

  constructor(rows: WritableRows) {
    const stored = rows.get(stepKey);
    this.#rows = rows;
    this.#step = stored && Number(fromBytes(stored));
  }

  get phase(): 'empty' | 'open' | 'adopted' {
    return this.#step === undefined ? 'empty' : this.#step === 0 ? 'open' : 'adopted';
  }

  #write(step: number): void {
    this.#step = step;
    this.#rows.put(stepKey, toBytes(String(step)));
  }

  /** Adds the result of a task of which the agent knows nothing. */
  put(result: TaskResult): void {
    if (this.#step === undefined) this.#write(0);
    this.#rows.put(prefix + result.task, ResultCodec.encode(result));
  }

  /** A result as it was on the branch, whether it counts or not. */
  get(task: string): TaskResult | undefined {
    const value = this.#step === undefined ? undefined : this.#rows.get(prefix + task);
    return value && ResultCodec.decode(value);
  }

  delete(task: string): void {
    this.#rows.delete(prefix + task);
  }

  /** Makes the results count as those of this step. */
  adopt(sequence: number): void {
    if (this.phase === 'open') this.#write(sequence);
  }

  /** A result that counts. */
  adopted(task: string): TaskResult | undefined {
    const result = this.#step ? this.get(task) : undefined;
    return result && { ...result, sequence: this.#step as number };
  }

  /** Removes adopted results of about that size, and returns them for the table. */
  take(bytesWanted: number): TaskResult[] {
    const taken: TaskResult[] = [];
    let bytes = 0;
    for (const { key, value } of this.#rows.scan(prefixed(prefix))) {
      taken.push({ ...ResultCodec.decode(value), sequence: this.#step as number });
      bytes += key.length + value.length;
      if (bytes < bytesWanted) continue;
      this.#rows.deleteRange({ from: prefix, to: after(key) });
      return taken;
    }
    this.clear();
    return taken;
  }

  clear(): void {
    this.#step = undefined;
    this.#rows.deleteRange(prefixed(spaces.staged));
  }
}

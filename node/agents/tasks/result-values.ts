import type { TaskResult } from '../../kernel/wire/message.ts';

/** Results that have a value, oldest first, and the total size of these values. */
export class ResultValues {
  readonly #bytesMax: number;
  readonly #resultsWithValue = new Map<string, TaskResult>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(result: TaskResult): void {
    this.drop(this.#resultsWithValue.get(result.task) ?? result);
    if (result.value.byteLength === 0) return;
    this.#resultsWithValue.set(result.task, result);
    this.#bytes += result.value.byteLength;
  }

  drop(result: TaskResult): void {
    if (this.#resultsWithValue.get(result.task) !== result) return;
    this.#bytes -= result.value.byteLength;
    this.#resultsWithValue.delete(result.task);
  }

  /** Drops the oldest results until the rest is within the limit, and returns the dropped ones. */
  dropOldest(): TaskResult[] {
    // This check saves time: to reach the oldest entry of a map, the iterator skips all entries that were deleted
    // before it.
    if (this.#bytes <= this.#bytesMax) return [];
    const dropped: TaskResult[] = [];
    for (const oldest of this.#resultsWithValue.values()) {
      this.drop(oldest);
      dropped.push(oldest);
      if (this.#bytes <= this.#bytesMax) break;
    }
    return dropped;
  }
}

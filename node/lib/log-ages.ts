const marksMax = 1_024;

/**
 * Minimum ages of log entries by this node's own clock, whichever node led when they were written: wall clocks differ
 * and can be set. An entry counts as new when this node first reads it, so its age is never overstated.
 */
export class LogAges {
  readonly #stepMs: number;
  /** Log indexes up to which this node had read the log, each with the time, ms. */
  readonly #marks: { index: number; atMs: number }[] = [];

  /** `spanMs`: the longest age that is measured; the precision is about 1/500 of it. */
  constructor(spanMs: number) {
    this.#stepMs = (2 * spanMs) / marksMax;
  }

  /** Records up to which index this node has read the log. Call it often. */
  note(index: number, nowMs: number): void {
    const last = this.#marks.at(-1);
    if (last !== undefined && (index <= last.index || nowMs - last.atMs < this.#stepMs)) return;
    this.#marks.push({ index, atMs: nowMs });
    if (this.#marks.length > marksMax) this.#marks.shift();
  }

  /** Minimum age of the entry at a log index, ms. */
  of(index: number, nowMs: number): number {
    let low = 0;
    let high = this.#marks.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#marks[middle]?.index ?? 0) < index) low = middle + 1;
      else high = middle;
    }
    return nowMs - (this.#marks[low]?.atMs ?? nowMs);
  }
}

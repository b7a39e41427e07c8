/**
 * Measures how long the disk takes to make a batch durable, from the write request to its confirmation. Only one batch
 * at a time is measured.
 */
export class WriteDelay {
  #measuredWrite: { id: number; sinceMs: number } | undefined;
  #sumMs = 0;
  #count = 0;

  begun(id: number, nowMs: number): void {
    this.#measuredWrite ??= { id, sinceMs: nowMs };
  }

  /** Records that this batch and all before it are durable. */
  ended(id: number, nowMs: number): void {
    if (this.#measuredWrite === undefined || id < this.#measuredWrite.id) return;
    this.#sumMs += nowMs - this.#measuredWrite.sinceMs;
    this.#count += 1;
    this.#measuredWrite = undefined;
  }

  /** Mean delay since the last call, or the current wait if that is longer, ms; 0 without a write. */
  takeMs(nowMs: number): number {
    const meanMs = this.#count === 0 ? 0 : this.#sumMs / this.#count;
    this.#sumMs = 0;
    this.#count = 0;
    return Math.max(meanMs, nowMs - (this.#measuredWrite?.sinceMs ?? nowMs));
  }
}

const windowMs = 1_000;

/** Limits how much passes within a second. When the limit is reached, nothing passes until the next second begins. */
export class RateLimit {
  readonly #perSMax: number;
  #windowStartMs = Number.NEGATIVE_INFINITY;
  #passedAmount = 0;

  constructor(perSMax: number) {
    this.#perSMax = perSMax;
  }

  /**
   * Whether more may pass now. If so, `amount` is counted, even if it exceeds the limit. `nowMs`: time of a monotonic
   * clock.
   */
  passes(nowMs: number, amount = 1): boolean {
    if (this.restMs(nowMs) === 0) {
      this.#windowStartMs = nowMs;
      this.#passedAmount = 0;
    }
    if (this.#passedAmount >= this.#perSMax) return false;
    this.#passedAmount += amount;
    return true;
  }

  /** Time until the next second begins, ms. */
  restMs(nowMs: number): number {
    return Math.max(0, this.#windowStartMs + windowMs - nowMs);
  }
}

/**
 * The bytes that a peer has confirmed within about one period. A sender that has no more than these in flight, plus a fixed
 * minimum, keeps the queue of a slow line about one period long. On a fast line its window doubles with each round trip.
 */
export class Throughput {
  #periodStartMs = Number.NEGATIVE_INFINITY;
  /** Confirmed bytes in the current period, and in the one before it. */
  #bytes = 0;
  #previousBytes = 0;

  confirmed(bytes: number, nowMs: number, periodMs: number): void {
    this.#advance(nowMs, periodMs);
    this.#bytes += bytes;
  }

  bytesAt(nowMs: number, periodMs: number): number {
    this.#advance(nowMs, periodMs);
    return Math.max(this.#bytes, this.#previousBytes);
  }

  #advance(nowMs: number, periodMs: number): void {
    const periods = (nowMs - this.#periodStartMs) / periodMs;
    if (periods < 1) return;
    this.#previousBytes = periods < 2 ? this.#bytes : 0;
    this.#bytes = 0;
    this.#periodStartMs = nowMs;
  }
}

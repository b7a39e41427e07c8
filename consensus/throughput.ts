/**
 * The estimate is extrapolated from a part of the period. A slow disk confirms in bursts, and averaged over a whole period
 * these would look like a slow line.
 */
const samplesPerPeriod = 3;

/**
 * Estimates the bytes that a peer can confirm within one period. A sender that has no more than these in flight, plus a fixed
 * minimum, keeps the queue of a slow line about one period long. On a fast line its window grows with each round trip.
 */
export class Throughput {
  #sampleStartMs = Number.NEGATIVE_INFINITY;
  /** The estimates of the current sample, and of the one before it. */
  #bytes = 0;
  #previousBytes = 0;

  confirmed(bytes: number, nowMs: number, periodMs: number): void {
    this.#advance(nowMs, periodMs);
    // The first message may have been on the line for much longer than the sample.
    this.#bytes += this.#bytes === 0 ? bytes : samplesPerPeriod * bytes;
  }

  bytesAt(nowMs: number, periodMs: number): number {
    this.#advance(nowMs, periodMs);
    return Math.max(this.#bytes, this.#previousBytes);
  }

  #advance(nowMs: number, periodMs: number): void {
    const sinceMs = nowMs - this.#sampleStartMs;
    if (sinceMs < periodMs / samplesPerPeriod) return;
    this.#previousBytes = sinceMs < 2 * periodMs ? this.#bytes : 0;
    this.#bytes = 0;
    this.#sampleStartMs = nowMs;
  }
}

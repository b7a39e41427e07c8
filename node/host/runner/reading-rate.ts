import type { Readable } from 'node:stream';
import { RateLimit } from './rate-limit.ts';

/** Several times as much as is passed on to the log. */
const bytesPerSMax = 1024 * 1024;

/**
 * Limits how fast a program's output is read, since the node would do little else if a program prints without end.
 * Above the limit, nothing is read for the rest of the second, and the program waits because its pipe is full.
 */
export class ReadingRate {
  readonly #stream: Readable;
  #rate = new RateLimit(bytesPerSMax);

  constructor(stream: Readable) {
    this.#stream = stream;
  }

  /** Counts bytes that were just read. */
  count(bytes: number): void {
    const nowMs = performance.now();
    if (this.#rate.passes(nowMs, bytes) || this.#stream.isPaused()) return;
    this.#stream.pause();
    setTimeout(() => this.#stream.resume(), this.#rate.restMs(nowMs)).unref();
  }

  /** Resets the limit when the writer has ended, so that its last output is read at once. */
  renew(): void {
    this.#rate = new RateLimit(bytesPerSMax);
    this.#stream.resume();
  }
}

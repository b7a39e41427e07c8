import type { Context } from '../interface/context.ts';
import { siteLimits } from '../model/sites/limits.ts';

/**
 * The send window of one direction of a link: a minimum, and what the line carries in `queueMs`. Frames arrive in order,
 * so the reply to a probe confirms all that was sent before it. `Throughput` would take such a batch for a fast line.
 */
export class LineWindow {
  readonly #context: Pick<Context, 'nowMs'>;
  /** The bytes that were sent since the last probe, and when the first of them was. */
  #unprobed = { bytes: 0, sinceMs: 0 };
  /** The same for the probe that has no reply yet, and when it was sent. */
  #probed: { bytes: number; sinceMs: number; atMs: number } | undefined;
  #grownBytes = 0;

  constructor(context: Pick<Context, 'nowMs'>) {
    this.#context = context;
  }

  get unconfirmedBytes(): number {
    return this.#unprobed.bytes + (this.#probed?.bytes ?? 0);
  }

  get freeBytes(): number {
    return siteLimits.windowBytesMin + this.#grownBytes - this.unconfirmedBytes;
  }

  get isOpen(): boolean {
    return this.freeBytes > 0;
  }

  onSent(bytes: number): void {
    if (this.#unprobed.bytes === 0) this.#unprobed.sinceMs = this.#context.nowMs;
    this.#unprobed.bytes += bytes;
  }

  /** One probe is under way at a time. */
  onProbeSent(): void {
    this.#probed = { ...this.#unprobed, atMs: this.#context.nowMs };
    this.#unprobed = { bytes: 0, sinceMs: 0 };
  }

  onReply(): void {
    const probed = this.#probed;
    this.#probed = undefined;
    if (probed === undefined || probed.bytes === 0) return;
    const { nowMs } = this.#context;
    const { queueMs } = siteLimits;
    const carriedBytes = (probed.bytes * queueMs) / Math.max(1, nowMs - probed.sinceMs);
    // A quick reply after few bytes shows that there was little to send, and not that the line is slow.
    this.#grownBytes = nowMs - probed.atMs > queueMs ? carriedBytes : Math.max(carriedBytes, this.#grownBytes);
  }
}

import type { Context } from '../../../kernel/interface/context.ts';
import { siteLimits } from '../model/limits.ts';

/** Bytes that were sent, and when the first of them was. */
interface Sent {
  bytes: number;
  sinceMs: number;
}

interface Probe extends Sent {
  atMs: number;
  /** All that was unconfirmed when the probe was sent. */
  ahead: Sent;
}

/**
 * The send window of one direction of a link: a minimum, and what the line carries in `queueMs`. Frames arrive in order,
 * so the reply to a probe confirms all that was sent before it. `Throughput` would take such a batch for a fast line.
 */
export class LineWindow {
  readonly #context: Pick<Context, 'nowMs'>;
  /** What was sent since the last probe. */
  #unprobed: Sent = { bytes: 0, sinceMs: 0 };
  /** The same for each probe that has no reply yet, oldest first. The window limits their number. */
  readonly #probes: Probe[] = [];
  #grownBytes = 0;

  constructor(context: Pick<Context, 'nowMs'>) {
    this.#context = context;
  }

  get unconfirmedBytes(): number {
    return this.#probes.reduce((sum, { bytes }) => sum + bytes, this.#unprobed.bytes);
  }

  /** With one probe at a time, bytes stay unconfirmed for two round trips, and the window of a long line cannot grow. */
  get needsProbe(): boolean {
    return this.#unprobed.bytes > (this.#probes.length === 0 ? 0 : siteLimits.probeEveryBytes);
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

  onProbeSent(): void {
    const ahead = { bytes: this.unconfirmedBytes, sinceMs: (this.#probes[0] ?? this.#unprobed).sinceMs };
    this.#probes.push({ ...this.#unprobed, atMs: this.#context.nowMs, ahead });
    this.#unprobed = { bytes: 0, sinceMs: 0 };
  }

  onReply(): void {
    const probed = this.#probes.shift();
    if (probed === undefined || probed.bytes === 0) return;
    const { nowMs } = this.#context;
    const { queueMs } = siteLimits;
    const carriedBytes = (probed.ahead.bytes * queueMs) / Math.max(1, nowMs - probed.ahead.sinceMs);
    // A quick reply after few bytes shows that there was little to send, and not that the line is slow.
    this.#grownBytes = nowMs - probed.atMs > queueMs ? carriedBytes : Math.max(carriedBytes, this.#grownBytes);
  }
}

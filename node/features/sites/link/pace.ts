import type { Context } from '../../../kernel/interface/context.ts';

const rates = { entryMs: 2, bytesPerMs: 1_000, burstMs: 2_000 };

/**
 * A leaky bucket that bounds what the other side writes into this log: 500 entries or 1 MB a second, after a burst. It
 * outlives a link, or each new link would bring a new burst.
 */
export class Pace {
  readonly #context: Context;
  #paidUntilMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Whether the next exchange has to wait, because the other side has sent too much for the log. */
  get isThrottled(): boolean {
    return this.#context.nowMs < this.#paidUntilMs;
  }

  /** Whether a whole burst is allowed, as by a new bucket. */
  get isEmpty(): boolean {
    return this.#paidUntilMs <= this.#context.nowMs - rates.burstMs;
  }

  /** Counts a frame that leads to so many log entries. */
  charge(entries: number, bytes: number): void {
    const costMs = rates.entryMs * (1 + entries) + bytes / rates.bytesPerMs;
    this.#paidUntilMs = Math.max(this.#paidUntilMs, this.#context.nowMs - rates.burstMs) + costMs;
  }
}

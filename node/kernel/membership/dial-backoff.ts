import { delayAfter } from '../../lib/backoff.ts';
import type { Context } from '../interface/context.ts';

/** Mean pause between two dials after the first time-out, and the longest one, ms. */
const pause = { msMin: 500, msMax: 4_000 };
const timeoutsMax = 4;

/**
 * Back-off with jitter for all dials of a node that looks for its cluster among many others.
 *
 * Where nodes share too few cores, handshakes queue up until each of them times out, and the retries keep the queue
 * full (congestion collapse). A dial that fails late is the sign of that. A dial that is refused at once costs nothing,
 * so nodes that have not started yet cause no pause.
 */
export class DialBackoff {
  readonly #context: Context;
  /** When the oldest unanswered dial of each join address began, ms. */
  readonly #begunMs = new Map<string, number>();
  #timeouts = 0;
  #tickMs: number | undefined;
  #untilMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Whether a dial may begin now. If so, the next pause begins. */
  take(): boolean {
    const { nowMs, random } = this.#context;
    if (this.#timeouts === 0) return true;
    if (nowMs < this.#untilMs) return false;
    this.#untilMs = nowMs + delayAfter(this.#timeouts, pause) * (0.5 + random());
    return true;
  }

  /**
   * While a restarted node waits for its admission, a long time between two ticks counts like a time-out: it dials its peers
   * by their ids, and is not told when such a dial fails.
   */
  onTick(isReturning: boolean): void {
    const { nowMs, settings } = this.#context;
    if (isReturning && nowMs - (this.#tickMs ?? nowMs) > settings.standstillMs) this.#onTimeout();
    this.#tickMs = nowMs;
  }

  #onTimeout(): void {
    this.#timeouts = Math.min(timeoutsMax, this.#timeouts + 1);
  }

  onDialled(address: string): void {
    if (!this.#begunMs.has(address)) this.#begunMs.set(address, this.#context.nowMs);
  }

  onFailed(address: string): void {
    const { nowMs, settings } = this.#context;
    const begunMs = this.#begunMs.get(address) ?? nowMs;
    this.#begunMs.delete(address);
    if (nowMs - begunMs >= settings.connectWithinMs) this.#onTimeout();
  }

  /** A connection does not tell which address led to it, so no dial counts as unanswered any more. */
  onConnected(): void {
    this.#begunMs.clear();
    this.#timeouts = Math.max(0, this.#timeouts - 1);
  }
}

import type { Context } from '../interface/context.ts';

/**
 * If the difference between wall clock and monotonic clock grows by more than this, the machine was suspended or a
 * clock was set, ms.
 */
const apartMs = 500;

/**
 * Tells whether this node knows the latest decisions. A host that returns after a longer absence has to learn first
 * whether its agents were placed elsewhere. Only applied entries count, because a committed entry may say just that.
 */
export class LogFreshness {
  readonly #context: Context;
  /** Everything that was committed up to this time is applied, ms. */
  #asOfMs = Number.NEGATIVE_INFINITY;
  /** Wall clock minus monotonic clock, ms. The monotonic clock stands still while a machine is suspended. */
  #offMs: number | undefined;
  #wokeMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Detects that the machine was suspended. Call it before any other work at a new time. */
  observe(): void {
    const { nowMs, wallMs } = this.#context;
    const offMs = wallMs - nowMs;
    if (this.#offMs !== undefined && offMs - this.#offMs > apartMs) this.#wokeMs = nowMs;
    this.#offMs = offMs;
  }

  /** Records that everything that was committed up to `ageMs` ago is applied. */
  applied(ageMs: number): void {
    this.#asOfMs = this.#context.nowMs - ageMs;
  }

  get isRecent(): boolean {
    const { nowMs, settings } = this.#context;
    return this.#asOfMs >= this.#wokeMs && nowMs - this.#asOfMs < settings.hostSilentMs;
  }
}

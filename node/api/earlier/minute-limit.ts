import { Refusal } from './earlier-route.ts';

const windowMs = 60_000;
const addressesMax = 10_000;

/** Counts events for each client address, in a window of one minute that begins with the address's first event. */
export class MinuteLimit {
  readonly #max: number;
  readonly #what: string;
  /** In the order in which the windows end. */
  readonly #windows = new Map<string, { endMs: number; count: number }>();

  constructor(max: number, what: string) {
    this.#max = max;
    this.#what = what;
  }

  /** Throws a `Refusal` with status 429 if the address has reached the limit. */
  check(address: string): void {
    const { endMs = 0, count = 0 } = this.#windows.get(address) ?? {};
    const leftS = Math.ceil((endMs - performance.now()) / 1_000);
    if (count < this.#max || leftS <= 0) return;
    const limit = `An address may make ${this.#max} ${this.#what} a minute`;
    throw new Refusal(429, `${limit}. Nothing was changed. Try again in ${leftS} s.`, leftS);
  }

  count(address: string): void {
    const nowMs = performance.now();
    for (const [oldest, { endMs }] of this.#windows) {
      if (endMs > nowMs && this.#windows.size < addressesMax) break;
      this.#windows.delete(oldest);
    }
    const window = this.#windows.get(address) ?? { endMs: nowMs + windowMs, count: 0 };
    window.count += 1;
    this.#windows.set(address, window);
  }
}

import type { Distribution } from './metric.ts';

/** Upper bounds in seconds: from an answer out of memory to a request that timed out. */
const bounds = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30];

/** Counts durations by size. */
export class Histogram {
  readonly #counts = bounds.map(() => 0);
  #sum = 0;
  #count = 0;

  observe(ms: number): void {
    const seconds = ms / 1_000;
    this.#sum += seconds;
    this.#count += 1;
    const at = bounds.findIndex((bound) => seconds <= bound);
    if (at !== -1) this.#counts[at] = (this.#counts[at] ?? 0) + 1;
  }

  value(): Distribution {
    let upTo = 0;
    const buckets = bounds.map((bound, at) => {
      upTo += this.#counts[at] ?? 0;
      return [bound, upTo] as const;
    });
    return { buckets, sum: this.#sum, count: this.#count };
  }
}

/** The delay is `msMin` after the first failure of a series, and doubles with each further one up to `msMax`. */
interface Growth {
  msMin: number;
  msMax: number;
}

/** The delay after `failures` consecutive failures, ms. */
export const delayAfter = (failures: number, { msMin, msMax }: Growth): number =>
  Math.min(msMax, msMin * 2 ** (failures - 1));

interface BackoffLimits extends Growth {
  /** Number of failures at the beginning of a series after which there is no pause. */
  freeMax?: number;
  /** A failure this long after the previous one starts a new series, ms. */
  calmMs: number;
}

/** Exponential backoff per name: how long a failed operation must wait before its next attempt. */
export class Backoff {
  readonly #limits: BackoffLimits;
  readonly #entries = new Map<string, { failures: number; failedMs: number; untilMs: number }>();

  constructor(limits: BackoffLimits) {
    this.#limits = limits;
  }

  /** Records a failure. `earlier`: failures of this series that were counted elsewhere, as a lower limit. */
  fail(name: string, nowMs: number, earlier = 0): void {
    const { calmMs, freeMax = 0 } = this.#limits;
    for (const [other, { failedMs }] of this.#entries) if (nowMs - failedMs >= calmMs) this.#entries.delete(other);
    const failures = Math.max(this.#entries.get(name)?.failures ?? 0, earlier) + 1;
    const untilMs = failures <= freeMax ? nowMs : nowMs + delayAfter(failures - freeMax, this.#limits);
    this.#entries.set(name, { failures, failedMs: nowMs, untilMs });
  }

  isOver(name: string, nowMs: number): boolean {
    return nowMs >= (this.#entries.get(name)?.untilMs ?? 0);
  }

  /** Time until the next attempt is allowed, ms. */
  leftMs(name: string, nowMs: number): number {
    return Math.max(0, (this.#entries.get(name)?.untilMs ?? nowMs) - nowMs);
  }

  names(): string[] {
    return [...this.#entries.keys()];
  }

  forget(name: string): void {
    this.#entries.delete(name);
  }

  clear(): void {
    this.#entries.clear();
  }
}

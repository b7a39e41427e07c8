/**
 * Semaphore lets a limited number of callers go on at a time, while the others wait in order. The callers must limit
 * how many of them wait.
 */
export class Semaphore {
  readonly #waitingCallers: (() => void)[] = [];
  #free: number;

  constructor(atOnceMax: number) {
    this.#free = atOnceMax;
  }

  /** Resolves when the caller may go on. The caller must call `release` when it is done. */
  async acquire(): Promise<void> {
    if (this.#free > 0) this.#free -= 1;
    else await new Promise<void>((resolve) => this.#waitingCallers.push(resolve));
  }

  release(): void {
    const next = this.#waitingCallers.shift();
    if (next === undefined) this.#free += 1;
    else next();
  }
}

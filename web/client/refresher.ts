/** Runs a refresh when one is wanted: never two at a time, with a pause between them, and again after a failure. */
export class Refresher {
  readonly #refresh: () => Promise<void>;
  readonly #pauseMs: () => number;
  readonly #stop: AbortSignal;
  #isWanted = false;
  #isRunning = false;

  constructor(refresh: () => Promise<void>, pauseMs: () => number, stop: AbortSignal) {
    this.#refresh = refresh;
    this.#pauseMs = pauseMs;
    this.#stop = stop;
  }

  want(): void {
    this.#isWanted = true;
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#isWanted && !this.#stop.aborted) {
      this.#isWanted = false;
      const hasFailed = await this.#refresh().then(
        () => false,
        () => true,
      );
      this.#isWanted ||= hasFailed;
      await pause(Math.max(this.#pauseMs(), hasFailed ? retryMs : 0));
    }
    this.#isRunning = false;
  }
}

const retryMs = 2_000;

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

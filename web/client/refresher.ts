import { pause } from '../../sdk/client/connection.ts';

interface Job {
  refresh(stop: AbortSignal): Promise<void>;
  /** The least time between two refreshes. */
  pauseMs(): number;
}

const retryMs = 2_000;

/** Runs a refresh when one is wanted: never two at a time, with a pause between them, and again after a failure. */
export class Refresher {
  readonly #job: Job;
  readonly #stop: AbortSignal;
  #isWanted = false;
  #isRunning = false;

  constructor(job: Job, stop: AbortSignal) {
    this.#job = job;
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
      const hasFailed = await this.#job.refresh(this.#stop).then(
        () => false,
        () => true,
      );
      this.#isWanted ||= hasFailed;
      await pause(Math.max(this.#job.pauseMs(), hasFailed ? retryMs : 0));
    }
    this.#isRunning = false;
  }
}

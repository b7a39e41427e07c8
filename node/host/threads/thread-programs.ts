import { killPrograms } from '../runner/process-table.ts';

/** Largest number of programs that are recorded for one thread. */
const programsMax = 1_000;

/**
 * Programs that a thread reported as started, and that would run on without it. Once a thread has ended by itself, the
 * system no longer knows which programs were its own.
 */
export class ThreadPrograms {
  readonly #pids = new Set<number>();

  note({ pid, runs }: { pid: number; runs: boolean }): void {
    if (!runs) this.#pids.delete(pid);
    else if (this.#pids.size < programsMax) this.#pids.add(pid);
  }

  end(): void {
    killPrograms([...this.#pids]);
  }
}

import type { TaskHost } from './task-host.ts';

/**
 * Lets many answers share a round trip in which the holders confirm the host. An answer needs a confirmation that began
 * after its task arrived, so those that arrive during one wait together for the next. The caller limits their number.
 */
export class SharedConfirmation {
  readonly #host: Pick<TaskHost, 'confirm'>;
  #waiting: ((isConfirmed: boolean) => void)[] = [];
  #isUnderWay = false;

  constructor(host: Pick<TaskHost, 'confirm'>) {
    this.#host = host;
  }

  await(done: (isConfirmed: boolean) => void): void {
    this.#waiting.push(done);
    if (!this.#isUnderWay) this.#begin();
  }

  #begin(): void {
    const batch = this.#waiting;
    this.#waiting = [];
    this.#isUnderWay = batch.length > 0;
    if (!this.#isUnderWay) return;
    const end = (isConfirmed: boolean): void => {
      for (const done of batch) done(isConfirmed);
      this.#begin();
    };
    this.#host.confirm(
      () => end(true),
      () => end(false),
    );
  }
}

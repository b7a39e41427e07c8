import type { Worker } from 'node:worker_threads';
import type { ToWorker } from './worker.ts';

/** Posts the messages of one turn to a thread as one message, because waking the thread is most of the cost. */
export class ThreadPost {
  readonly #worker: Worker;
  #messages: ToWorker[] = [];
  #transferList: ArrayBuffer[] = [];
  #isClosed = false;

  constructor(worker: Worker) {
    this.#worker = worker;
  }

  send(message: ToWorker, transferred: readonly ArrayBuffer[] = []): void {
    this.#transferList.push(...transferred);
    if (this.#messages.push(message) === 1) queueMicrotask(() => this.#post());
  }

  /** Drops all messages that are not posted yet, and all later ones. */
  close(): void {
    this.#isClosed = true;
  }

  #post(): void {
    const messages = this.#messages;
    const transferred = this.#transferList;
    this.#messages = [];
    this.#transferList = [];
    if (!this.#isClosed) this.#worker.postMessage(messages, transferred);
  }
}

import type { EndCause } from '../../node/features/flows/model/executor-protocol.ts';

/**
 * Knows which failures of operations can have steered the function. A failure is **received** once the operation has
 * failed and code waits for it. Until then the function takes the same way with it and without it.
 */
export class ReceivedFailures {
  readonly #opened: () => number;
  readonly #awaited = new Set<string>();
  /** By key, the number of operations when the failure came, and when it was received. */
  readonly #failedAt = new Map<string, number>();
  readonly #receivedAt = new Map<string, number>();

  /** `opened`: how many operations the function has asked for. */
  constructor(opened: () => number) {
    this.#opened = opened;
  }

  onAwaited(key: string): void {
    if (this.#awaited.has(key)) return;
    this.#awaited.add(key);
    if (this.#failedAt.has(key)) this.#receivedAt.set(key, this.#opened());
  }

  onFailed(key: string): void {
    this.#failedAt.set(key, this.#opened());
    if (this.#awaited.has(key)) this.#receivedAt.set(key, this.#opened());
  }

  /**
   * Chooses the cause of an error that has these failures in it. A retry repeats the cause and the failures received after
   * it, so this is the first one since which the function has asked for no operation, if there is one.
   */
  causeAmong(keys: ReadonlySet<string>): string | undefined {
    const [first] = keys;
    return [...this.#receivedAt].find(([key, opened]) => keys.has(key) && opened === this.#opened())?.[0] ?? first;
  }

  /** What the report of the end says about the failure that the function threw. */
  about(cause: string): EndCause {
    const received = [...this.#receivedAt.keys()];
    const opened = this.#opened();
    return {
      cause,
      ...(this.#failedAt.get(cause) === opened && { isUnhandled: true }),
      ...(this.#receivedAt.get(cause) === opened && { handled: received.slice(0, received.indexOf(cause)) }),
    };
  }
}

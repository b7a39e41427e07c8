/** Longest time for which a read holds up the next one, ms. A read that hangs must not double the wait of later callers. */
const holdUpMsMax = 1_000;

interface Reads<Value> {
  /** Resolves when the next read may begin. */
  turn: Promise<unknown>;
  /** The next read, once a caller waits for it. */
  next?: Promise<Value>;
}

/**
 * Lets many callers share a read of one key. To stay linearizable, callers that arrive during a read wait together for
 * the next one. Only keys with a read under way take memory.
 */
export class SharedReads<Value> {
  readonly #byKey = new Map<string, Reads<Value>>();

  /** `begin` starts a read of the key. It is not called if this caller gets the read of another one. */
  read(key: string, begin: () => Promise<Value>): Promise<Value> {
    const reads = this.#byKey.get(key);
    if (reads === undefined) return this.#begin(key, begin);
    reads.next ??= reads.turn.then(() => this.#begin(key, begin));
    return reads.next;
  }

  #begin(key: string, begin: () => Promise<Value>): Promise<Value> {
    const read = begin();
    const { promise: turn, resolve } = Promise.withResolvers<void>();
    const reads: Reads<Value> = { turn };
    this.#byKey.set(key, reads);
    const end = (): void => {
      clearTimeout(timer);
      if (this.#byKey.get(key) === reads && reads.next === undefined) this.#byKey.delete(key);
      resolve();
    };
    const timer = setTimeout(end, holdUpMsMax);
    read.then(end, end);
    return read;
  }
}

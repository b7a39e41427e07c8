/**
 * The most bytes that all links together send in one turn of the event loop. Sending encrypts synchronously, which
 * takes some 8 ms for 1 MiB.
 */
const turnBytesMax = 256 * 1024;

/** Divides each turn of the event loop among the links that have data to send. */
export class SendTurns {
  /** Bytes sent since the counter was last reset. */
  #sentBytes = 0;
  readonly #waitingSenders = new Set<() => void>();
  #isWaiting = false;

  /**
   * Returns whether more can be sent in this turn. If not, `goOn` is called in a later turn; callers are served in
   * order.
   */
  hasRoom(goOn: () => void): boolean {
    if (this.#sentBytes < turnBytesMax) return true;
    this.#waitingSenders.add(goOn);
    return false;
  }

  /** Counts sent bytes. The next turn of the event loop resets the counter. */
  sent(bytes: number): void {
    this.#sentBytes += bytes;
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    setImmediate(() => this.#next());
  }

  #next(): void {
    this.#isWaiting = false;
    this.#sentBytes = 0;
    for (const goOn of [...this.#waitingSenders]) {
      if (this.#sentBytes >= turnBytesMax) return;
      this.#waitingSenders.delete(goOn);
      goOn();
    }
  }
}

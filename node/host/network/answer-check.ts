import type { Connection } from '@libp2p/interface';

/** A protocol that no node supports: a live peer rejects it at once, which proves that the connection works. */
const unknownProtocol = '/conclave/alive/1';

/**
 * Detects a dead connection and aborts it. A firewall can forget a connection without telling either end; data written
 * to it is then lost, for up to a quarter of an hour if nothing checks. Times are measured with `performance.now()`.
 */
export class AnswerCheck {
  readonly #connection: Connection;
  readonly #withinMs: () => number;
  /** Time of the first frame that was sent since data was last received. */
  #sentMs: number | undefined;
  #isProbing = false;

  /** `withinMs`: how long to wait for any data after a send, and then how long for the answer to a probe. */
  constructor(connection: Connection, withinMs: () => number) {
    this.#connection = connection;
    this.#withinMs = withinMs;
  }

  onSent(): void {
    this.#sentMs ??= performance.now();
  }

  onReceived(): void {
    this.#sentMs = undefined;
  }

  /**
   * Probes the peer if nothing was received for too long after a send. Returns whether it does. Call it periodically.
   */
  look(): boolean {
    if (this.#isProbing || this.#sentMs === undefined || performance.now() - this.#sentMs < this.#withinMs())
      return false;
    void this.probe();
    return true;
  }

  /** Probes the peer and aborts the connection if no answer comes within that time. */
  async probe(withinMs = this.#withinMs()): Promise<void> {
    this.#isProbing = true;
    try {
      const stream = await this.#connection.newStream(unknownProtocol, { signal: AbortSignal.timeout(withinMs) });
      stream.abort(new Error('nothing is to be said'));
    } catch (error) {
      if ((error as Error).name !== 'UnsupportedProtocolError') this.#connection.abort(new Error('nobody answers'));
    }
    this.#isProbing = false;
    this.onReceived();
  }
}

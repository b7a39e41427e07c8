import type { Connection, Stream } from '@libp2p/interface';
import { type Precedence, SendQueue } from '../../kernel/wire/flow-control.ts';
import { briefBytesMax } from '../../kernel/wire/pools.ts';
import { encodeFrames, framedBytes } from '../../lib/framing.ts';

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
  hasCapacity(goOn: () => void): boolean {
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

export const directProtocol = '/conclave/direct/1';

/**
 * Small frames are combined into writes of up to this size, and a larger frame is split into such writes, because each
 * write is encrypted in one go and no frame can overtake it.
 */
const writeBytesMax = 64 * 1024;
const openTimeoutMs = 5_000;
const answerMsMaxDefault = 5_000;

export interface LinkEvents {
  /** The stream is open. */
  up(): void;
  /** The stream over this connection could not be opened, or it closed. Another connection to the peer may still work. */
  failed(connection: Connection, how: 'notOpened' | 'closed'): void;
}

/**
 * The outgoing stream to one peer: long-lived, over any open connection. Frames stay in order, except that some
 * pass a backlog. If the peer is slow and the bounded queue is full, new frames are dropped and counted.
 */
export class Link {
  readonly #events: LinkEvents;
  readonly #turns: SendTurns;
  readonly #answerMsMax: number;
  readonly #stretch: () => number;
  #stream: Stream | undefined;
  #connection: Connection | undefined;
  /** Checks the connection that carries the stream. */
  #check: AnswerCheck | undefined;
  #queue = new SendQueue<Uint8Array>();
  /** The unsent part of a write that was split. */
  #rest: Uint8Array | undefined;
  #isDraining = false;
  #isFlushing = false;
  droppedCount = 0;
  /** When the link got its connection (`performance.now()`). */
  connectedMs = 0;

  /**
   * `answerMsMax`: how long the peer may send nothing while this node sends, before it is probed (`AnswerCheck`). `stretch`:
   * the present factor for time limits.
   */
  constructor(events: LinkEvents, turns: SendTurns, answerMsMax = answerMsMaxDefault, stretch = () => 1) {
    this.#stretch = stretch;
    this.#events = events;
    this.#turns = turns;
    this.#answerMsMax = answerMsMax;
  }

  /** The connection that carries the stream, or is being tried. */
  get connection(): Connection | undefined {
    return this.#connection;
  }

  /** Opens the stream over a connection. Does nothing while a stream is open or being opened. */
  async open(connection: Connection): Promise<void> {
    if (this.#connection !== undefined) return;
    this.#connection = connection;
    this.connectedMs = performance.now();
    let stream: Stream;
    try {
      stream = await connection.newStream(directProtocol, {
        signal: AbortSignal.timeout(openTimeoutMs * this.#stretch()),
      });
    } catch {
      if (this.#connection !== connection) return;
      this.#connection = undefined;
      this.#events.failed(connection, 'notOpened');
      return;
    }
    if (this.#connection === connection) this.#use(stream, connection);
    else stream.abort(new Error('the link was closed meanwhile'));
  }

  #use(stream: Stream, connection: Connection): void {
    this.#stream = stream;
    this.#check = new AnswerCheck(connection, () => this.#answerMsMax * this.#stretch());
    stream.inactivityTimeout = Number.MAX_SAFE_INTEGER;
    stream.addEventListener('close', () => {
      if (this.#stream !== stream) return;
      this.close();
      this.#events.failed(connection, 'closed');
    });
    stream.addEventListener('drain', () => {
      this.#isDraining = false;
      this.#flush();
    });
    this.#events.up();
    this.#flush();
  }

  /** Call this when data arrives over a connection. */
  heard(connection: Connection): void {
    if (connection === this.#connection) this.#check?.onReceived();
  }

  /**
   * Probes a peer that stopped answering, to detect a dead connection. Returns whether it does. Call it periodically.
   */
  look(): boolean {
    return this.#check?.look() === true;
  }

  /** Aborts the connection unless the peer answers a probe within that time. */
  ask(withinMs: number): void {
    if (this.#check !== undefined) void this.#check.probe(withinMs);
    else this.#connection?.abort(new Error('replaced before it was used'));
  }

  /** While the link has no stream, the frame waits for the next one. */
  send(bytes: Uint8Array, precedence: Precedence = 'normal'): void {
    // A small frame that has to wait for the peer is copied: it would keep the whole buffer alive that it shares with
    // others (`briefBytes`).
    const waits = this.#isDraining || this.#stream === undefined;
    const frame = waits && bytes.byteLength <= briefBytesMax ? bytes.slice() : bytes;
    if (!this.#queue.add(frame, precedence)) {
      this.droppedCount += 1;
      return;
    }
    this.#check?.onSent();
    if (this.#isFlushing || waits) return;
    // Frames that are sent in the same tick of the event loop leave in one write.
    this.#isFlushing = true;
    queueMicrotask(() => {
      this.#isFlushing = false;
      this.#flush();
    });
  }

  readonly #flush = (): void => {
    const stream = this.#stream;
    if (stream === undefined) return;
    try {
      while (this.#hasMore() && !this.#isDraining && this.#turns.hasCapacity(this.#flush)) {
        const write = this.#nextWrite();
        this.#turns.sent(write.byteLength);
        this.#isDraining = !stream.send(write);
      }
    } catch {
      // The stream closed during the write; its `close` event follows.
    }
  };

  #hasMore(): boolean {
    return this.#rest !== undefined || !this.#queue.isEmpty;
  }

  #nextWrite(): Uint8Array {
    const framed = this.#rest ?? encodeFrames(this.#queue.take(writeBytesMax, framedBytes));
    this.#rest = framed.byteLength > writeBytesMax ? framed.subarray(writeBytesMax) : undefined;
    return framed.subarray(0, writeBytesMax);
  }

  /** Detaches from the connection. Drops the queue if a stream was open; otherwise it is kept for the next attempt. */
  close(): void {
    const stream = this.#stream;
    this.#connection = undefined;
    if (stream === undefined) return;
    this.#stream = undefined;
    this.#check = undefined;
    this.#queue = new SendQueue();
    this.#rest = undefined;
    this.#isDraining = false;
    stream.abort(new Error('the link is closed'));
  }
}

import type { Context } from '../../../kernel/interface/context.ts';
import { siteLimits } from '../limits.ts';
import { tryAgain } from '../site-route.ts';
import { encodeFrame } from './frames.ts';

/** Bytes that were sent, and when the first of them was. */
interface Sent {
  bytes: number;
  sinceMs: number;
}

interface Probe extends Sent {
  atMs: number;
  /** All that was unconfirmed when the probe was sent. */
  ahead: Sent;
}

/**
 * The send window of one direction of a link: a minimum, and what the connection carries in `queueMs`. Frames arrive in
 * order, so the reply to a probe confirms all that was sent before it. `Throughput` would take such a batch for a fast
 * connection.
 */
export class SendWindow {
  readonly #context: Pick<Context, 'nowMs'>;
  /** What was sent since the last probe. */
  #unprobed: Sent = { bytes: 0, sinceMs: 0 };
  /** The same for each probe that has no reply yet, oldest first. The window limits their number. */
  readonly #probes: Probe[] = [];
  #grownBytes = 0;

  constructor(context: Pick<Context, 'nowMs'>) {
    this.#context = context;
  }

  get unconfirmedBytes(): number {
    return this.#probes.reduce((sum, { bytes }) => sum + bytes, this.#unprobed.bytes);
  }

  /**
   * With one probe at a time, bytes stay unconfirmed for two round trips, and the window of a long connection cannot
   * grow.
   */
  get needsProbe(): boolean {
    return this.#unprobed.bytes > (this.#probes.length === 0 ? 0 : siteLimits.probeEveryBytes);
  }

  get freeBytes(): number {
    return siteLimits.windowBytesMin + this.#grownBytes - this.unconfirmedBytes;
  }

  get isOpen(): boolean {
    return this.freeBytes > 0;
  }

  onSent(bytes: number): void {
    if (this.#unprobed.bytes === 0) this.#unprobed.sinceMs = this.#context.nowMs;
    this.#unprobed.bytes += bytes;
  }

  onProbeSent(): void {
    const ahead = { bytes: this.unconfirmedBytes, sinceMs: (this.#probes[0] ?? this.#unprobed).sinceMs };
    this.#probes.push({ ...this.#unprobed, atMs: this.#context.nowMs, ahead });
    this.#unprobed = { bytes: 0, sinceMs: 0 };
  }

  onReply(): void {
    const probed = this.#probes.shift();
    if (probed === undefined || probed.bytes === 0) return;
    const { nowMs } = this.#context;
    const { queueMs } = siteLimits;
    const carriedBytes = (probed.ahead.bytes * queueMs) / Math.max(1, nowMs - probed.ahead.sinceMs);
    // A quick reply after few bytes shows that there was little to send, and not that the connection is slow.
    this.#grownBytes = nowMs - probed.atMs > queueMs ? carriedBytes : Math.max(carriedBytes, this.#grownBytes);
  }
}

/** The encoded answer to a call of home. */
interface Answer {
  id: number;
  bytes: Uint8Array;
  /** When home stops waiting for the answer, ms. */
  deadlineMs: number;
}

/**
 * Flow control for the answers of a site on one link. The status reports are the probes of its window, and the receipts
 * their replies. Home matches answers by id, so small ones may overtake large ones.
 */
export class AnswerWindow {
  readonly #context: Pick<Context, 'nowMs'>;
  readonly #send: (bytes: Uint8Array) => void;
  /** The answers that wait for a receipt, oldest first. */
  readonly #held: Answer[] = [];
  #heldBytes = 0;
  readonly #window: SendWindow;

  constructor(context: Pick<Context, 'nowMs'>, send: (bytes: Uint8Array) => void) {
    this.#context = context;
    this.#window = new SendWindow(context);
    this.#send = (bytes) => {
      this.#window.onSent(bytes.byteLength);
      send(bytes);
    };
  }

  /** Whether the next status report should go at once, so that its receipt frees capacity. */
  get needsReceipt(): boolean {
    return this.#window.unconfirmedBytes >= siteLimits.windowBytesMin / 2;
  }

  /** Sends an answer, or holds it back. Without capacity for either, home is told to send the call again. */
  add(answer: Answer): void {
    const { id, bytes } = answer;
    if (bytes.byteLength <= siteLimits.smallAnswerBytesMax) return this.#send(bytes);
    if (this.#held.length >= siteLimits.callsMax) return this.#send(refusalOf(id));
    const fits = this.#heldBytes + bytes.byteLength <= siteLimits.heldAnswerBytesMax;
    // The refusal waits for its turn as well, or home would repeat the call at every tick while the queue is full.
    const kept = fits ? bytes : refusalOf(id);
    this.#held.push({ ...answer, bytes: kept });
    this.#heldBytes += kept.byteLength;
    this.#release();
  }

  onReportSent(): void {
    this.#window.onProbeSent();
  }

  onReceipt(): void {
    this.#window.onReply();
    this.#release();
  }

  #release(): void {
    while (
      this.#held.length > 0 &&
      this.#window.isOpen &&
      this.#window.unconfirmedBytes < siteLimits.answerWindowBytes
    ) {
      const { bytes, deadlineMs } = this.#held.shift() as Answer;
      this.#heldBytes -= bytes.byteLength;
      // On a slow connection, answers that nobody waits for would make all later ones late, too.
      if (this.#context.nowMs > deadlineMs) continue;
      this.#send(bytes);
    }
  }
}

const refusalOf = (id: number): Uint8Array => encodeFrame({ type: 'answer', id, outcome: tryAgain });

import type { Context } from '../../../kernel/interface/context.ts';
import { siteLimits } from '../model/limits.ts';
import { tryAgain } from '../site-route.ts';
import { encodeFrame } from './frames.ts';
import { LineWindow } from './line-window.ts';

/** The encoded answer to a call of home. */
export interface Answer {
  id: number;
  bytes: Uint8Array;
  /** When home stops waiting for the answer, ms. */
  deadlineMs: number;
}

/**
 * Flow control for the answers of a site on one link. The accounts are the probes of its window, and the receipts their
 * replies. Home matches answers by id, so small ones may overtake large ones.
 */
export class AnswerWindow {
  readonly #context: Pick<Context, 'nowMs'>;
  readonly #send: (bytes: Uint8Array) => void;
  /** The answers that wait for a receipt, oldest first. */
  readonly #held: Answer[] = [];
  #heldBytes = 0;
  readonly #window: LineWindow;

  constructor(context: Pick<Context, 'nowMs'>, send: (bytes: Uint8Array) => void) {
    this.#context = context;
    this.#window = new LineWindow(context);
    this.#send = (bytes) => {
      this.#window.onSent(bytes.byteLength);
      send(bytes);
    };
  }

  /** Whether the next account should go at once, so that its receipt makes room. */
  get needsReceipt(): boolean {
    return this.#window.unconfirmedBytes >= siteLimits.windowBytesMin / 2;
  }

  /** Sends an answer, or holds it back. Without room for either, home is told to send the call again. */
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

  onAccountSent(): void {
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
      // On a slow line, answers that nobody waits for would make all later ones late, too.
      if (this.#context.nowMs > deadlineMs) continue;
      this.#send(bytes);
    }
  }
}

const refusalOf = (id: number): Uint8Array => encodeFrame({ type: 'answer', id, outcome: tryAgain });

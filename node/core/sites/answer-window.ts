import type { Context } from '../interface/context.ts';
import { siteLimits } from '../model/sites/limits.ts';
import { encodeFrame, tryAgain } from './frames.ts';

/** The encoded answer to a call of home. */
export interface Answer {
  id: number;
  bytes: Uint8Array;
  /** When home stops waiting for the answer, ms. */
  deadlineMs: number;
}

/**
 * Flow control for the answers of a site on one link, which the host closes when too much is unsent. Frames arrive in
 * order, so a receipt confirms every answer that was sent before its account. Home matches answers by id, so small ones
 * may overtake large ones.
 */
export class AnswerWindow {
  readonly #context: Pick<Context, 'nowMs'>;
  readonly #send: (bytes: Uint8Array) => void;
  /** The answers that wait for a receipt, oldest first. */
  readonly #held: Answer[] = [];
  #heldBytes = 0;
  /** Bytes sent that no receipt has confirmed, and the part of them that went before the last account. */
  #unconfirmedBytes = 0;
  #accountedBytes = 0;

  constructor(context: Pick<Context, 'nowMs'>, send: (bytes: Uint8Array) => void) {
    this.#context = context;
    this.#send = send;
  }

  /** Whether the next account should go at once, so that its receipt makes room. */
  get needsReceipt(): boolean {
    return this.#unconfirmedBytes >= siteLimits.answerWindowBytes / 2;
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
    this.#accountedBytes = this.#unconfirmedBytes;
  }

  onReceipt(): void {
    this.#unconfirmedBytes -= this.#accountedBytes;
    this.#accountedBytes = 0;
    this.#release();
  }

  #release(): void {
    while (this.#held.length > 0 && this.#unconfirmedBytes < siteLimits.answerWindowBytes) {
      const { bytes, deadlineMs } = this.#held.shift() as Answer;
      this.#heldBytes -= bytes.byteLength;
      // On a slow line, answers that nobody waits for would make all later ones late, too.
      if (this.#context.nowMs > deadlineMs) continue;
      this.#unconfirmedBytes += bytes.byteLength;
      this.#send(bytes);
    }
  }
}

const refusalOf = (id: number): Uint8Array => encodeFrame({ type: 'answer', id, outcome: tryAgain });

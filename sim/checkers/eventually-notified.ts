import type { Report } from '../../node/kernel/interface/effect.ts';
import { type EventLevel } from '../../node/kernel/model/event-codes.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { modules } from '../../node/modules.ts';
import { type Checker, Violation } from '../engine/checker.ts';

/** The events of the log that the manual says are not sent. */
const neverSent: ReadonlySet<string> = new Set(['kvChanged', 'webhookFailing']);

/**
 * The receiver of the webhook gets every event of its level from the moment when the webhook was turned on: at least
 * once, as the nodes reported it, and for the first time in the order of the log.
 */
export class Notified implements Checker {
  readonly name = 'eventually-notified';
  readonly #level: EventLevel;
  /** By index, the texts of the events that the nodes reported, and of those that the receiver got. */
  readonly #reported = new Map<number, string>();
  readonly #received = new Map<number, string>();
  #turnedOnIndex = Number.POSITIVE_INFINITY;
  #receivedIndex = 0;

  constructor(level: EventLevel) {
    this.#level = level;
  }

  reported(_node: NodeId, { index, kind, text }: Report): void {
    if (kind === 'webhookChanged') this.#turnedOnIndex = Math.min(this.#turnedOnIndex, index);
    if (index > 0 && this.#isWanted(kind)) this.#reported.set(index, text);
  }

  received({ index, kind, text }: Report): void {
    if (!this.#isWanted(kind))
      throw new Violation(this.name, `the receiver got event ${index} (${kind}), which is not for it`);
    if (index < this.#receivedIndex && !this.#received.has(index))
      throw new Violation(this.name, `the receiver got event ${index} first after event ${this.#receivedIndex}`);
    this.#receivedIndex = Math.max(index, this.#receivedIndex);
    this.#received.set(index, text);
  }

  /** Whether the webhook is on, and the receiver has got the last event that a node has reported. */
  get isUpToDate(): boolean {
    const dueIndex = Math.max(0, ...this.#due().map(([index]) => index));
    return Number.isFinite(this.#turnedOnIndex) && this.#receivedIndex >= dueIndex;
  }

  finish(): void {
    for (const [index, text] of this.#due()) {
      const received = this.#received.get(index);
      if (index > this.#receivedIndex || received === text) continue;
      const what = received === undefined ? 'never got' : `got "${received}" for`;
      throw new Violation(this.name, `the receiver ${what} event ${index}: ${text}`);
    }
  }

  #due(): [index: number, text: string][] {
    return [...this.#reported].filter(([index]) => index >= this.#turnedOnIndex);
  }

  #isWanted(kind: string): boolean {
    return !neverSent.has(kind) && modules.isAtLeast(kind, this.#level);
  }
}

import type { Context } from '../interface/context.ts';

/** An offer that waits for room. */
export interface WaitingOffer {
  bytes: number;
  parts: number;
  /** Handles the offer as if it arrived again. */
  repeat: () => void;
}

/** Number of retry intervals after which an offer gets no room until it is repeated: its host may have ended. */
const freshRetries = 3;

/**
 * Offers of large states that wait until a holder receives fewer bytes, one for each agent. Free room goes to the oldest
 * offers that fit in it. Otherwise a busy agent would keep it for ever, since it offers its next state as soon as the last
 * one is stored. An offer that does not fit holds up no other: the room that it needs may belong to a copy that is stuck.
 */
export class CopyQueue {
  readonly #context: Context;
  readonly #waiting = new Map<string, WaitingOffer & { offeredMs: number }>();

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Whether a copy may begin beside the `copying` bytes and the older offers that are due. If not, its offer is queued.
   * `continues`: the copy replaces one of the same agent, whose room and parts it takes over.
   */
  admit(agent: string, offer: WaitingOffer, copying: number, continues: boolean): boolean {
    const ahead = continues || !this.#fits(offer.bytes, copying) ? [] : this.#fitting(copying, agent);
    const taken = ahead.reduce((sum, [, { bytes }]) => sum + bytes, copying);
    if (this.#fits(offer.bytes, taken)) {
      this.#waiting.delete(agent);
      return true;
    }
    // A repeated offer keeps its place.
    this.#waiting.set(agent, { ...offer, offeredMs: this.#context.nowMs });
    return false;
  }

  has(agent: string): boolean {
    return this.#waiting.has(agent);
  }

  remove(agent: string): void {
    this.#waiting.delete(agent);
  }

  /** Returns a job for each queued offer that fits now. `run` begins its copy; `parts` is the size of its state. */
  due(copying: () => number): { run: () => void; parts: number }[] {
    if (this.#waiting.size === 0) return [];
    const { nowMs, settings } = this.#context;
    const forgetMs = this.#freshMs + settings.copyIdleMs;
    for (const [agent, { offeredMs }] of this.#waiting) if (nowMs - offeredMs >= forgetMs) this.#waiting.delete(agent);
    return this.#fitting(copying()).map(([agent, offer]) => ({
      parts: offer.parts,
      run: () => {
        offer.repeat();
        // The offer may have been answered without a copy.
        if (this.#waiting.get(agent) === offer) this.#waiting.delete(agent);
      },
    }));
  }

  /** The fresh offers that fit beside the `copying` bytes and each other, up to the offer of the agent `before`. */
  #fitting(copying: number, before?: string): [string, WaitingOffer][] {
    const oldestMs = this.#context.nowMs - this.#freshMs;
    const fitting: [string, WaitingOffer][] = [];
    let taken = copying;
    for (const [agent, offer] of this.#waiting) {
      if (agent === before) break;
      if (offer.offeredMs <= oldestMs || !this.#fits(offer.bytes, taken)) continue;
      taken += offer.bytes;
      fitting.push([agent, offer]);
    }
    return fitting;
  }

  get #freshMs(): number {
    return freshRetries * this.#context.settings.holderRetryMs;
  }

  #fits(bytes: number, taken: number): boolean {
    return taken === 0 || taken + bytes <= this.#context.settings.copyingBytesMax;
  }
}

import type { Context } from '../../kernel/interface/context.ts';
import { isSameVersion, type StateVersion } from './state-copy.ts';

/** An offer that waits for room. */
export interface WaitingOffer {
  version: StateVersion;
  bytes: number;
  parts: number;
  /** The time after which its host repeats the offer. */
  retryMs: number;
  /** Handles the offer as if it arrived again. */
  repeat: () => void;
}

interface QueuedOffer extends WaitingOffer {
  offeredMs: number;
  /** The agents whose copies began ahead of this offer while it was the oldest one without room. */
  passedBy: readonly string[];
}

/** An offer that has room now, and the oldest offer without room that it passes. */
interface Fitting {
  offer: QueuedOffer;
  passes: QueuedOffer | undefined;
}

/** The copies that are under way, by agent. */
type Copies = ReadonlyMap<string, { copy: { bytes: number } }>;

/** An offer whose repetition is this many retry intervals late gets no room until it comes: its host may have ended. */
const lateRetries = 2;

/**
 * Offers of large states that wait until a holder receives fewer bytes, one for each agent. Free room goes to the oldest
 * offers that fit in it. Otherwise a busy agent would keep it for ever, since it offers its next state as soon as the last
 * one is stored.
 *
 * Younger offers may pass the oldest one that does not fit, because the room that it needs may belong to a copy that is
 * stuck. Together their copies must leave room for its state, so it waits only for the copies that it found under way.
 */
export class CopyQueue {
  readonly #context: Context;
  readonly #copies: Copies;
  readonly #waiting = new Map<string, QueuedOffer>();

  constructor(context: Context, copies: Copies) {
    this.#context = context;
    this.#copies = copies;
  }

  /**
   * Whether a copy may begin beside those that are under way and the older offers that are due. If not, its offer is
   * queued. `continues`: the copy replaces one of the same agent, whose room and parts it takes over.
   */
  admit(offer: WaitingOffer, continues: boolean): boolean {
    const { agent } = offer.version;
    const { passedBy = [] } = this.#waiting.get(agent) ?? {};
    // An agent that is queued already keeps its place.
    this.#waiting.set(agent, { ...offer, offeredMs: this.#context.nowMs, passedBy });
    if (!this.#fits(offer.bytes, this.#bytesOf(this.#copies.keys()))) return false;
    if (!continues) {
      const fitting = this.#fitting().find(({ offer }) => offer.version.agent === agent);
      if (fitting === undefined) return false;
      const { passes } = fitting;
      if (passes !== undefined) passes.passedBy = [...passes.passedBy.filter((one) => this.#copies.has(one)), agent];
    }
    this.#waiting.delete(agent);
    return true;
  }

  /** Keeps a queued offer fresh when its host repeats it. Returns false if that offer is not queued. */
  renew(version: StateVersion, repeat: () => void): boolean {
    const queued = this.#waiting.get(version.agent);
    if (queued === undefined || !isSameVersion(queued.version, version)) return false;
    queued.offeredMs = this.#context.nowMs;
    queued.repeat = repeat;
    return true;
  }

  get size(): number {
    return this.#waiting.size;
  }

  has(agent: string): boolean {
    return this.#waiting.has(agent);
  }

  versionOf(agent: string): StateVersion | undefined {
    return this.#waiting.get(agent)?.version;
  }

  remove(agent: string): void {
    this.#waiting.delete(agent);
  }

  /** Returns a job for each queued offer that fits now. `run` begins its copy; `parts` is the size of its state. */
  due(): { run: () => void; parts: number }[] {
    if (this.#waiting.size === 0) return [];
    const { copyIdleMs } = this.#context.settings;
    for (const [agent, offer] of this.#waiting) if (this.#staleMs(offer) >= copyIdleMs) this.#waiting.delete(agent);
    return [...this.#fitting()].map(({ offer }) => ({
      parts: offer.parts,
      run: () => {
        offer.repeat();
        // The offer may have been answered without a copy.
        const { agent } = offer.version;
        if (this.#waiting.get(agent) === offer) this.#waiting.delete(agent);
      },
    }));
  }

  /** The fresh offers that fit beside the copies under way and each other, the oldest first. */
  *#fitting(): Generator<Fitting> {
    let taken = this.#bytesOf(this.#copies.keys());
    let blocked: QueuedOffer | undefined;
    /** The size of the blocked offer's state, and of the copies that pass it. */
    let reserved = 0;
    for (const offer of this.#waiting.values()) {
      if (this.#staleMs(offer) >= 0) continue;
      if (this.#fits(offer.bytes, Math.max(taken, reserved))) {
        yield { offer, passes: blocked };
        taken += offer.bytes;
        reserved += offer.bytes;
      } else if (blocked === undefined) {
        blocked = offer;
        reserved = offer.bytes + this.#bytesOf(offer.passedBy);
      }
    }
  }

  /** Total size of the copies of these agents that are under way. */
  #bytesOf(agents: Iterable<string>): number {
    let bytes = 0;
    for (const agent of agents) bytes += this.#copies.get(agent)?.copy.bytes ?? 0;
    return bytes;
  }

  /** The time for which an offer has been stale; negative while it is fresh. */
  #staleMs({ offeredMs, retryMs }: QueuedOffer): number {
    const { nowMs, settings } = this.#context;
    return nowMs - offeredMs - retryMs - lateRetries * settings.holderRetryMs;
  }

  #fits(bytes: number, taken: number): boolean {
    return taken === 0 || taken + bytes <= this.#context.settings.copyingBytesMax;
  }
}

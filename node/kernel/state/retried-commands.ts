import { errors, refusal } from '../model/errors.ts';
import type { Result } from './applied.ts';

export const retryLimits = {
  /** A result is kept at least this long, by the leaders' clocks. */
  keptMs: 10 * 60_000,
  /** The newest results are kept however old they are. */
  countMin: 1_000,
  /** Beyond these counts a command is refused. Frequent commands, such as writes of keys, leave room for an operator's commands. */
  frequentCountMax: 100_000,
  countMax: 110_000,
};

export type StoredResult = [retryId: string, atMs: number, result: Result];

/** Refusals that ask the client to send the same request again. */
const isTransient = (result: Result): boolean =>
  !result.ok && [429, 503].includes(errors[result.error.code as keyof typeof errors]?.status);

/**
 * The results of the commands that clients sent with an `Idempotency-Key`, oldest first. A session recognises what one entry
 * node repeats; this table recognises what a client repeats through any node. Deterministic, and part of the snapshot.
 */
export class RetriedCommands {
  #results = new Map<string, StoredResult>();

  resultOf(retryId: string | undefined): Result | undefined {
    return retryId === undefined ? undefined : this.#results.get(retryId)?.[2];
  }

  /** Forgets old results. Returns a refusal if there is still no room, since a result that a retry needs is never dropped. */
  freeCapacity(atMs: number, isFrequent: boolean): Result | undefined {
    for (const [retryId, decidedMs] of this.#results.values()) {
      if (this.#results.size < retryLimits.countMin || atMs - decidedMs < retryLimits.keptMs) break;
      this.#results.delete(retryId);
    }
    const max = isFrequent ? retryLimits.frequentCountMax : retryLimits.countMax;
    if (this.#results.size < max) return undefined;
    return refusal(errors.backlogFull({ what: 'commands with an Idempotency-Key in ten minutes', max }));
  }

  /** Keeps refusals, too: a delayed attempt must not take effect after its retry was refused. */
  keep(retryId: string, atMs: number, result: Result): void {
    if (!isTransient(result)) this.#results.set(retryId, [retryId, atMs, result]);
  }

  /** Undefined when there are none. */
  encode(): StoredResult[] | undefined {
    return this.#results.size === 0 ? undefined : [...this.#results.values()];
  }

  load(stored: readonly StoredResult[] = []): void {
    this.#results = new Map(stored.map((one) => [one[0], one]));
  }
}

import type { Entry } from './entry.ts';
import type { Persist } from './persist.ts';

/** A `Persist` with a private reference to its `Writes`, which copies lack. A `WeakSet` of them would be slow. */
class Batch implements Persist {
  readonly entries: Entry[];
  readonly #origin: Writes;

  constructor(entries: Entry[], origin: Writes) {
    this.entries = entries;
    this.#origin = origin;
  }

  static originOf(write: unknown): Writes | undefined {
    return write instanceof Batch && #origin in write ? write.#origin : undefined;
  }
}

/** Batches that were handed out for the disk and are not confirmed yet, oldest first. */
export class Writes {
  #pendingWrites: { write: object; sinceMs: number }[] = [];

  /** Creates a pending batch. The caller sets its optional fields. */
  begin(entries: Entry[], nowMs: number): Persist {
    const write = new Batch(entries, this);
    this.#pendingWrites.push({ write, sinceMs: nowMs });
    return write;
  }

  /** Whether `begin` has returned this very object, at any time. */
  isOwn(write: Persist): boolean {
    return Batch.originOf(write) === this;
  }

  /** Records that a batch, and all earlier ones, are on disk. */
  ended(write: object): void {
    const place = this.#pendingWrites.findIndex((waiting) => waiting.write === write);
    if (place >= 0) this.#pendingWrites.splice(0, place + 1);
  }

  get isEmpty(): boolean {
    return this.#pendingWrites.length === 0;
  }

  /** Time at which the oldest pending write began, ms; Infinity when there is none. */
  get pendingSinceMs(): number {
    return this.#pendingWrites[0]?.sinceMs ?? Number.POSITIVE_INFINITY;
  }
}

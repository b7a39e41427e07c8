import { type BlobPlace, refOf, type WantedBlob } from '../../../node/flows/blobs/protocol.ts';
import { Violation } from '../../engine/checker.ts';

/** No simulated clock is faster, and a shard measures the age of a blob by its host's clock. */
const clockRateMax = 1.2;

/** A time without a gap in which a shard must have a blob. */
interface Term extends BlobPlace {
  /** Until then no sweep may look at the blob. */
  youngUntilMs: number;
  /** Infinity while a reference keeps the blob. */
  untilMs: number;
}

/**
 * A blob that was acknowledged stays while it is young, and then while a reference to it lasts that was acknowledged in
 * that time. No read ever returns other bytes. Times are those of the world.
 */
export class KeptBlobs {
  readonly name = 'anytime-blob-kept';
  readonly #youngMs: number;
  readonly #nowMs: () => number;
  /** The latest term, by reference. */
  readonly #terms = new Map<string, Term>();
  /** When the reference to each hash was acknowledged. */
  readonly #referredMs = new Map<string, number>();

  constructor(keptMs: number, nowMs: () => number) {
    this.#youngMs = keptMs / clockRateMax;
    this.#nowMs = nowMs;
  }

  /** The blobs that must be there now. */
  get owed(): BlobPlace[] {
    return [...this.#terms.values()].filter((term) => this.#lasts(term));
  }

  /** A write or a hold that began at `askedMs` has succeeded. The shard may have seen it at once. */
  touched({ shard, hash }: BlobPlace, askedMs: number): void {
    const known = this.#terms.get(refOf({ shard, hash }));
    const term = known !== undefined && this.#lasts(known) ? known : { shard, hash, youngUntilMs: 0, untilMs: 0 };
    term.youngUntilMs = Math.max(term.youngUntilMs, askedMs + this.#youngMs);
    const isReferred = (this.#referredMs.get(hash) ?? Infinity) < term.youngUntilMs;
    term.untilMs = isReferred ? Infinity : Math.max(term.untilMs, term.youngUntilMs);
    this.#terms.set(refOf(term), term);
  }

  /** A reference is acknowledged. It keeps the hash in all shards. */
  referred(hash: string): void {
    const nowMs = this.#nowMs();
    this.#referredMs.set(hash, nowMs);
    for (const term of this.#terms.values())
      if (term.hash === hash && nowMs < term.youngUntilMs) term.untilMs = Infinity;
  }

  /** The removal of the last reference is about to be requested. */
  released(hash: string): void {
    this.#referredMs.delete(hash);
    for (const term of this.#terms.values()) if (term.hash === hash) term.untilMs = term.youngUntilMs;
  }

  /** A read or a hold begins. Returns the function to call if its answer is that there is no such blob. */
  sought({ shard, hash }: WantedBlob): (node: string) => void {
    const terms = [...this.#terms.values()].filter(
      (term) => term.hash === hash && term.shard === (shard ?? term.shard) && this.#lasts(term),
    );
    return (node) => {
      const term = terms.find((each) => this.#lasts(each));
      if (term === undefined) return;
      const why = term.untilMs === Infinity ? 'something refers to it' : 'it is young';
      throw new Violation(this.name, `${node} does not find the blob ${refOf(term)}, though ${why}`);
    };
  }

  read(node: string, place: BlobPlace, bytes: Uint8Array, written: Uint8Array): void {
    if (Buffer.compare(bytes, written) === 0) return;
    throw new Violation(this.name, `${node} reads other bytes of the blob ${refOf(place)} than were written`);
  }

  /** Describes a blob of a shard that nothing refers to, if there is one. */
  garbageIn(shard: string, hashes: readonly string[]): string | undefined {
    const hash = hashes.find((each) => !this.#referredMs.has(each));
    return hash && `${shard} still has the blob ${hash}, which nothing refers to`;
  }

  #lasts({ untilMs }: Term): boolean {
    return this.#nowMs() < untilMs;
  }
}

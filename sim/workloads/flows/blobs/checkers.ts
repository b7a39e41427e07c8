import { type BlobPlace, refOf, type WantedBlob } from '../../../../node/features/blobs/protocol.ts';
import type { Operation, Outcome } from '../../../../node/kernel/interface/operation.ts';
import { Violation } from '../../../engine/checker.ts';

/** No simulated clock is faster, and a shard measures the age of a blob by its host's clock. */
const clockRateMax = 1.2;

/** An uninterrupted period in which a shard must have a blob. */
interface Retention extends BlobPlace {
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
  /** The latest retention, by reference. */
  readonly #retentions = new Map<string, Retention>();
  /** When the reference to each hash was acknowledged. */
  readonly #referredMs = new Map<string, number>();

  constructor(keptMs: number, nowMs: () => number) {
    this.#youngMs = keptMs / clockRateMax;
    this.#nowMs = nowMs;
  }

  /** The blobs that must be there now. */
  get owed(): BlobPlace[] {
    return [...this.#retentions.values()].filter((retention) => this.#lasts(retention));
  }

  /** A write or a hold that began at `askedMs` has succeeded. The shard may have seen it at once. */
  touched({ shard, hash }: BlobPlace, askedMs: number): void {
    const known = this.#retentions.get(refOf({ shard, hash }));
    const retention = known !== undefined && this.#lasts(known) ? known : { shard, hash, youngUntilMs: 0, untilMs: 0 };
    retention.youngUntilMs = Math.max(retention.youngUntilMs, askedMs + this.#youngMs);
    const isReferred = (this.#referredMs.get(hash) ?? Infinity) < retention.youngUntilMs;
    retention.untilMs = isReferred ? Infinity : Math.max(retention.untilMs, retention.youngUntilMs);
    this.#retentions.set(refOf(retention), retention);
  }

  /** A reference is acknowledged. It keeps the hash in all shards. */
  referred(hash: string): void {
    const nowMs = this.#nowMs();
    this.#referredMs.set(hash, nowMs);
    for (const retention of this.#retentions.values())
      if (retention.hash === hash && nowMs < retention.youngUntilMs) retention.untilMs = Infinity;
  }

  /** The removal of the last reference is about to be requested. */
  released(hash: string): void {
    this.#referredMs.delete(hash);
    for (const retention of this.#retentions.values())
      if (retention.hash === hash) retention.untilMs = retention.youngUntilMs;
  }

  /** A read or a hold begins. Returns the function to call if its answer is that there is no such blob. */
  sought({ shard, hash }: WantedBlob): (node: string) => void {
    const retentions = [...this.#retentions.values()].filter(
      (retention) =>
        retention.hash === hash && retention.shard === (shard ?? retention.shard) && this.#lasts(retention),
    );
    return (node) => {
      const retention = retentions.find((each) => this.#lasts(each));
      if (retention === undefined) return;
      const why = retention.untilMs === Infinity ? 'something refers to it' : 'it is young';
      throw new Violation(this.name, `${node} does not find the blob ${refOf(retention)}, though ${why}`);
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

  #lasts({ untilMs }: Retention): boolean {
    return this.#nowMs() < untilMs;
  }
}

/**
 * A sweep removes nothing if the leader or an agent has not listed its references. Such a removal seldom hits a blob that
 * is read afterwards, so each one is judged. One checker watches the requests of one instance of a shard.
 */
export class CompleteSweeps {
  readonly name = 'anytime-sweep-complete';
  readonly #shard: string;
  /** What has not answered the present sweep. */
  #silent: string | undefined;

  constructor(shard: string) {
    this.#shard = shard;
  }

  /** A sweep begins with the references of the types. The only tasks of a shard are removals. */
  asked({ type }: Operation): void {
    if (type === 'blobRoots') this.#silent = undefined;
    if (type !== 'task' || this.#silent === undefined) return;
    throw new Violation(this.name, `${this.#shard} removes a blob, though ${this.#silent} has not answered its sweep`);
  }

  answered(operation: Operation, { ok }: Outcome): void {
    if (!ok && operation.type !== 'task') this.#silent = operation.type === 'query' ? operation.agent : 'the leader';
  }
}

import { type Context, reportLocally } from '../interface/context.ts';
import type { DiskSample } from '../interface/event.ts';
import type { Load } from '../wire/message.ts';

/** Service returns when this many reserves are free, so that a disk near the limit does not flap. */
const reservesToReturn = 1.25;

const megabytes = (bytes: number): number => Math.floor(bytes / 1_000_000);

/**
 * Judges whether this node's disk is near its end. A write that fails ends the node, so new work is refused while a
 * reserve is still free. The reserve is for work that was admitted, and for deletions, which need space before they free any.
 */
export class DiskSpace {
  readonly #context: Context;
  #isFull = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Returns what the other nodes are to know. */
  sample(sample: DiskSample | undefined): Pick<Load, 'roomBytes' | 'diskFull'> {
    if (sample === undefined) return {};
    const { freeBytes, reserveBytes } = sample;
    const isFull = freeBytes < reserveBytes * (this.#isFull ? reservesToReturn : 1);
    if (isFull !== this.#isFull) this.#report(isFull, sample);
    this.#isFull = isFull;
    return isFull ? { roomBytes: 0, diskFull: true } : { roomBytes: Math.floor(freeBytes - reserveBytes) };
  }

  #report(isFull: boolean, { freeBytes, reserveBytes }: DiskSample): void {
    const has = `${this.#context.profile.name} has ${megabytes(freeBytes)} MB free on its disk`;
    const text = isFull
      ? `${has}: its agents and replicas take no new work until ${megabytes(reserveBytes * reservesToReturn)} MB are free`
      : `${has}, and takes new work again`;
    reportLocally(this.#context, isFull ? 'diskNearlyFull' : 'diskHasRoom', text, { freeBytes, reserveBytes });
  }
}

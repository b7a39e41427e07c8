import type { Timeline } from './timeline.ts';

export interface ProcessorSettings {
  /** Number of cores. */
  cores: number;
  /** Factor by which work takes longer than on the machine on which it was measured. */
  slowness: number;
  /** Number of nodes that share these cores. */
  nodes: number;
}

/** Processor time of work that a node does often, ms, measured on one core of a machine with two. */
export const workMs = {
  /** Each side of a handshake. */
  handshake: 10,
  /** Signing or verifying a gossip message. */
  signature: 0.3,
  /** A synced write, without the time that the disk takes. */
  sync: 0.1,
  /** Start of a thread for an agent. */
  thread: 40,
  /** Start of a node's process until it listens. */
  process: 150,
};

/**
 * The cores of a machine. Each piece of work occupies one core until it is done, in the order of arrival, so that the
 * nodes of a machine delay each other.
 */
export class Processor {
  readonly #timeline: Timeline;
  readonly #slowness: number;
  /** When each core will have done its work, ms. */
  readonly #doneMs: number[];

  constructor(timeline: Timeline, { cores, slowness }: ProcessorSettings) {
    this.#timeline = timeline;
    this.#slowness = slowness;
    this.#doneMs = Array.from({ length: cores }, () => 0);
  }

  /** Whether work that arrives now has to wait. */
  get isBusy(): boolean {
    const { nowMs } = this.#timeline;
    return this.#doneMs.every((doneMs) => doneMs > nowMs);
  }

  /** Time for which work that arrives now has to wait, ms. */
  get waitMs(): number {
    return Math.max(0, Math.min(...this.#doneMs) - this.#timeline.nowMs);
  }

  /** Gives work to the core that is free first. Returns the time until the work is done, ms. */
  work(ms: number): number {
    const { nowMs } = this.#timeline;
    const freeMs = Math.min(...this.#doneMs);
    const doneMs = Math.max(nowMs, freeMs) + ms * this.#slowness * this.#timeline.hardwareFactor;
    this.#doneMs[this.#doneMs.indexOf(freeMs)] = doneMs;
    return doneMs - nowMs;
  }
}

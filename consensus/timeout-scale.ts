import type { RaftOptions } from './options.ts';

/** Others may be up to this many times later than this process was. */
const margin = 5;

/**
 * How much longer than usual this node waits before it judges a leader, a majority or its disk. Where processors are
 * short, every healthy node is late, and a cluster with fixed timeouts would replace one healthy leader after the
 * other.
 *
 * Only delays that a process measured itself count: late heartbeats may as well come from a faulty network. The leader
 * of a large cluster passes its timeout scale on to the others. It has far more to do than they have, so it is late
 * where they are not, and its successor would be as late.
 *
 * A delay raises the factor to `timeoutScaleMax` at most. In a large cluster it may double a factor that is high
 * already, up to the square of that limit: nodes that share an overloaded machine stand still for seconds, and every
 * false alarm adds load.
 *
 * Votes do not follow the scale: one slow voter of three would delay every election. The leader measures the shortest
 * round trip to any voter. The round trip to a majority would keep a leader whose majority depends on one slow disk.
 */
export class TimeoutScale {
  readonly #options: RaftOptions;
  readonly #isLarge: () => boolean;
  #peak = 1;
  #peakMs = Number.NEGATIVE_INFINITY;
  /** The shortest round trip since a time, ms. */
  #roundTrips = { shortestMs: 0, sinceMs: Number.NEGATIVE_INFINITY };

  constructor(options: RaftOptions, isLarge: () => boolean) {
    this.#options = options;
    this.#isLarge = isLarge;
  }

  /** The factor for the timeouts: from 1 to its limit, and back to 1 within `timeoutScaleFadeMs` without delays. */
  at(nowMs: number): number {
    if (this.#peak === 1) return 1;
    const { timeoutScaleMax, timeoutScaleFadeMs } = this.#options;
    const fadedBy =
      (Math.max(0, nowMs - this.#peakMs) / timeoutScaleFadeMs) * (Math.max(timeoutScaleMax, this.#peak) - 1);
    return Math.max(1, this.#peak - fadedBy);
  }

  /** Records that this process ran late by this much. */
  ranLate(lateMs: number, nowMs: number): void {
    const { electionTimeoutMsMin, timeoutScaleMax } = this.#options;
    const factor = (lateMs * margin) / electionTimeoutMsMin;
    this.raiseTo(
      factor <= timeoutScaleMax ? factor : Math.min(factor, Math.max(timeoutScaleMax, 2 * this.at(nowMs))),
      nowMs,
    );
  }

  /**
   * Records how long the quickest voter took to answer this leader. Its timers may be on time while the answers wait
   * behind many other messages. As in CoDel, only the shortest round trip of an interval counts: a queue delays all of
   * them, an outage of the network only the first.
   */
  answeredAfter(roundTripMs: number, nowMs: number): void {
    const shortestMs = Math.min(this.#roundTrips.shortestMs, roundTripMs);
    if (nowMs - this.#roundTrips.sinceMs < this.#options.heartbeatIntervalMs) {
      this.#roundTrips.shortestMs = shortestMs;
      return;
    }
    this.ranLate(shortestMs, nowMs);
    this.#roundTrips = { shortestMs: roundTripMs, sinceMs: nowMs };
  }

  /** Raises the factor, within this node's own limit. */
  raiseTo(factor: number, nowMs: number): void {
    const { timeoutScaleMax } = this.#options;
    const wanted = Math.min(this.#isLarge() ? timeoutScaleMax ** 2 : timeoutScaleMax, factor);
    if (wanted <= this.at(nowMs)) return;
    this.#peak = wanted;
    this.#peakMs = nowMs;
  }
}

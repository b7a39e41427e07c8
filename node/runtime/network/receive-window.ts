/** The window with which every yamux stream starts. */
const bytesMin = 256 * 1024;
const bytesMax = 16 * 1024 * 1024;
/** The window holds the data of this many round trips, so that it can grow on a long line, or of this time. */
const roundTrips = 4;
const queueMsMin = 100;
/** Time after which the shortest round trip is measured anew, because the route may have changed. */
const roundTripKeptMs = 300_000;

/**
 * Sizes the receive window of a stream by the rate at which its data arrives. What the window admits waits in the sender's
 * kernel, where no heartbeat can overtake it. Yamux by itself never shrinks a window, and it enlarges one by the latest round
 * trip, which includes that wait: on a congested line the window would hold the data of seconds.
 */
export class ReceiveWindow {
  #bytes = bytesMin;
  #updatedMs: number;
  #shortest = { roundTripMs: 0, atMs: Number.NEGATIVE_INFINITY };

  constructor(nowMs: number) {
    this.#updatedMs = nowMs;
  }

  /** The next size. `receivedBytes`: since the last call. `roundTripMs`: the latest measurement, negative before the first. */
  resize(receivedBytes: number, roundTripMs: number, nowMs: number): number {
    const isShortest = roundTripMs <= this.#shortest.roundTripMs || nowMs - this.#shortest.atMs > roundTripKeptMs;
    if (roundTripMs >= 0 && isShortest) this.#shortest = { roundTripMs, atMs: nowMs };
    const queueMs = Math.max(queueMsMin, roundTrips * this.#shortest.roundTripMs);
    const wantedBytes = Math.floor((receivedBytes * queueMs) / Math.max(1, nowMs - this.#updatedMs));
    this.#updatedMs = nowMs;
    this.#bytes = Math.max(bytesMin, Math.min(wantedBytes, 2 * this.#bytes, bytesMax));
    return this.#bytes;
  }
}

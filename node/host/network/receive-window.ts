/** The window with which every yamux stream starts. */
const bytesMin = 256 * 1024;
const bytesMax = 16 * 1024 * 1024;
/** The window holds the data of this many round trips, so that it can grow on a long line, or of this time. */
const roundTrips = 4;
const queueMsMin = 100;
/** Time after which the shortest round trip is measured anew, because the route may have changed. */
const roundTripKeptMs = 300_000;
/** Yamux measures a round trip every 30 s. After this time without much data, the latest one has not waited in a queue. */
const quietMs = 40_000;

/**
 * Sizes the receive window of a stream by the rate at which its data arrives. What the window admits waits in the sender's
 * kernel, where no heartbeat can overtake it. Yamux by itself never shrinks a window, and it enlarges one by the latest round
 * trip, which includes that wait: on a congested line the window would hold the data of seconds.
 */
export class ReceiveWindow {
  #bytes = bytesMin;
  #updatedMs: number;
  #shortest: { roundTripMs: number; atMs: number } | undefined;

  constructor(nowMs: number) {
    this.#updatedMs = nowMs;
  }

  /** The next size. `receivedBytes`: since the last call. `roundTripMs`: the latest measurement, negative before the first. */
  resize(receivedBytes: number, roundTripMs: number, nowMs: number): number {
    const shortest = this.#shortest ?? { roundTripMs, atMs: nowMs };
    const isDue = nowMs - shortest.atMs > roundTripKeptMs && nowMs - this.#updatedMs > quietMs;
    if (roundTripMs >= 0 && (roundTripMs <= shortest.roundTripMs || isDue))
      this.#shortest = { roundTripMs, atMs: nowMs };
    const queueMs = Math.max(queueMsMin, roundTrips * (this.#shortest?.roundTripMs ?? 0));
    const wantedBytes = Math.floor((receivedBytes * queueMs) / Math.max(1, nowMs - this.#updatedMs));
    this.#updatedMs = nowMs;
    this.#bytes = Math.max(bytesMin, Math.min(wantedBytes, 2 * this.#bytes, bytesMax));
    return this.#bytes;
  }
}

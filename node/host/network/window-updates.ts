import type { Stream } from '@libp2p/interface';
import { yamux } from '@libp2p/yamux';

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

/** Fields of a yamux stream that are missing in its public interface. */
interface Windowed {
  /** Size of the receive window, and how many bytes of it the peer may still send. */
  recvWindow: number;
  recvWindowCapacity: number;
  /** When the last update was sent (`Date.now()`). Yamux doubles the window if the next one follows soon. */
  epochStart: number;
  getRTT(): number;
  sendWindowUpdate(): void;
}

/** The share of the receive window that may be used up before a window update is sent. */
const usedShareMax = 0.5;

/**
 * Lets `ReceiveWindow` set the size of a stream's window whenever half of it is used up, which is when yamux sends an
 * update. A stream with unexpected fields stays as it is.
 */
export function controlWindow(stream: Stream): void {
  const windowed = stream as Stream & Windowed;
  const { sendWindowUpdate } = windowed;
  if (typeof sendWindowUpdate !== 'function' || typeof windowed.getRTT !== 'function') return;
  if (typeof windowed.recvWindow !== 'number' || typeof windowed.recvWindowCapacity !== 'number') return;
  const window = new ReceiveWindow(performance.now());
  /** The capacity after the last update; undefined before the first one, which also accepts the stream. */
  let grantedBytes: number | undefined;
  windowed.sendWindowUpdate = () => {
    const { recvWindow, recvWindowCapacity } = windowed;
    if (grantedBytes !== undefined) {
      if (recvWindowCapacity > recvWindow * usedShareMax) return;
      const bytes = window.resize(grantedBytes - recvWindowCapacity, windowed.getRTT(), performance.now());
      windowed.recvWindow = bytes;
      windowed.epochStart = Number.NEGATIVE_INFINITY;
    }
    sendWindowUpdate.call(stream);
    grantedBytes = windowed.recvWindowCapacity;
  };
}

/**
 * Drops window updates once the connection is closed. Yamux sends the first one of an outgoing stream in a microtask.
 * If the connection begins to close before that, the write throws where no caller can catch it, and the process ends. The
 * connection's status cannot be checked instead: Noise stays writable while the layer below it closes.
 */
function dropUpdatesWhenClosed(stream: Stream & Windowed): Stream & Windowed {
  const { sendWindowUpdate } = stream;
  stream.sendWindowUpdate = () => {
    try {
      sendWindowUpdate.call(stream);
    } catch (error) {
      if ((error as Error).name !== 'StreamStateError') throw error;
    }
  };
  return stream;
}

/** Methods of a yamux muxer that are missing in its public interface. */
interface StreamHooks {
  onCreateStream(options: unknown): Stream & Windowed;
  onRemoteStream(stream: Stream): void;
}

/** Yamux with our window sizes on all incoming streams, also on those of gossip and other libp2p protocols. */
export function yamuxWithSizedWindows(): ReturnType<typeof yamux> {
  return () => {
    const factory = yamux()();
    const create = factory.createStreamMuxer.bind(factory);
    factory.createStreamMuxer = (connection) => {
      const muxer = create(connection);
      const hooks = muxer as unknown as StreamHooks;
      const open = hooks.onCreateStream.bind(muxer);
      hooks.onCreateStream = (options) => dropUpdatesWhenClosed(open(options));
      const accept = hooks.onRemoteStream.bind(muxer);
      hooks.onRemoteStream = (stream) => {
        controlWindow(stream);
        accept(stream);
      };
      return muxer;
    };
    return factory;
  };
}

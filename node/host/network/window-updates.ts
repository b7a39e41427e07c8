import type { Stream } from '@libp2p/interface';
import { yamux } from '@libp2p/yamux';
import { ReceiveWindow } from './receive-window.ts';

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

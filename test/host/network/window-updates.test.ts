import type { MultiaddrConnection, Stream } from '@libp2p/interface';
import { multiaddrConnectionPair } from '@libp2p/utils';
import { expect, onTestFinished, test, vi } from 'vitest';
import { controlWindow, yamuxWithSizedWindows } from '../../../node/host/network/window-updates.ts';

const KiB = 1024;

/** An incoming stream of the real muxer. `receive` lets time pass and data arrive, and returns the sender's credit. */
function incomingStream(roundTripMs: number) {
  vi.useFakeTimers({ toFake: ['Date', 'performance'] });
  onTestFinished(() => void vi.useRealTimers());
  const muxer = yamuxWithSizedWindows()().createStreamMuxer(multiaddrConnectionPair()[0]);
  onTestFinished(() => muxer.abort(new Error('the test is over')));
  const stream = (muxer as unknown as { onCreateStream(options: object): Stream }).onCreateStream({});
  const inner = stream as unknown as { recvWindowCapacity: number; sendWindowUpdate(): void };
  const updates = vi.fn<(frame: { length: number }) => void>();
  Object.assign(stream, { getRTT: () => roundTripMs, sendFrame: updates });
  controlWindow(stream);
  inner.sendWindowUpdate();
  const receive = (bytes: number, ms: number): number => {
    vi.advanceTimersByTime(ms);
    inner.recvWindowCapacity -= bytes;
    inner.sendWindowUpdate();
    return inner.recvWindowCapacity;
  };
  return { receive, updates };
}

test('the window is announced when a stream is accepted, and then each time that half of it is used', () => {
  const { receive, updates } = incomingStream(1);
  for (let i = 0; i < 9; i++) receive(32 * KiB, 100);
  expect(updates.mock.calls.map(([{ length }]) => length)).toEqual([0, 128 * KiB, 128 * KiB]);
});

test('the window grows on a fast connection and shrinks again when the connection is slow', () => {
  const { receive } = incomingStream(1);
  const fast = Array.from({ length: 100 }, () => receive(64 * KiB, 1));
  const slow = Array.from({ length: 200 }, () => receive(64 * KiB, 100));
  expect(Math.max(...fast)).toBeGreaterThanOrEqual(4_096 * KiB);
  expect(Math.max(...slow.slice(-20))).toBe(256 * KiB);
});

test('a stream of another kind is not modified', () => {
  const stream = { send: () => true } as unknown as Stream;
  controlWindow(stream);
  expect(Object.keys(stream)).toEqual(['send']);
});

const refusedWrite = { type: 'throw', value: { name: 'StreamStateError' } };

test.each([
  ['is aborted', (connection: MultiaddrConnection) => connection.abort(new Error('hung up')), []],
  ['begins to close', (connection: MultiaddrConnection) => void connection.close(), [refusedWrite]],
])('a window update is dropped if the connection %s in the turn that opens a stream', async (_, end, writes) => {
  // Yamux enlarges the window of a stream that is younger than four round trips, so the clock stands still.
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const [connection, otherEnd] = multiaddrConnectionPair();
  const muxer = yamuxWithSizedWindows()().createStreamMuxer(connection);
  yamuxWithSizedWindows()().createStreamMuxer(otherEnd);
  await (muxer as unknown as { ping(): Promise<number> }).ping();

  const opening = muxer.createStream();
  end(connection);
  const send = vi.spyOn(connection, 'send');
  await opening;
  // The run fails if the error of a write is uncaught.
  expect(send.mock.results).toMatchObject(writes);
});

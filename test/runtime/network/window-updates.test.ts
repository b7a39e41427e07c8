import type { MultiaddrConnection, Stream } from '@libp2p/interface';
import { multiaddrConnectionPair } from '@libp2p/utils';
import { expect, onTestFinished, test, vi } from 'vitest';
import { saveWindowUpdates, yamuxWithFewUpdates } from '../../../node/runtime/network/window-updates.ts';

test('the window is announced when a stream is accepted, and then each time that half of it is used', () => {
  const told: number[] = [];
  const stream = {
    recvWindow: 100,
    recvWindowCapacity: 100,
    sendWindowUpdate() {
      told.push(this.recvWindow - this.recvWindowCapacity);
      this.recvWindowCapacity = this.recvWindow;
    },
  };
  saveWindowUpdates(stream as unknown as Stream);
  for (let i = 0; i < 13; i++) {
    stream.recvWindowCapacity -= 10;
    stream.sendWindowUpdate();
  }
  expect(told).toEqual([10, 50, 50]);
});

test('a stream of another kind is not modified', () => {
  const stream = { send: () => true } as unknown as Stream;
  saveWindowUpdates(stream);
  expect(Object.keys(stream)).toEqual(['send']);
});

test.each([
  ['is aborted', (connection: MultiaddrConnection) => connection.abort(new Error('hung up'))],
  ['begins to close', (connection: MultiaddrConnection) => void connection.close()],
])('a window update is dropped if the connection %s in the turn that opens a stream', async (_, end) => {
  // Yamux enlarges the window of a stream that is younger than four round trips, so the clock stands still.
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  const [connection, otherEnd] = multiaddrConnectionPair();
  const muxer = yamuxWithFewUpdates()().createStreamMuxer(connection);
  yamuxWithFewUpdates()().createStreamMuxer(otherEnd);
  await (muxer as unknown as { ping(): Promise<number> }).ping();

  const opening = muxer.createStream();
  end(connection);
  const send = vi.spyOn(connection, 'send');
  await opening;
  // The run fails if this error is uncaught.
  expect(send.mock.results).toMatchObject([{ type: 'throw', value: { name: 'StreamStateError' } }]);
});

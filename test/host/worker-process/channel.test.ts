import { Duplex, PassThrough } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { FrameReader } from '../../../node/host/network/frame.ts';
import { WorkerProcessChannel } from '../../../node/host/worker-process/channel.ts';

test('the heads of messages count as unread bytes and towards the size of a frame', async () => {
  const stream = new PassThrough();
  const heads: unknown[] = [];
  const channel = new WorkerProcessChannel({
    stream,
    later() {},
    onMessage: ({ head }) => heads.push(head),
    onBroken: (error) => heads.push(error),
  });
  const sent = Array.from({ length: 40 }, (_, at) => ({ at, line: 'x'.repeat(100_000) }));
  for (const head of sent) channel.send(head);
  expect.soft(channel.unreadBytes).toBeGreaterThan(4_000_000);
  channel.write(() => stream.end());
  const written = await buffer(stream);
  expect(() => new FrameReader(2_000_000, () => {}).push(written)).not.toThrow();
  channel.take(written);
  expect(heads).toEqual(sent);
});

test('large messages are given to the stream one at a time, and dropped when it ends', async () => {
  const stream: Duplex = new Duplex({
    read() {},
    write: (_chunk, _encoding, done) => stream.once('close', () => done()),
  });
  const channel = new WorkerProcessChannel({ stream, later() {}, onMessage() {}, onBroken() {} });
  for (let at = 0; at < 5; at++) channel.send(at, new Uint8Array(2_000_000));
  const written = new Promise<void>((resolve) => channel.write(resolve));
  expect(stream.writableLength).toBeLessThan(3_000_000);
  expect(channel.unreadBytes).toBeGreaterThan(10_000_000);
  stream.destroy();
  await written;
  expect(channel.unreadBytes).toBe(0);
});

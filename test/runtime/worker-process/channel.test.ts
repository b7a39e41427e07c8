import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { FrameReader } from '../../../node/runtime/network/frame.ts';
import { WorkerProcessChannel } from '../../../node/runtime/worker-process/channel.ts';

test('the heads of messages count as unread bytes and towards the size of a frame', () => {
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
  channel.write();
  const written: Buffer = stream.read();
  expect(() => new FrameReader(2_000_000, () => {}).push(written)).not.toThrow();
  channel.take(written);
  expect(heads).toEqual(sent);
});

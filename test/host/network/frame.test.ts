import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FrameReader, FrameTooLarge } from '../../../node/host/network/frame.ts';
import { encodeFrames } from '../../../node/lib/framing.ts';

const kib = 1024;
const frame = fc.oneof(
  fc.uint8Array({ maxLength: 20 }),
  fc.integer({ min: 4 * kib - 2, max: 4 * kib + 2 }).map((bytes) => new Uint8Array(bytes).fill(bytes % 251)),
);

test('frames are decoded as they were encoded, wherever the stream is cut', async () => {
  await fc.assert(
    fc.property(fc.array(frame, { maxLength: 8 }), fc.array(fc.nat(), { maxLength: 12 }), (frames, cuts) => {
      const stream = encodeFrames(frames);
      const ends = [...cuts.map((cut) => cut % (stream.byteLength + 1)), stream.byteLength].sort((a, b) => a - b);
      const read: Buffer[] = [];
      const reader = new FrameReader(5 * kib, (bytes) => void read.push(Buffer.from(bytes)));
      let from = 0;
      for (const end of ends) {
        reader.push(stream.subarray(from, end));
        from = end;
      }
      expect(read).toEqual(frames.map((bytes) => Buffer.from(bytes)));
    }),
  );
});

test('a stored frame does not change when its buffer is reused', () => {
  const kept: Uint8Array[] = [];
  const reader = new FrameReader(5 * kib, (bytes) => void kept.push(bytes.slice(1, 3)));
  const buffer = Buffer.alloc(64);
  for (const value of [7, 8]) {
    const stream = encodeFrames([new Uint8Array(4).fill(value)]);
    buffer.set(stream);
    reader.push(buffer.subarray(0, stream.byteLength));
  }
  expect(kept).toEqual([new Uint8Array([7, 7]), new Uint8Array([8, 8])]);
});

test('an oversized frame is refused as soon as its length is known', () => {
  const read: number[] = [];
  const reader = new FrameReader(5 * kib, (bytes) => void read.push(bytes.byteLength));
  const stream = encodeFrames([new Uint8Array(5 * kib), new Uint8Array(5 * kib + 1)]);
  const lengthEnd = 4 + 5 * kib + 4;
  reader.push(stream.subarray(0, lengthEnd - 1));
  expect(read).toEqual([5 * kib]);
  expect(() => reader.push(stream.subarray(lengthEnd - 1, lengthEnd))).toThrow(FrameTooLarge);
});

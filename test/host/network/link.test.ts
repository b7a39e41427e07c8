import type { Connection, Stream } from '@libp2p/interface';
import { expect, onTestFinished, test, vi } from 'vitest';
import { FrameReader } from '../../../node/host/network/frame.ts';
import { Link, SendTurns } from '../../../node/host/network/link.ts';

const kib = 1024;
const writeBytesMax = 64 * kib;
const turnBytesMax = 256 * kib;

/** A link over a stream that records its writes, and the turn of the event loop in which each happened. */
async function open() {
  const writes: { turn: number; bytes: Uint8Array }[] = [];
  const now = { turn: 0 };
  const listeners = new Map<string, () => void>();
  /** The stream accepts no more until it emits `drain`. */
  const full = { is: false };
  const stream = {
    addEventListener: (type: string, listener: () => void) => void listeners.set(type, listener),
    abort: () => {},
    send: (bytes: Uint8Array) => {
      writes.push({ turn: now.turn, bytes: bytes.slice() });
      return !full.is;
    },
  } as unknown as Stream;
  const link = new Link({ up: () => {}, failed: () => {} }, new SendTurns());
  const connection = { newStream: async () => stream } as unknown as Connection;
  await link.open(connection);
  const turns = async (count: number): Promise<void> => {
    for (let i = 0; i < count; i++) {
      await new Promise(setImmediate);
      now.turn += 1;
    }
  };
  return { link, connection, writes, turns, full, drain: () => listeners.get('drain')?.() };
}

const frameOf = (bytes: number, from: number): Uint8Array =>
  new Uint8Array(bytes).map((_, at) => (at * 31 + from) >> 3);

/** What the other end decodes. */
function framesIn(writes: readonly { bytes: Uint8Array }[]): Uint8Array[] {
  const frames: Uint8Array[] = [];
  const reader = new FrameReader(4 * kib * kib, (bytes) => void frames.push(bytes));
  for (const { bytes } of writes) reader.push(bytes);
  return frames;
}

/** Far faster than comparing them as arrays. */
const isSame = (some: readonly Uint8Array[], others: readonly Uint8Array[]): boolean =>
  some.length === others.length &&
  some.every((each, at) => Buffer.compare(each, others[at] ?? new Uint8Array(0)) === 0);

test('a large frame is sent in pieces over many turns, and arrives intact and in order', async () => {
  const { link, writes, turns } = await open();
  const frames = [frameOf(100, 1), frameOf(4 * kib * kib - 8, 2), frameOf(writeBytesMax, 3), frameOf(7, 4)];
  for (const frame of frames) link.send(frame);
  await turns(40);
  expect(isSame(framesIn(writes), frames)).toBe(true);
  const byTurn = new Map<number, number>();
  for (const { turn, bytes } of writes) {
    expect(bytes.byteLength).toBeLessThanOrEqual(writeBytesMax);
    byTurn.set(turn, (byTurn.get(turn) ?? 0) + bytes.byteLength);
  }
  expect(Math.max(...byTurn.values())).toBeLessThan(turnBytesMax + writeBytesMax);
});

test('a frame whose first piece was sent is completed, however slow the peer is', async () => {
  const { link, writes, turns, full, drain } = await open();
  full.is = true;
  const frames = [frameOf(3 * kib * kib, 1), ...Array.from({ length: 20 }, (_, i) => frameOf(kib * kib, i))];
  for (const frame of frames) link.send(frame);
  for (let i = 0; i < 400; i++) {
    await turns(1);
    drain();
  }
  const arrived = framesIn(writes);
  expect(link.droppedCount).toBeGreaterThan(0);
  expect(isSame(arrived, frames.slice(0, frames.length - link.droppedCount))).toBe(true);
});

test('heartbeats keep their place in a short queue, and pass a full one in their own order', async () => {
  const { link, writes, turns, full, drain } = await open();
  full.is = true;
  link.send(Uint8Array.of(1));
  link.send(Uint8Array.of(2), 'passing');
  for (let i = 0; i < 17; i++) link.send(new Uint8Array(kib * kib - (i === 0 ? 2 : 0)).fill(9));
  link.send(Uint8Array.of(3), 'passing');
  link.send(Uint8Array.of(4), 'passing');
  for (let i = 0; i < 32; i++) {
    await turns(1);
    drain();
  }
  expect(link.droppedCount).toBe(1);
  expect(
    framesIn(writes)
      .map(([first]) => first)
      .slice(0, 5),
  ).toEqual([1, 2, 3, 4, 9]);
});

test('frames wait for the first stream through a failed attempt and a change of the connection', async () => {
  const writes: { bytes: Uint8Array }[] = [];
  const stream = { addEventListener: () => {}, send: (bytes: Uint8Array) => writes.push({ bytes }) > 0 };
  const connectionWith = (opening: Promise<unknown>) => ({ newStream: () => opening }) as unknown as Connection;
  const link = new Link({ up: () => {}, failed: () => {} }, new SendTurns());
  const failing = link.open(connectionWith(Promise.reject(new Error('reset'))));
  link.send(Uint8Array.of(1));
  await failing;
  link.send(Uint8Array.of(2));
  void link.open(connectionWith(new Promise(() => {})));
  link.send(Uint8Array.of(3));
  link.close();
  await link.open(connectionWith(Promise.resolve(stream)));
  expect(framesIn(writes).map(([first]) => first)).toEqual([1, 2, 3]);
});

// A refusal for lack of room is final only because a task that was sent once arrives at most once.
test('the next stream repeats no frame that was given to the last one', async () => {
  const { link, writes, turns, full, connection } = await open();
  full.is = true;
  link.send(frameOf(100, 1));
  await turns(1);
  link.close();
  full.is = false;
  await link.open(connection);
  link.send(frameOf(100, 2));
  await turns(2);
  expect(isSame(framesIn(writes), [frameOf(100, 1), frameOf(100, 2)])).toBe(true);
});

test('a link waits longer for an answer while its time limits are stretched', async () => {
  const now = vi.spyOn(performance, 'now').mockReturnValue(0);
  onTestFinished(() => now.mockRestore());
  let stretch = 4;
  const stream = { addEventListener: () => {}, abort: () => {}, send: () => true };
  const link = new Link({ up: () => {}, failed: () => {} }, new SendTurns(), 1_000, () => stretch);
  await link.open({ newStream: async () => stream, abort: () => {} } as unknown as Connection);
  link.send(new Uint8Array(1));
  now.mockReturnValue(3_000);
  expect(link.look()).toBe(false);
  stretch = 1;
  expect(link.look()).toBe(true);
});

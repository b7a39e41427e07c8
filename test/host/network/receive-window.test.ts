import { expect, test } from 'vitest';
import { ReceiveWindow } from '../../../node/host/network/window-updates.ts';

const KiB = 1024;

/** A line on which half of the window is received between two calls. Returns the window after `count` such calls. */
function line() {
  const window = new ReceiveWindow(0);
  let nowMs = 0;
  let bytes = 256 * KiB;
  return (count: number, bytesPerMs: number, roundTripMs: number): number => {
    for (let i = 0; i < count; i++) {
      nowMs += bytes / 2 / bytesPerMs;
      bytes = window.resize(bytes / 2, roundTripMs, nowMs);
    }
    return Math.round(bytes / KiB);
  };
}

test('the window holds four round trips of a long connection, and at most doubles at a time', () => {
  const run = line();
  expect(run(1, 10 * KiB, 200)).toBe(512);
  expect(run(10, 10 * KiB, 200)).toBe(8_000);
});

test('a round trip that was measured behind a queue does not enlarge the window', () => {
  const run = line();
  run(1, KiB, 2);
  expect(run(5_000, KiB, 1_500)).toBe(256);
});

test('a longer route that was measured in a quiet time gets a larger window', () => {
  const run = line();
  run(1, KiB, 2);
  run(1, 0.1, 200);
  expect(run(10, KiB, 200)).toBe(800);
});

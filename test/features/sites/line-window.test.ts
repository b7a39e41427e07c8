import { expect, test } from 'vitest';
import { siteLimits } from '../../../node/features/sites/limits.ts';
import { SendWindow } from '../../../node/features/sites/link/windows.ts';

test('a window grows to a second of a fast connection, and shrinks to a second of a slow one', () => {
  const clock = { nowMs: 0 };
  const window = new SendWindow(clock);
  /** Fills the window three times, and returns what it took beyond its minimum the last time. */
  const grownBytesAt = (bytesPerMs: number): number => {
    let bytes = 0;
    for (let round = 0; round < 3; round++) {
      for (bytes = 0; window.isOpen; bytes += 1_000) window.onSent(1_000);
      window.onProbeSent();
      clock.nowMs += bytes / bytesPerMs;
      window.onReply();
    }
    return bytes - siteLimits.windowBytesMin;
  };
  expect(grownBytesAt(5_000) / 1e6).toBeCloseTo(5);
  expect(grownBytesAt(250) / 1e6).toBeCloseTo(0.25);
});

import { expect, test } from 'vitest';
import { passesWrites } from '../../../node/kernel/interface/effect.ts';
import { DiskWatchdog } from '../../../node/kernel/membership/disk-watchdog.ts';
import { nodeContext } from '../node-context.ts';

/** A watchdog whose node has begun to write batch 1. */
function writing(bytes = 10) {
  const context = nodeContext();
  const { out } = context;
  const watchdog = new DiskWatchdog(context);
  const write = (size = 10): void => out.persist([{ key: 'k', value: new Uint8Array(size) }]);
  /** Lets time pass, and returns the first exit in it. */
  const pass = (ms: number, { isLed = true, tickMs = 100 } = {}) => {
    for (let passedMs = 0; passedMs < ms; passedMs += tickMs) {
      context.nowMs += tickMs;
      watchdog.tick(isLed);
    }
    return out.take().find(({ type }) => type === 'exit');
  };
  write(bytes);
  watchdog.tick(true);
  return { out, watchdog, write, pass };
}

test('a node is not ready from the fifth second of a write until the write ends', () => {
  const { out, watchdog, pass } = writing();
  pass(4_900);
  expect(watchdog.whyNotReady()).toBeUndefined();
  pass(100);
  expect(watchdog.whyNotReady()).toBe('its disk has finished no write for 5 s');
  out.persisted(1);
  expect(pass(120_000)).toBeUndefined();
  expect(watchdog.whyNotReady()).toBeUndefined();
});

test('a node ends after a minute, without waiting for its write', () => {
  const { pass } = writing();
  expect(pass(59_900)).toBeUndefined();
  const exit = pass(200);
  expect(exit).toMatchObject({ code: 74, reason: expect.stringContaining('no write has ended for 60 s') });
  expect(exit && passesWrites(exit)).toBe(true);
});

test('the time in which a process was paused does not count', () => {
  const { watchdog, pass } = writing();
  expect(pass(3_600_000, { tickMs: 3_600_000 })).toBeUndefined();
  expect(watchdog.whyNotReady()).toBeUndefined();
});

test('the time in which no other node leads a majority does not count towards the end', () => {
  const { pass } = writing();
  expect(pass(600_000, { isLed: false })).toBeUndefined();
  expect(pass(59_000)).toBeUndefined();
  expect(pass(2_000)).toBeDefined();
});

test('a disk that works through a backlog does not hang', () => {
  const { out, write, pass } = writing();
  for (let batch = 2; batch <= 4; batch++) write();
  for (let batch = 1; batch <= 4; batch++) {
    expect(pass(50_000)).toBeUndefined();
    out.persisted(batch);
  }
});

test('a write gets one more second for each MB, and those that queue behind it add nothing', () => {
  const { write, pass } = writing(10e6);
  write(10e6);
  expect(pass(69_000)).toBeUndefined();
  expect(pass(2_000)).toBeDefined();
});

test('a node stays ready while a large write may still be at work', () => {
  const { watchdog, pass } = writing(10e6);
  pass(9_900);
  expect(watchdog.whyNotReady()).toBeUndefined();
  pass(100);
  expect(watchdog.whyNotReady()).toBeDefined();
});

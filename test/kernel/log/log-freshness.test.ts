import { describe, expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { LogFreshness } from '../../../node/kernel/log/timeouts.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';

/** A node's clocks, driven by hand. */
function scene() {
  const clocks = { nowMs: 1_000, wallMs: 5_000_000, settings: defaultSettings };
  const freshness = new LogFreshness(clocks as unknown as Context);
  freshness.observe();
  const pass = (ms: number, wallMs = ms): void => {
    clocks.nowMs += ms;
    clocks.wallMs += wallMs;
    freshness.observe();
  };
  return { freshness, pass };
}

describe("freshness of a node's log", () => {
  test('the log is fresh for five seconds after contact, and not before the first contact', () => {
    const { freshness, pass } = scene();
    expect(freshness.isRecent).toBe(false);
    freshness.applied(Number.POSITIVE_INFINITY);
    expect(freshness.isRecent).toBe(false);
    freshness.applied(100);
    expect(freshness.isRecent).toBe(true);
    pass(4_899);
    expect(freshness.isRecent).toBe(true);
    pass(1);
    expect(freshness.isRecent).toBe(false);
  });

  test('the log is not fresh after the machine was suspended, even if its clock hides that', () => {
    const { freshness, pass } = scene();
    freshness.applied(0);
    pass(10, 60_000);
    expect(freshness.isRecent).toBe(false);
    // A time from before the start.
    freshness.applied(10);
    expect(freshness.isRecent).toBe(false);
    pass(50);
    freshness.applied(20);
    expect(freshness.isRecent).toBe(true);
  });

  test('the log stays fresh when the wall clock is set back or runs slightly fast', () => {
    const { freshness, pass } = scene();
    freshness.applied(0);
    pass(10, -3_600_000);
    pass(1_000, 1_400);
    expect(freshness.isRecent).toBe(true);
  });
});

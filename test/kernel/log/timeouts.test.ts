import { describe, expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { LogFreshness, Timeouts } from '../../../node/kernel/log/timeouts.ts';
import { defaultSettings, type TimeoutProfile } from '../../../node/kernel/model/settings.ts';
import { apply } from '../../../node/kernel/state/apply.ts';
import { ClusterState } from '../../../node/kernel/state/cluster-state.ts';
import { logOf, single } from '../../consensus/single.ts';

function nodeWith(timeoutProfile: TimeoutProfile) {
  const settings = { ...defaultSettings, timeoutProfile };
  const timeouts = new Timeouts({ settings } as Context);
  const state = new ClusterState();
  const raft = single('a', logOf(['a'], []));
  timeouts.adopt(undefined, raft);
  const choose = (profile: TimeoutProfile): void => {
    const by = { session: '1', serial: 1, lowest: 1 };
    expect(apply(state, { kind: 'timeoutsSet', profile, atMs: 0, by }, 1).ok).toBe(true);
    timeouts.adopt(state.timeouts, raft);
  };
  return { settings, state, choose };
}

test("a node's own profile lengthens its probes, but not the time for which it acknowledges without a leader", () => {
  const { settings } = nodeWith('busy');
  expect(settings.probeTimeoutMs).toBeGreaterThan(defaultSettings.probeTimeoutMs);
  expect(settings.hostSilentMs).toBe(defaultSettings.hostSilentMs);
});

test('the fencing delay outlasts a host that was cut off under a slower profile', () => {
  const { settings, choose } = nodeWith('lan');
  choose('busy');
  const { hostSilentMs, fenceMs } = settings;
  expect(fenceMs).toBeGreaterThan(hostSilentMs * 1.5);
  choose('wan');
  choose('lan');
  expect(settings).toEqual({ ...defaultSettings, fenceMs });
});

test("a leader's own setting does not replace an operator's choice", () => {
  const { state, choose } = nodeWith('busy');
  choose('wan');
  expect(apply(state, { kind: 'timeoutsSet', profile: 'busy', atMs: 0 }, 2).ok).toBe(false);
  expect(state.timeouts?.profile).toBe('wan');
});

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

import { expect, test } from 'vitest';
import type { Context } from '../../../node/kernel/interface/context.ts';
import { Timeouts } from '../../../node/kernel/log/timeouts.ts';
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

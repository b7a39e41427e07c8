import { isTimeoutProfile, timeoutProfiles } from '../model/settings.ts';
import { type Applied, accepted, refuse } from './applied.ts';
import type { ClusterState } from './cluster-state.ts';
import type { CommandOf } from './command.ts';

/** Applies the choice of a timeout profile. Deterministic, like `apply`. */
export function applyTimeoutsSet(state: ClusterState, { profile, by }: CommandOf<'timeoutsSet'>): Applied {
  if (!isTimeoutProfile(profile)) return refuse(`"${String(profile)}" is no timeout profile`);
  // A leader proposes its own setting only as the first profile. An operator may have been faster.
  if (by === undefined && state.timeouts !== undefined) return refuse('the cluster has a timeout profile already');
  const before = state.timeouts?.slowest ?? 'lan';
  const slowest = timeoutProfiles[profile].host > timeoutProfiles[before].host ? profile : before;
  state.timeouts = { profile, slowest };
  const why = by === undefined ? "the leader's setting CONCLAVE_TIMEOUTS" : 'an operator asked for it';
  return accepted('timeoutsChanged', `the timeout profile is "${profile}": ${why}`, { profile });
}

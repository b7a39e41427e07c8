import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { Rollout } from '../model/rollout.ts';
import { versionOf } from './type-version.ts';

/**
 * Whether an agent is being rolled back and has not answered in the older version yet. Its state may still be of the
 * newer version, and after the end of the rollout the agent would get no other code. An agent that failed in the newer
 * version is not kept on it. A rollout to an older version does not count: that version cannot read a state that the
 * version before the rollout can.
 */
export function isOnItsWayBack(agent: AgentRecord, { since, to, phase, failed }: Rollout): boolean {
  const { id, upgrade, placement, active } = agent;
  if (phase !== 'back' || failed === id || upgrade?.rollout !== since || upgrade.stays !== undefined) return false;
  return versionOf(agent) < to && upgrade.returned !== true && active?.epoch !== placement?.epoch;
}

/**
 * The newer version that has to hand back an agent's state before an older one can run; needed until the older one has
 * answered.
 */
export function versionThatGives(agent: AgentRecord, rollout: Rollout, version: number): number | undefined {
  const now = versionOf(agent);
  if (version < now) return now;
  // If no node had both versions for long, the agent goes to a node that has only the older one.
  if (agent.upgrade?.left !== undefined) return undefined;
  return version === now && isOnItsWayBack(agent, { ...rollout, failed: undefined }) ? rollout.to : undefined;
}

/** The fields of a placement that change the agent's version; none when the version stays. */
export function versionPlaced(
  { upgrade }: AgentRecord,
  { version, stays }: { version?: number | undefined; stays?: string | undefined } = {},
): { version?: number; stays?: string; waitsAnew?: boolean } {
  if (version === undefined) return {};
  if (stays !== undefined) return { version, stays };
  return upgrade?.left === undefined ? { version } : { version, waitsAnew: true };
}

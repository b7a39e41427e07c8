import { stateIn } from '../../../node/agents/hosting/stored-state.ts';
import { compareSteps } from '../../../node/agents/replication/step-log.ts';
import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { applyBatch, sliceOf } from '../../../node/lib/rows/batch.ts';
import { Overlay } from '../../../node/lib/rows/overlay.ts';
import { allKeys, type Rows, unlessDamaged } from '../../../node/lib/rows/rows.ts';
import type { Disk } from '../../engine/disk.ts';
import type { StoredReplica } from '../../engine/replica-logs.ts';

/** An agent as of the newest step on one disk. */
export interface StoredAgent extends StoredReplica {
  /** A copy, which can be read at any time. */
  rows: Rows;
  /** The state of the agent's code. */
  state: Uint8Array;
}

/** Undefined if the disk has no step of the agent, or its rows are incomplete or damaged. */
export function agentOn({ replicas }: Pick<Disk, 'replicas'>, agent: string): StoredAgent | undefined {
  const replica = replicas.get(agent);
  const stored = replica?.isComplete ? replicas.rows(agent) : undefined;
  const slice = stored && unlessDamaged(() => sliceOf(stored, allKeys, Number.POSITIVE_INFINITY));
  if (replica === undefined || slice === undefined) return undefined;
  const rows = new Overlay();
  applyBatch(slice.puts, rows);
  return { ...replica, rows, state: stateIn(rows, defaultSettings).bytes() };
}

/** The newest step of an agent on any of these disks; undefined if none has it in a readable form. */
export function newestOn(disks: readonly Pick<Disk, 'replicas'>[], agent: string): StoredAgent | undefined {
  const newest = disks.map(({ replicas }) => replicas.get(agent)).sort((a, b) => compareSteps(b, a))[0];
  return disks
    .values()
    .filter(({ replicas }) => compareSteps(replicas.get(agent), newest) === 0)
    .map((disk) => agentOn(disk, agent))
    .find((found) => found !== undefined);
}

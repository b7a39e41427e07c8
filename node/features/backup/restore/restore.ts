import type { GroupRecord } from '../../../agents/model/agent-spec.ts';
import type { RestoredAgent, RestoredCode } from '../../../agents/model/restored-agent.ts';
import type { TypeDemand } from '../../../agents/registry/type-version.ts';
import type { AuditedChange, RequesterLine } from '../../../kernel/model/requester.ts';
import type { TimeoutProfile } from '../../../kernel/model/settings.ts';
import type { Applied } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import type { Fields } from '../../../lib/json.ts';
import type { BackupState, RestoreSource } from '../state.ts';

/** Indexes per ms of the clock. No cluster commits 100,000 entries a second, so its log never overtakes the clock. */
const indexesPerMs = 100;
/** The least distance from a backup's index, for a clock that is behind. */
export const restoreJumpMin = 1_000_000_000;

/**
 * The index above which a cluster continues after a restore from another cluster. The clock keeps it above that
 * cluster, which may still be alive, and above every cluster that was restored earlier, even from the same file.
 */
export function indexAfterBackup({ index, takenMs }: Pick<RestoreSource, 'index' | 'takenMs'>, wallMs: number): number {
  const ageMs = Math.max(0, Math.floor(wallMs - takenMs));
  return Math.max(index + restoreJumpMin + ageMs * indexesPerMs, Math.floor(wallMs) * indexesPerMs);
}

/**
 * The highest index to which a log skips. The limit grows with the clock, so no request can use up the 15 digits that
 * the API takes for an index.
 */
export const skippedIndexMax = (wallMs: number): number =>
  Math.min(9e14, 4e14 + Math.max(0, Math.floor(wallMs)) * indexesPerMs);

/** The restore of a whole cluster or, with `name`, that of the agent which was created at that log index. */
export interface RestoreTarget {
  id: string;
  name?: string | undefined;
  created?: number | undefined;
}

/** A piece of the replicated state of a backup. Each module declares the kinds and fields of its own. */
export type RestoredRecord = KernelRecord | (Fields & { kind: string });

export type KernelRecord =
  /** The present version of a type comes first, with the numbers of the type. */
  | { kind: 'code'; code: RestoredCode; numbers?: { lastVersion?: number | undefined; previous?: number | undefined } }
  | { kind: 'group'; group: GroupRecord }
  | { kind: 'request'; request: string; agents: string[]; contentHash?: number | undefined }
  | { kind: 'change'; change: AuditedChange & { requester: RequesterLine } }
  | { kind: 'rebalance'; suspended: boolean }
  | { kind: 'timeouts'; profile: TimeoutProfile };

/** The public keys that verified the tokens of a backup's cluster, and those that it had retired. */
export interface RestoredKeys {
  verifying: string[];
  retired: string[];
}

export interface AgentsRestoration {
  /** A repetition under the same id changes nothing. */
  id: string;
  /** Every epoch of the agents will be above this one. */
  above: number;
  code: RestoredCode;
  agents: RestoredAgent[];
  /**
   * An agent of the same name that was created at this log index is deleted by the same entry. A late copy of the
   * request thus never replaces the restored agent.
   */
  replaces?: number | undefined;
}

export type RestoreCommand =
  /** The next entry has an index above this one. */
  | { kind: 'indexRaise'; above: number }
  /** Forgets the oldest unused types until the wanted ones fit; none if too few may go. */
  | ({ kind: 'typesForget' } & TypeDemand)
  /** `pauses` is missing for a move between clusters. */
  | ({ kind: 'agentsRestore'; pauses?: true } & AgentsRestoration)
  /** A majority of these replicas has the checkpoint of the agent that was created at that index. */
  | { kind: 'agentArrive'; agent: string; created: number; holders: string[] }
  | { kind: 'restoreBegin'; source: RestoreSource }
  /** `batch` counts from 0. */
  | { kind: 'restoreRecords'; id: string; batch: number; records: RestoredRecord[] }
  /** `inUse`: the keys that verify tokens on the leader, which may come from its file. */
  | { kind: 'restoreAccess'; id: string; records: RestoredRecord[]; keys?: RestoredKeys | undefined; inUse: string[] }
  | { kind: 'restoreEnd'; id: string }
  | ({ kind: 'restoreResume' } & RestoreTarget)
  | ({ kind: 'restoreAbandon' } & RestoreTarget)
  /** Removes the rest of an abandoned restore, once its agents are deleted. */
  | { kind: 'restoreForget'; id: string };

export type RestoreAppliers = {
  [C in RestoreCommand as C['kind']]: (
    backup: BackupState,
    command: C & { atMs: number },
    index: number,
    state: ClusterState,
  ) => Applied;
};

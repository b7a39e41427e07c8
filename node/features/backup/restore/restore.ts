import type { GroupRecord } from '../../../agents/model/agent-spec.ts';
import type { StepName } from '../../../agents/model/branch.ts';
import type { RestoredAgent, RestoredCode } from '../../../agents/model/restored-agent.ts';
import type { ModuleRecord } from '../../../kernel/declared.ts';
import type { AuditedChange, RequesterLine } from '../../../kernel/model/requester.ts';
import { replicatedBytesMax, type TimeoutProfile } from '../../../kernel/model/settings.ts';

export type { RestoredAgent, RestoredCode };

export const restoreLimits = {
  /** Number of agents, and of other records, in one command. */
  recordsMax: 256,
  /** Size of one part of a checkpoint. */
  partBytesMax: 1024 * 1024,
  /** Size of a checkpoint: the state, and results that fit into one frame. */
  checkpointBytesMax: replicatedBytesMax + 4 * 1024 * 1024,
  /** Number and size of the checkpoints that the leader receives at a time. */
  uploadsMax: 256,
  uploadsBytesMax: 256 * 1024 * 1024,
  /** Number of an agent's earlier incarnations whose messages are still recognised. */
  formerlyMax: 8,
} as const;

/** Indexes per ms of the clock. No cluster commits 100,000 entries a second, so its log never overtakes the clock. */
const indexesPerMs = 100;
/** The least distance from a backup's index, for a clock that is behind. */
export const restoreJumpMin = 1_000_000_000;

/**
 * The index above which a cluster continues after a restore from another cluster. The clock keeps it above that cluster,
 * which may still be alive, and above every cluster that was restored earlier, even from the same file (ADR 66).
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

/** Where an agent comes from that did not begin with `init`. */
export interface Origin {
  /** The id of the restore or move. */
  readonly id: string;
  /**
   * Log indexes at which its earlier incarnations were created, oldest first. Messages in its outbox may bear them, so
   * receivers keep their results.
   */
  readonly formerly: readonly number[];
}

/** An agent that is not placed yet, because its checkpoint or the rest of its cluster is on the way. */
export interface Arrival {
  readonly step?: StepName | undefined;
  /** The numbers of its code's version there and here, if they differ. */
  readonly renumbered?: { from: number; to: number } | undefined;
}

/** The backup from which a whole cluster is restored. */
export interface RestoreSource {
  id: string;
  cluster: string;
  index: number;
  /** When the backup was taken, ms since 1970. */
  takenMs: number;
}

/** The names that a restore has added to those of the cluster itself; `keys` verify tokens. Modules add theirs by name. */
export type Brought = Record<'types' | 'keys' | (string & {}), string[]>;

/** The restore of a whole cluster or, with `name`, that of the agent which was created at that log index. */
export interface RestoreTarget {
  id: string;
  name?: string | undefined;
  created?: number | undefined;
}

/** The last restore of a whole cluster. No restored agent is placed before `isDone`, and none runs while `isPaused`. */
export interface ClusterRestore extends RestoreSource {
  /** The number of batches of records that were applied. */
  batches: number;
  isDone: boolean;
  isPaused?: true;
  /** The leader deletes the agents, and then forgets the restore. The cluster stays paused until then. */
  isAbandoned?: true;
  /** Present while the restore can be abandoned. */
  brought?: Brought;
}

/** A piece of the replicated state of a backup. */
export type RestoredRecord =
  /** The present version of a type comes first, with the numbers of the type. */
  | { kind: 'code'; code: RestoredCode; numbers?: { lastVersion?: number | undefined; previous?: number | undefined } }
  | { kind: 'group'; group: GroupRecord }
  | ModuleRecord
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

/** The room that the next command needs in the table of types. */
export interface TypeRoom {
  wanted: string[];
  /** At a site, a type of home may evict only other types of home. */
  isOfHome?: true;
}

export type RestoreCommand =
  /** The next entry has an index above this one. */
  | { kind: 'indexRaise'; above: number }
  /** Forgets the oldest unused types until the wanted ones fit; none if too few may go. */
  | ({ kind: 'typesForget' } & TypeRoom)
  /** `pauses` is missing for a move between clusters. */
  | ({ kind: 'agentsRestore'; pauses?: true } & AgentsRestoration)
  /** A majority of these holders has the checkpoint of the agent that was created at that index. */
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

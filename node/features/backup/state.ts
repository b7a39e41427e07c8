import type { ClusterPause } from '../../agents/model/restored-agent.ts';
import type { Slice } from '../../kernel/registry.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';

/** When and where the leader takes backups. It has no secrets: each node has those in a file. */
export interface BackupSchedule {
  /** A cron expression in an IANA time zone, or an interval that counts from when the schedule was set. */
  when: { cron: string; timeZone: string } | { everyMs: number };
  /** An absolute path, or an `s3://` URL. */
  to: string;
  /** Number of complete backups that are retained. */
  keep: number;
  encrypt: boolean;
  partial: boolean;
}

/** A scheduled backup that was stored. `takenMs` is that of its header. */
export interface StoredBackup {
  name: string;
  bytes: number;
  takenMs: number;
  /** Number of agents that it lacks. */
  missing: number;
}

/** The schedule and its last outcomes. Times are ms since 1970. */
export interface ScheduledBackups {
  readonly schedule: BackupSchedule;
  readonly setMs: number;
  /** The last due time that has an outcome; `setMs` before the first. */
  readonly doneThroughMs: number;
  /** When the last complete backup was taken; before the first, when scheduled backups were turned on. */
  readonly wholeMs: number;
  readonly last?: StoredBackup | undefined;
  /** Present if the last scheduled backup failed. */
  readonly failure?: { atMs: number; reason: string } | undefined;
}

/** The backup from which a whole cluster is restored. */
export interface RestoreSource {
  id: string;
  cluster: string;
  index: number;
  /** When the backup was taken, ms since 1970. */
  takenMs: number;
}

/** The names that a restore has added to the cluster's own: of types, of keys that verify tokens, and by module. */
export type Brought = Record<'types' | 'keys' | (string & {}), string[]>;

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

type Stored = Partial<Pick<BackupState, 'scheduled' | 'restore'>>;

/** The module's slice. Its fields are replaced and never changed, so a host recognises a change by identity. */
export class BackupState implements Slice, ClusterPause {
  scheduled: ScheduledBackups | undefined;
  restore: ClusterRestore | undefined;

  encode(): Stored | undefined {
    const { scheduled, restore } = this;
    return (scheduled ?? restore) && { scheduled, restore };
  }

  load({ scheduled, restore }: Stored = {}): void {
    this.scheduled = scheduled;
    this.restore = restore;
  }

  /** Whether `id` names the restore of a whole cluster that has begun, and is neither done nor abandoned. */
  isRestoring(id: string | undefined): boolean {
    const { restore } = this;
    return restore?.isDone === false && restore.id === id && !restore.isAbandoned;
  }

  get origin(): string | undefined {
    return this.restore?.id;
  }

  whyPaused(): string | undefined {
    const { restore } = this;
    if (restore?.isPaused !== true) return undefined;
    if (restore.isAbandoned) return `the restore of ${restore.id} is abandoned, and its agents are being deleted`;
    if (!restore.isDone)
      return `the restore of ${restore.id} is not finished: run "conclave restore" with its file again, or with "--abandon"`;
    return `the cluster is paused after the restore of ${restore.id}: "conclave restore --resume" lets it run`;
  }

  whyIncomplete(): string | undefined {
    const { restore } = this;
    if (restore?.isAbandoned) return this.whyPaused();
    return restore?.isDone === false
      ? `the restore of ${restore.id} is not finished (if it was interrupted, run "conclave restore" with its file again)`
      : undefined;
  }
}

export const backupSlice = { name: 'backup', state: () => new BackupState() };

export const backupOf = (state: ClusterState): BackupState => state.of(backupSlice);

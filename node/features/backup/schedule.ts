export const scheduleLimits = { textLengthMax: 1_024, everyMsMin: 5_000, keepMax: 1_000 } as const;

/** When and where the leader takes backups. It has no secrets: each node has those in a file. */
export interface BackupSchedule {
  /** A cron expression in an IANA time zone, or an interval that counts from when the schedule was set. */
  when: { cron: string; timeZone: string } | { everyMs: number };
  /** An absolute path, or an `s3://` URL. */
  to: string;
  /** Number of whole backups that are kept. */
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

/** The schedule and its last outcomes, in the replicated state. Times are ms since 1970. */
export interface ScheduledBackups {
  readonly schedule: BackupSchedule;
  readonly setMs: number;
  /** The last time of the schedule that has an outcome; `setMs` before the first. */
  readonly doneThroughMs: number;
  /** When the last whole backup was taken; before the first, when scheduled backups were turned on. */
  readonly wholeMs: number;
  readonly last?: StoredBackup | undefined;
  /** Present if the last scheduled backup failed. */
  readonly failure?: { atMs: number; reason: string } | undefined;
}

/** The outcome of the backup that was due at `dueMs`, by the schedule that was set at `setMs`. */
export interface ScheduledOutcome {
  setMs: number;
  dueMs: number;
  outcome: StoredBackup | { reason: string };
}

export type ScheduleCommand =
  /** Without a schedule, scheduled backups end. */
  { kind: 'backupSchedule'; schedule?: BackupSchedule | undefined } | ({ kind: 'backupRecord' } & ScheduledOutcome);

export type ScheduleOperation =
  | { type: 'backupSchedule'; consistency?: 'leader' }
  | { type: 'setBackupSchedule'; schedule?: BackupSchedule | undefined }
  | ({ type: 'recordBackup' } & ScheduledOutcome);

interface ScheduleView {
  cluster: string;
  backups?: ScheduledBackups | undefined;
}

export interface ScheduleResults {
  backupSchedule: ScheduleView;
  setBackupSchedule: ScheduleView;
  recordBackup: ScheduleView;
}

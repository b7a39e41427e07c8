import type { CutOptions } from '../cut/cut.ts';
import type { BackupSchedule, ScheduledBackups } from '../state.ts';
import type { BackupJson } from './stores/location.ts';

/** What the HTTP API needs of a node for backups. The runtime has it, in a bundle that is loaded at its first use. */
export interface BackupService {
  /** The bytes of a plain backup. If the cluster refuses, the first step throws an error with that refusal as `body`. */
  take(options: CutOptions): AsyncGenerator<Uint8Array>;
  /** Rejects if the times of a schedule make no sense, or this node could not store a backup by it. */
  check(schedule: BackupSchedule): Promise<void>;
  /** The backups in a store, as this node sees it. */
  list(store: string): Promise<BackupJson[]>;
  /** When the next backup is due, ms since 1970; undefined if never. */
  dueMs(backups: ScheduledBackups): number | undefined;
}

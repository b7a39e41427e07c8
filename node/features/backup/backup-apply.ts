import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { CommandOf } from '../../kernel/state/command.ts';

/** Applies the commands about scheduled backups. Deterministic, like `apply`. */
export const backupAppliers = {
  backupSchedule(state: ClusterState, { schedule, atMs }: CommandOf<'backupSchedule'>): Applied {
    if (schedule === undefined) {
      state.backups = undefined;
      return accepted('backupScheduleChanged', 'scheduled backups are off', { to: null });
    }
    const { to, when } = schedule;
    const { wholeMs = atMs, last } = state.backups ?? {};
    state.backups = { schedule, setMs: atMs, doneThroughMs: atMs, wholeMs, last, failure: undefined };
    const times = 'cron' in when ? `at "${when.cron}" (${when.timeZone})` : `every ${when.everyMs / 1_000} s`;
    return accepted('backupScheduleChanged', `backups are taken ${times}, to ${to}`, { to });
  },

  /** Each time of the schedule gets one outcome, also if two leaders have worked on it. */
  backupRecord(state: ClusterState, { setMs, dueMs, outcome, atMs }: CommandOf<'backupRecord'>): Applied {
    if (state.backups?.setMs !== setMs) return refuse('the schedule of backups has changed');
    const { schedule, doneThroughMs, wholeMs, last } = state.backups;
    if (dueMs <= doneThroughMs) return refuse('that backup has its outcome already');
    const done = { schedule, setMs, doneThroughMs: dueMs };
    const { to } = schedule;
    if ('reason' in outcome) {
      const { reason } = outcome;
      state.backups = { ...done, wholeMs, last, failure: { atMs, reason } };
      return accepted('backupFailed', `the scheduled backup to ${to} failed: ${reason}`, { to, reason });
    }
    const { name, bytes, takenMs, missing } = outcome;
    state.backups = { ...done, wholeMs: missing === 0 ? takenMs : wholeMs, last: outcome, failure: undefined };
    const text = `the backup ${name} of ${bytes} bytes is in ${to}`;
    if (missing === 0) return accepted('backupDone', text, { to, name, bytes });
    return accepted('backupPartial', `${text}, without ${missing} of the agents`, { to, name, bytes, missing });
  },
};

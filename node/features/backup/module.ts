import { PerTerm } from '../../kernel/controller.ts';
import type { Hooks, Kernel, Module } from '../../kernel/module.ts';
import { conclude } from '../../kernel/rpc/conclusion.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import { changesMembers } from '../../kernel/state/apply.ts';
import { archiveName } from '../observability/audit-archive.ts';
import { backupErrors, backupEvents } from './codes.ts';
import { Coordinator } from './cut/coordinator.ts';
import { Pins } from './cut/pins.ts';
import { type Input, operations } from './operations.ts';
import { mergeAudit } from './restore/audit-merge.ts';
import { clusterRestoreAppliers, pauseAppliers } from './restore/cluster-restore-apply.ts';
import type { RestoreCommand } from './restore/restore.ts';
import { restoreAppliers } from './restore/restore-apply.ts';
import { clearAbandonedRestore, refuseCreationOnUse, restoreHandlers } from './restore/restores.ts';
import { Uploads } from './restore/uploads.ts';
import { type BackupState, backupSlice } from './state.ts';

const declared = { ...backupSlice, title: 'Backups', errors: backupErrors, events: backupEvents, operations };

type Command =
  | RestoreCommand
  | ({ kind: 'backupSchedule' } & Input<'setBackupSchedule'>)
  | ({ kind: 'backupRecord' } & Input<'recordBackup'>);

declare module '../../kernel/interface/views.ts' {
  interface CountsView {
    /** With a schedule: time since the last complete scheduled backup, or since the schedule was set if there is none. */
    backup?: { ageMs: number; hasFailed: boolean } | undefined;
  }
}

type Timed<T> = T & { atMs: number };

function applySchedule(backup: BackupState, { schedule, atMs }: Timed<Input<'setBackupSchedule'>>): Applied {
  if (schedule === undefined) {
    backup.scheduled = undefined;
    return accepted('backupScheduleChanged', 'scheduled backups are off', { to: null });
  }
  const { to, when } = schedule;
  const { wholeMs = atMs, last } = backup.scheduled ?? {};
  backup.scheduled = { schedule, setMs: atMs, doneThroughMs: atMs, wholeMs, last, failure: undefined };
  const times = 'cron' in when ? `at "${when.cron}" (${when.timeZone})` : `every ${when.everyMs / 1_000} s`;
  return accepted('backupScheduleChanged', `backups are taken ${times}, to ${to}`, { to });
}

/** Each due time gets one outcome, also if two leaders have worked on it. */
function applyOutcome(backup: BackupState, { setMs, dueMs, outcome, atMs }: Timed<Input<'recordBackup'>>): Applied {
  if (backup.scheduled?.setMs !== setMs) return refuse('the schedule of backups has changed');
  const { schedule, doneThroughMs, wholeMs, last } = backup.scheduled;
  if (dueMs <= doneThroughMs) return refuse('that backup has its outcome already');
  const done = { schedule, setMs, doneThroughMs: dueMs };
  const { to } = schedule;
  if ('reason' in outcome) {
    const { reason } = outcome;
    backup.scheduled = { ...done, wholeMs, last, failure: { atMs, reason } };
    return accepted('backupFailed', `the scheduled backup to ${to} failed: ${reason}`, { to, reason });
  }
  const { name, bytes, takenMs, missing } = outcome;
  backup.scheduled = { ...done, wholeMs: missing === 0 ? takenMs : wholeMs, last: outcome, failure: undefined };
  const text = `the backup ${name} of ${bytes} bytes is in ${to}`;
  if (missing === 0) return accepted('backupDone', text, { to, name, bytes });
  return accepted('backupPartial', `${text}, without ${missing} of the agents`, { to, name, bytes, missing });
}

type Handlers = Hooks<typeof operations, Command>['handle'];

function scheduleHandlers({ state, context, log }: Kernel<BackupState>) {
  const view = () => ({ cluster: context.out.cluster, backups: state.scheduled });
  return {
    backupSchedule: view,
    setBackupSchedule({ schedule }, { by, done, propose }) {
      if (schedule !== undefined || state.scheduled !== undefined) propose({ kind: 'backupSchedule', schedule }, view);
      else conclude(log, undefined, by, (result) => done(result.ok ? { ok: true, result: view() } : result));
    },
    recordBackup: ({ setMs, dueMs, outcome }, { propose }) =>
      propose({ kind: 'backupRecord', setMs, dueMs, outcome }, view),
  } satisfies Partial<Handlers>;
}

/**
 * Backups of a running cluster, their schedule, and restores of whole clusters and of single agents
 * (docs/design/recovery.md).
 */
export const backup: Module<typeof declared, Command> = {
  ...declared,
  apply: {
    backupSchedule: applySchedule,
    backupRecord: applyOutcome,
    ...restoreAppliers,
    ...clusterRestoreAppliers,
    ...pauseAppliers,
  },
  pause: (state) => state,

  start(kernel) {
    const { state, context, log } = kernel;
    const coordinator = new Coordinator(kernel);
    const pins = new Pins(kernel);
    const uploads = new Uploads(kernel);
    return {
      handle: {
        backupBegin: (input, { id, done }) => coordinator.begin(id, input, done),
        backupEnd: (input, { done }) => done(coordinator.end(input.backup)),
        backupStep: (input, { done }) => pins.step(input, done),
        backupPiece: (input, { done }) => done(pins.piece(input)),
        restoreState(part, { done }) {
          if (part.agent === archiveName && state.isRestoring(part.id)) mergeAudit(kernel, part.piece, done);
          else uploads.receive(part, done);
        },
        ...scheduleHandlers(kernel),
        ...restoreHandlers(kernel),
      },
      targets: { backupStep: ({ node }) => node, backupPiece: (input) => coordinator.routePiece(input) },
      views: {
        counts() {
          if (state.scheduled === undefined) return {};
          const { wholeMs, failure } = state.scheduled;
          return { backup: { ageMs: Math.max(0, context.wallMs - wholeMs), hasFailed: failure !== undefined } };
        },
      },
      replicationOf: (agent) => uploads.replicationOf(agent),
      createOnUse: (agent) => refuseCreationOnUse(log, agent),
      lead: new PerTerm(() => ({ reconcile: () => clearAbandonedRestore(log) })),
      onApplied({ kind, details }) {
        if (changesMembers(kind)) pins.onMembersChanged();
        if (kind === 'memberDead') coordinator.onDead(String(details['node']));
      },
      onSnapshotInstalled: () => pins.onMembersChanged(),
      tick() {
        pins.tick();
        coordinator.tick();
        uploads.tick();
      },
    };
  },
};

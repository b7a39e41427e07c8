import type { Serial } from '../../../consensus/sessions.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Done, OperationOf, Outcome } from '../../kernel/interface/operation.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';
import { conclude } from '../../kernel/rpc/conclusion.ts';
import type { Result } from '../../kernel/state/applied.ts';

interface Parts {
  context: Context;
  decisions: Decisions;
}

export const scheduleOf = ({ context, decisions }: Parts): Outcome<'backupSchedule'> => ({
  ok: true,
  result: { cluster: context.out.cluster, backups: decisions.state.backups },
});

export function setBackupSchedule(
  at: Parts,
  { schedule }: OperationOf<'setBackupSchedule'>,
  by: Serial,
  done: Done<'setBackupSchedule'>,
): void {
  const { decisions } = at;
  const answer = (result: Result): void => done(result.ok ? scheduleOf(at) : result);
  if (schedule === undefined && decisions.state.backups === undefined)
    return conclude(decisions, undefined, by, answer);
  decisions.propose({ kind: 'backupSchedule', schedule, by }, answer);
}

export function recordBackup(
  at: Parts,
  { setMs, dueMs, outcome }: OperationOf<'recordBackup'>,
  by: Serial,
  done: Done<'recordBackup'>,
): void {
  at.decisions.propose({ kind: 'backupRecord', setMs, dueMs, outcome, by }, (result) =>
    done(result.ok ? scheduleOf(at) : result),
  );
}

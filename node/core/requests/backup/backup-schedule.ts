import type { Serial } from '../../../../consensus/sessions.ts';
import type { Context } from '../../interface/context.ts';
import type { Done, OperationOf, Outcome } from '../../interface/operation.ts';
import type { Decisions } from '../../log/decisions.ts';
import { errors } from '../../model/errors.ts';
import type { Result } from '../../state-machine/applied.ts';
import { conclude, refuseInLog } from '../conclusion.ts';
import type { Operator } from '../operator.ts';

interface Parts {
  context: Context;
  decisions: Decisions;
  operator: Operator;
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
  const { decisions, operator } = at;
  const answer = (result: Result): void => done(result.ok ? scheduleOf(at) : result);
  // Ending a schedule that never was must not shut older nodes out.
  if (schedule === undefined && decisions.state.backups === undefined)
    return conclude(decisions, undefined, by, answer);
  const reason = operator.raiseLogVersion('backups');
  if (reason !== undefined) return refuseInLog(decisions, errors.commandInvalid({ reason }), by, done);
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

import type { Serial } from '../../../consensus/sessions.ts';
import type { OperationType, Outcome } from '../interface/operation.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import { type ConclaveError, errors, refusal, toErrorBody } from '../model/errors.ts';
import type { Result } from '../state/applied.ts';

type Log = Pick<ReplicatedLog, 'propose'>;

/**
 * Logs the result of a command that leads to no other decision, so that a delayed copy of the command changes nothing.
 * If a copy was decided before, `done` gets that result.
 */
export function conclude(
  log: Log,
  error: ConclaveError | undefined,
  by: Serial | undefined,
  done: (result: Result) => void,
): void {
  log.propose({ kind: 'outcome', error: error && toErrorBody(error), ...(by && { by }) }, done);
}

/** Logs a refusal. If an earlier copy of the command has succeeded, the client is told that the outcome is unknown. */
export function refuseInLog(
  log: Log,
  error: ConclaveError,
  by: Serial | undefined,
  done: (refused: ReturnType<typeof refusal>) => void,
): void {
  conclude(log, error, by, (result) => done(result.ok ? refusal(errors.outcomeUnknown({ what: 'command' })) : result));
}

/**
 * The answer to a command that took effect, from a read of the record that it wrote. Another command may have removed the
 * record before this one was repeated, and the error of the read would say that nothing was changed.
 */
export const afterEffect = <T extends OperationType>(read: Outcome<T>): Outcome<T> =>
  read.ok ? read : refusal(errors.outcomeUnknown({ what: 'command' }));

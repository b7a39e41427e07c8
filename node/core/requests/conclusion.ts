import type { Serial } from '../../../consensus/sessions.ts';
import type { Decisions } from '../log/decisions.ts';
import { type ConclaveError, errors, refusal, toErrorBody } from '../model/errors.ts';
import type { Result } from '../state-machine/applied.ts';

type Log = Pick<Decisions, 'propose'>;

/**
 * Logs the result of a command that leads to no other decision, so that a delayed copy of the command changes nothing
 * (ADR 14). Programs of every log version know the entry. If a copy was decided before, `done` gets that result.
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

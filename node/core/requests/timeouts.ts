import type { Serial } from '../../../consensus/sessions.ts';
import type { Done, OperationOf } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import { errors } from '../model/errors.ts';
import type { Result } from '../state-machine/applied.ts';
import { conclude, refuseInLog } from './conclusion.ts';
import type { Operator } from './operator.ts';

export function setTimeouts(
  { decisions, operator }: { decisions: Decisions; operator: Operator },
  { profile }: OperationOf<'setTimeouts'>,
  by: Serial,
  done: Done<'setTimeouts'>,
): void {
  const view = () => decisions.timeouts.view(decisions.raft);
  const answer = (result: Result): void => done(result.ok ? { ok: true, result: view() } : result);
  // A request for the default changes nothing, so it must not shut older programs out by raising the log's version.
  const isDefault = profile === 'lan' && view().profile === 'lan' && !view().isInLog;
  if (isDefault && !decisions.isProposed('timeouts', '')) return conclude(decisions, undefined, by, answer);
  const reason = operator.raiseLogVersion('timeouts');
  if (reason !== undefined) return refuseInLog(decisions, errors.commandInvalid({ reason }), by, done);
  decisions.propose({ kind: 'timeoutsSet', profile, by }, answer);
}

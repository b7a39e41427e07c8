import type { Serial } from '../../../consensus/sessions.ts';
import type { Done, OperationOf } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import { errors, refusal } from '../model/errors.ts';
import type { Operator } from './operator.ts';

export function setTimeouts(
  { decisions, operator }: { decisions: Decisions; operator: Operator },
  { profile }: OperationOf<'setTimeouts'>,
  by: Serial,
  done: Done<'setTimeouts'>,
): void {
  const view = () => decisions.timeouts.view(decisions.raft);
  // A request for the default changes nothing, so it must not shut older programs out by raising the log's version.
  const isDefault = profile === 'lan' && view().profile === 'lan' && !view().isInLog;
  if (isDefault && !decisions.isProposed('timeouts', '')) return done({ ok: true, result: view() });
  const reason = operator.raiseLogVersion('timeouts');
  if (reason !== undefined) return done(refusal(errors.commandInvalid({ reason })));
  decisions.propose({ kind: 'timeoutsSet', profile, by }, (result) =>
    done(result.ok ? { ok: true, result: view() } : result),
  );
}

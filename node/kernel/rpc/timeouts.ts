import type { Serial } from '../../../consensus/sessions.ts';
import type { Done, OperationOf } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import type { Result } from '../state/applied.ts';
import { conclude } from './conclusion.ts';

export function setTimeouts(
  { decisions }: { decisions: Decisions },
  { profile }: OperationOf<'setTimeouts'>,
  by: Serial,
  done: Done<'setTimeouts'>,
): void {
  const view = () => decisions.timeouts.view(decisions.raft);
  const answer = (result: Result): void => done(result.ok ? { ok: true, result: view() } : result);
  const isDefault = profile === 'lan' && view().profile === 'lan' && !view().isInLog;
  if (isDefault && !decisions.isProposed('timeouts', '')) return conclude(decisions, undefined, by, answer);
  decisions.propose({ kind: 'timeoutsSet', profile, by }, answer);
}

import type { Serial } from '../../../consensus/sessions.ts';
import type { Done, OperationOf } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import { errors } from '../model/errors.ts';
import { logVersionFor } from '../model/settings.ts';
import { tokensIn } from '../state-machine/appliers/token-apply.ts';
import { refuseInLog } from './conclusion.ts';
import type { Operator } from './operator.ts';

export function listToken(
  { decisions, operator }: { decisions: Decisions; operator: Operator },
  { token }: OperationOf<'listToken'>,
  by: Serial,
  done: Done<'listToken'>,
): void {
  // An older node would leave the list out of its snapshots, and a revoked token would be valid again.
  const reason = operator.raiseLogVersion('tokens');
  if (reason !== undefined) return refuseInLog(decisions, errors.commandInvalid({ reason }), by, done);
  decisions.propose({ kind: 'tokenList', token, by }, (result) =>
    done(result.ok ? { ok: true, result: tokensIn(decisions.state, token.id) } : result),
  );
}

export function revokeToken(
  decisions: Decisions,
  { token, revokedBy }: OperationOf<'revokeToken'>,
  by: Serial,
  done: Done<'revokeToken'>,
): void {
  // Such a cluster lists no tokens, and its older nodes would not understand the command.
  if (decisions.state.logVersion < logVersionFor.tokens)
    return refuseInLog(decisions, errors.tokenUnknown({ token }), by, done);
  decisions.propose({ kind: 'tokenRevoke', token, revokedBy, by }, (result) =>
    done(result.ok ? { ok: true, result: tokensIn(decisions.state, token) } : result),
  );
}

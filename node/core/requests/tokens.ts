import type { Serial } from '../../../consensus/sessions.ts';
import type { Done, OperationOf } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import { tokensIn } from '../state-machine/appliers/token-apply.ts';

export function listToken(
  { decisions }: { decisions: Decisions },
  { token }: OperationOf<'listToken'>,
  by: Serial,
  done: Done<'listToken'>,
): void {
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
  decisions.propose({ kind: 'tokenRevoke', token, revokedBy, by }, (result) =>
    done(result.ok ? { ok: true, result: tokensIn(decisions.state, token) } : result),
  );
}

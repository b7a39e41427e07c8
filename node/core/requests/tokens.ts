import type { Serial } from '../../../consensus/sessions.ts';
import type { Done, OperationOf } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import { errors, refusal } from '../model/errors.ts';
import type { ListedToken } from '../model/listed-token.ts';
import type { ClusterState } from '../state-machine/cluster-state.ts';
import type { Operator } from './operator.ts';

/** The listed tokens, oldest first; with `wanted`, those with this id or name. */
export const tokensIn = ({ tokens }: ClusterState, wanted?: string): ListedToken[] =>
  [...tokens.values()].filter(({ id, name }) => wanted === undefined || id === wanted || name === wanted);

export function listToken(
  { decisions, operator }: { decisions: Decisions; operator: Operator },
  { token }: OperationOf<'listToken'>,
  by: Serial,
  done: Done<'listToken'>,
): void {
  // An older node would leave the list out of its snapshots, and a revoked token would be valid again.
  const reason = operator.raiseLogVersion();
  if (reason !== undefined) return done(refusal(errors.commandInvalid({ reason })));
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

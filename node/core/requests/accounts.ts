import type { Serial } from '../../../consensus/sessions.ts';
import type { Done } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import type { AccountCommand, AccountOperation } from '../model/access/account.ts';
import { errors } from '../model/errors.ts';
import { logVersionFor } from '../model/settings.ts';
import { accountsIn } from '../state-machine/appliers/account-apply.ts';
import { refuseInLog } from './conclusion.ts';
import type { Operator } from './operator.ts';

type Change = Exclude<AccountOperation, { type: 'accounts' }>;

function commandOf(change: Change): AccountCommand {
  if (change.type === 'addAccount') return { kind: 'accountAdd', account: change.account };
  if (change.type === 'removeAccount') return { kind: 'accountRemove', name: change.name };
  return { kind: 'accountPassword', name: change.name, verifier: change.verifier };
}

/** Proposes a change of the accounts, and answers with all of them. */
export function changeAccounts(
  { decisions, operator }: { decisions: Decisions; operator: Operator },
  change: Change,
  by: Serial,
  done: Done<Change['type']>,
): void {
  if (change.type === 'addAccount') {
    const reason = operator.raiseLogVersion('access');
    if (reason !== undefined) return refuseInLog(decisions, errors.commandInvalid({ reason }), by, done);
  } else if (decisions.state.logVersion < logVersionFor.access) {
    // Such a cluster has no accounts, and its older nodes would not understand the command.
    return refuseInLog(decisions, errors.accountUnknown({ name: change.name }), by, done);
  }
  decisions.propose({ ...commandOf(change), by }, (result) =>
    done(result.ok ? { ok: true, result: accountsIn(decisions.state) } : result),
  );
}

import type { Serial } from '../../../consensus/sessions.ts';
import type { Done } from '../interface/operation.ts';
import type { Decisions } from '../log/decisions.ts';
import type { AccountCommand, AccountOperation } from '../model/access/account.ts';
import { accountsIn } from '../state-machine/appliers/account-apply.ts';

type Change = Exclude<AccountOperation, { type: 'accounts' }>;

function commandOf(change: Change): AccountCommand {
  if (change.type === 'addAccount') return { kind: 'accountAdd', account: change.account };
  if (change.type === 'removeAccount') return { kind: 'accountRemove', name: change.name };
  return { kind: 'accountPassword', name: change.name, verifier: change.verifier };
}

/** Proposes a change of the accounts, and answers with all of them. */
export function changeAccounts(
  { decisions }: { decisions: Decisions },
  change: Change,
  by: Serial,
  done: Done<Change['type']>,
): void {
  decisions.propose({ ...commandOf(change), by }, (result) =>
    done(result.ok ? { ok: true, result: accountsIn(decisions.state) } : result),
  );
}

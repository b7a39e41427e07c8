import { type Account, type AccountCommand, accountsMax } from '../../model/access/account.ts';
import { errors } from '../../model/errors.ts';
import { type Applied, accepted, refuse } from '../applied.ts';
import type { ClusterState } from '../cluster-state.ts';

type Of<K extends AccountCommand['kind']> = Extract<AccountCommand, { kind: K }> & { atMs: number };

/** The accounts, oldest first; with `wanted`, the one of that name. */
export const accountsIn = ({ accounts }: ClusterState, wanted?: string): Account[] =>
  [...accounts.values()].filter(({ name }) => wanted === undefined || name === wanted);

/** Stores an account, unless a login could not tell it from another one. Returns the refusal. */
function store(state: ClusterState, account: Account): Applied | undefined {
  const twin = accountsIn(state).find(
    ({ name, login, verifier }) =>
      name !== account.name && login === account.login && verifier.publicKey === account.verifier.publicKey,
  );
  if (twin !== undefined) return refuse(`the account "${twin.name}" has the same login and the same password`);
  state.accounts.set(account.name, account);
  return undefined;
}

/** Applies the commands about accounts. Deterministic, like `apply`. */
export const accountAppliers = {
  accountAdd(state: ClusterState, { account, atMs }: Of<'accountAdd'>): Applied {
    const { name, login, role, verifier } = account;
    if (state.accounts.has(name)) return { ok: false, error: errors.accountExists({ name }) };
    if (state.accounts.size >= accountsMax) return refuse(`the cluster has ${accountsMax} accounts`);
    return (
      store(state, { name, login, role, verifier, changedMs: atMs }) ??
      accepted('accountAdded', `the account "${name}" was added with the role ${role}`, { name, login, role })
    );
  },

  accountPassword(state: ClusterState, { name, verifier, atMs }: Of<'accountPassword'>): Applied {
    const account = state.accounts.get(name);
    if (account === undefined) return { ok: false, error: errors.accountUnknown({ name }) };
    return (
      store(state, { ...account, verifier, changedMs: atMs }) ??
      accepted('accountPasswordSet', `the account "${name}" has a new password`, { name })
    );
  },

  accountRemove(state: ClusterState, { name }: Of<'accountRemove'>): Applied {
    if (!state.accounts.delete(name)) return { ok: false, error: errors.accountUnknown({ name }) };
    return accepted('accountRemoved', `the account "${name}" was removed`, { name });
  },
};

import { type Static, Type } from 'typebox';
import { defineError, defineErrors, errors } from '../../kernel/model/errors.ts';
import { clusterEvent } from '../../kernel/model/event-codes.ts';
import { roles } from '../../kernel/model/requester.ts';
import type { Module } from '../../kernel/module.ts';
import { defineOperation, defineRecords } from '../../kernel/operation.ts';
import { Table } from '../../kernel/registry.ts';
import { list, matching, number, optional, text } from '../../kernel/schema.ts';
import { type Applied, accepted, erasing, refuse, rejected } from '../../kernel/state/applied.ts';

export const accountsMax = 256;
export const accountNamePattern = /^[A-Za-z0-9][A-Za-z0-9._@+-]{0,127}$/;

export const accountErrors = defineErrors({
  accountUnknown: defineError<{ name: string }>(
    404,
    'there is no such account',
    (d) => `There is no account "${d.name}". Nothing was changed. "conclave accounts" lists the accounts.`,
  ),
  accountExists: defineError<{ name: string }>(
    409,
    'an account has this name',
    (d) =>
      `There is an account "${d.name}" already. Nothing was changed. "conclave accounts password" sets its password.`,
  ),
});

export const Name = matching(
  accountNamePattern,
  '1 to 128 letters, digits and "._@+-", beginning with a letter or digit',
);
const Base64url = Type.String({ pattern: '^[\\w-]{16,64}$' });

/** `stamp` is random, and in every token: tokens stay invalid when a password that was used before is set again. */
const Verifier = Type.Object({ salt: Base64url, publicKey: Base64url, stamp: Base64url });
/**
 * What the cluster keeps of a password: the public half of a key pair that is derived from it. It checks a password and
 * the tokens of a login, and can make neither.
 */
export type Verifier = Static<typeof Verifier>;

/** Clients send `login`. Accounts may share it, and their passwords then tell them apart. */
const NewAccount = Type.Object({ name: Name, login: Name, role: Type.Enum([...roles]), verifier: Verifier });
const Account = Type.Object({ ...NewAccount.properties, changedMs: number() });
export type Account = Static<typeof Account>;

export const accountsUrl = '/api/v1/cluster/accounts';

/** All routes answer with the accounts, without their verifiers. */
export const shared = {
  role: 'admin',
  listedAs: 'accounts',
  answer: list(
    Type.Object({
      name: text(),
      login: text('the name that clients send at the login'),
      role: text(roles.map((role) => `\`${role}\``).join(', ')),
      changedMs: number('when the password was set'),
    }),
  ),
} as const;

const output = list(Account);

const operations = {
  accounts: defineOperation({
    kind: 'query',
    input: { name: optional(Name) },
    output,
    route: {
      ...shared,
      method: 'GET',
      url: accountsUrl,
      summary: "Lists the accounts for the earlier system's login",
      defaults: { consistency: 'leader' },
    },
  }),
  addAccount: defineOperation({ kind: 'command', input: { account: NewAccount }, output }),
  setAccountPassword: defineOperation({ kind: 'command', input: { name: Name, verifier: Verifier }, output }),
  removeAccount: defineOperation({
    kind: 'command',
    input: { name: Name },
    output,
    route: {
      ...shared,
      method: 'DELETE',
      url: `${accountsUrl}/:account`,
      summary: 'Removes an account, which ends the tokens of its logins',
      errors: ['accountUnknown'],
      path: ['name'],
    },
  }),
};

const declared = {
  name: 'accounts',
  title: 'Accounts',
  state: () => new Table<Account>(),
  errors: accountErrors,
  events: {
    accountAdded: clusterEvent('info', 'an account was added', { outlivesLog: true }),
    accountPasswordSet: clusterEvent('info', 'an account has a new password', { outlivesLog: true }),
    accountRemoved: clusterEvent('info', 'an account was removed', { outlivesLog: true }),
  },
  records: defineRecords({ account: { account: Account } }),
  operations,
};

type AccountCommand =
  | { kind: 'accountAdd'; account: Static<typeof NewAccount> }
  | { kind: 'accountPassword'; name: string; verifier: Verifier }
  | { kind: 'accountRemove'; name: string };

/** Stores an account, unless a login could not tell it from another one. Returns the refusal. */
function store(table: Table<Account>, account: Account): Applied | undefined {
  const twin = table
    .values()
    .find(
      ({ name, login, verifier }) =>
        name !== account.name && login === account.login && verifier.publicKey === account.verifier.publicKey,
    );
  if (twin !== undefined) return refuse(`the account "${twin.name}" has the same login and the same password`);
  table.set(account.name, account);
  return undefined;
}

/** The accounts with which clients of the earlier system log in. */
export const accounts: Module<typeof declared, AccountCommand> = {
  ...declared,

  apply: {
    accountAdd(table, { account: { name, login, role, verifier }, atMs }) {
      if (table.has(name)) return rejected(accountErrors.accountExists({ name }));
      if (table.size >= accountsMax) return refuse(`the cluster has ${accountsMax} accounts`);
      return (
        store(table, { name, login, role, verifier, changedMs: atMs }) ??
        accepted('accountAdded', `the account "${name}" was added with the role ${role}`, { name, login, role })
      );
    },
    accountPassword(table, { name, verifier, atMs }) {
      const account = table.get(name);
      if (account === undefined) return rejected(accountErrors.accountUnknown({ name }));
      return (
        store(table, { ...account, verifier, changedMs: atMs }) ??
        erasing(accepted('accountPasswordSet', `the account "${name}" has a new password`, { name }))
      );
    },
    accountRemove: (table, { name }) =>
      table.delete(name)
        ? erasing(accepted('accountRemoved', `the account "${name}" was removed`, { name }))
        : rejected(accountErrors.accountUnknown({ name })),
  },

  backup: {
    isInHeader: true,
    save: (table) => table.values().map((account) => ({ kind: 'account', account })),
    restore(table, { account }) {
      if (table.has(account.name)) return undefined;
      if (table.size >= accountsMax) return errors.restoreRefused({ reason: 'there is no room for more accounts' });
      return void table.set(account.name, account);
    },
    merge: {
      names: (table) => [...table.keys()],
      remove: (table, name) => void table.delete(name),
      grantsAccess: () => true,
    },
  },

  start({ state: table }) {
    const all = () => [...table.values()];
    return {
      handle: {
        accounts: ({ name }) => all().filter((account) => name === undefined || account.name === name),
        addAccount: ({ account }, { propose }) => propose({ kind: 'accountAdd', account }, all),
        setAccountPassword: ({ name, verifier }, { propose }) =>
          propose({ kind: 'accountPassword', name, verifier }, all),
        removeAccount: ({ name }, { propose }) => propose({ kind: 'accountRemove', name }, all),
      },
    };
  },
};

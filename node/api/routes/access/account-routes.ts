import { type Static, Type } from 'typebox';
import { type Account, accountNamePattern } from '../../../core/model/access/account.ts';
import { roles } from '../../../core/model/access/listed-token.ts';
import { errors } from '../../../core/model/errors.ts';
import { list, number, text } from '../../json/fields.ts';
import { type Api, base, perform, type Route, read } from '../route.ts';
import { verifierOf } from './password-key.ts';

const AccountsAnswer = Type.Object({
  accounts: list(
    Type.Object({
      name: text(),
      login: text('the name that clients send at the login'),
      role: text(roles.map((role) => `\`${role}\``).join(', ')),
      changed_ms: number('when the password was set'),
    }),
  ),
});
export type AccountsAnswer = Static<typeof AccountsAnswer>;

const Name = Type.String({ pattern: accountNamePattern.source });
const Password = Type.String({ minLength: 8, maxLength: 1_024 });
const AccountParams = Type.Object({ account: Name });
const AccountBody = Type.Object(
  { name: Name, login: Type.Optional(Name), role: Type.Enum([...roles]), password: Password },
  { additionalProperties: false },
);
const PasswordBody = Type.Object({ password: Password }, { additionalProperties: false });

const accountsJson = (accounts: readonly Account[]): AccountsAnswer => ({
  accounts: accounts.map(({ name, login, role, changedMs }) => ({ name, login, role, changed_ms: changedMs })),
});

const accountsOf = (api: Api): Promise<Account[]> => perform(api, { type: 'accounts', consistency: 'leader' });

/** The routes about the accounts with which clients of the earlier system log in. */
export const accountRoutes: readonly Route[] = [
  {
    method: 'GET',
    url: `${base}/accounts`,
    role: 'admin',
    summary: "Lists the accounts for the earlier system's login",
    answer: AccountsAnswer,
    handle: async (api, _request, reply) =>
      accountsJson(await read(api, { type: 'accounts', consistency: 'leader' }, reply)),
  },
  {
    method: 'POST',
    url: `${base}/accounts`,
    role: 'admin',
    summary: 'Adds an account',
    description: '`login` is `name` when omitted. Accounts may share a login if their passwords differ.',
    body: AccountBody,
    answer: AccountsAnswer,
    errors: ['accountExists', 'commandInvalid'],
    async handle(api, request) {
      const { name, login = name, role, password } = request.body as Static<typeof AccountBody>;
      // With one salt for a login, an attempt costs the same however many accounts share that login.
      const salt = (await accountsOf(api)).find((other) => other.login === login)?.verifier.salt;
      const account = { name, login, role, verifier: await verifierOf(password, salt) };
      return accountsJson(await perform(api, { type: 'addAccount', account }));
    },
  },
  {
    method: 'PUT',
    url: `${base}/accounts/:account/password`,
    role: 'admin',
    summary: "Sets an account's password, which ends the tokens of its logins",
    params: AccountParams,
    body: PasswordBody,
    answer: AccountsAnswer,
    errors: ['accountUnknown', 'commandInvalid'],
    async handle(api, request) {
      const { account: name } = request.params as Static<typeof AccountParams>;
      const { password } = request.body as Static<typeof PasswordBody>;
      const account = (await accountsOf(api)).find((one) => one.name === name);
      if (account === undefined) throw errors.accountUnknown({ name });
      const verifier = await verifierOf(password, account.verifier.salt);
      return accountsJson(await perform(api, { type: 'setAccountPassword', name, verifier }));
    },
  },
  {
    method: 'DELETE',
    url: `${base}/accounts/:account`,
    role: 'admin',
    summary: 'Removes an account, which ends the tokens of its logins',
    params: AccountParams,
    answer: AccountsAnswer,
    errors: ['accountUnknown'],
    async handle(api, request) {
      const { account: name } = request.params as Static<typeof AccountParams>;
      return accountsJson(await perform(api, { type: 'removeAccount', name }));
    },
  },
];

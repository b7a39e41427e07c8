import { Type } from 'typebox';
import { defineRoute, routeOf } from '../../http/routes/operation-routes.ts';
import { type Api, perform, type Route } from '../../http/routes/route.ts';
import { roles } from '../../kernel/model/requester.ts';
import { optional } from '../../kernel/schema.ts';
import { verifierOf } from './http/password-key.ts';
import { accountErrors, accounts, accountsUrl, Name, shared } from './module.ts';

const password = Type.String({ minLength: 8, maxLength: 1_024 });

const accountsOf = (api: Api) => perform(api, { type: 'accounts', consistency: 'leader' });

/** A password never leaves the node that receives it: these routes turn it into a verifier first. */
export const accountRoutes: readonly Route[] = [
  routeOf(accounts, 'accounts'),
  defineRoute(
    accounts,
    { name: Name, login: optional(Name), role: Type.Enum([...roles]), password },
    {
      ...shared,
      method: 'POST',
      url: accountsUrl,
      summary: 'Adds an account',
      description: '`login` is `name` when omitted. Accounts may share a login if their passwords differ.',
      errors: ['accountExists', 'commandInvalid'],
      body: ['name', 'login', 'role', 'password'],
      async handle({ name, login = name, role, password }, api) {
        // With one salt for a login, an attempt costs the same however many accounts share that login.
        const salt = (await accountsOf(api)).find((other) => other.login === login)?.verifier.salt;
        const account = { name, login, role, verifier: await verifierOf(password, salt) };
        return perform(api, { type: 'addAccount', account });
      },
    },
  ),
  defineRoute(
    accounts,
    { account: Name, password },
    {
      ...shared,
      method: 'PUT',
      url: `${accountsUrl}/:account/password`,
      summary: "Sets an account's password, which ends the tokens of its logins",
      errors: ['accountUnknown', 'commandInvalid'],
      body: ['password'],
      async handle({ account: name, password }, api) {
        const account = (await accountsOf(api)).find((one) => one.name === name);
        if (account === undefined) throw accountErrors.accountUnknown({ name });
        const verifier = await verifierOf(password, account.verifier.salt);
        return perform(api, { type: 'setAccountPassword', name, verifier });
      },
    },
  ),
  routeOf(accounts, 'removeAccount'),
];

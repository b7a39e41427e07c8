import { keyOfPassword, randomSalt } from '../../features/accounts/http/password-key.ts';
import type { Account } from '../../features/accounts/module.ts';
import { perform } from '../routes/route.ts';
import { signToken } from './account-token.ts';
import { type Call, type EarlierRoute, Refusal } from './earlier-route.ts';
import { objectIn, readFields, text } from './fields.ts';
import { MinuteLimit } from './minute-limit.ts';

const failuresMax = 10;
const waitingMax = 256;

/** The accounts that a client may mean. `admin` also stands for `admin@…`, unless it is a login itself. */
function accountsFor(accounts: readonly Account[], name: string): Account[] {
  const exact = accounts.filter(({ login }) => login === name);
  return exact.length > 0 ? exact : accounts.filter(({ login }) => login.startsWith(`${name}@`));
}

/** Returns a token if the password is that of one of these accounts. */
async function tokenFor(accounts: readonly Account[], password: string): Promise<string | undefined> {
  // An unknown name takes as long as a known one.
  const salts = accounts.length > 0 ? new Set(accounts.map(({ verifier }) => verifier.salt)) : [randomSalt()];
  for (const salt of salts) {
    const { privateKey, publicKey } = await keyOfPassword(password, salt);
    const account = accounts.find(({ verifier }) => verifier.publicKey === publicKey);
    if (account !== undefined) return signToken(account, privateKey);
  }
  return undefined;
}

/** Checks passwords one after the other: scrypt shares its threads with the node's disk. */
class Logins {
  readonly #failures = new MinuteLimit(failuresMax, 'failed logins');
  #last: Promise<unknown> = Promise.resolve();
  #waiting = 0;

  async logIn({ api, address }: Call, name: string, password: string) {
    this.#failures.check(address);
    const accounts = accountsFor(await perform(api, { type: 'accounts', consistency: 'leader' }), name);
    if (this.#waiting >= waitingMax) throw new Refusal(429, `${waitingMax} logins are waiting. Try again.`, 1);
    this.#waiting += 1;
    const turn = this.#last.then(async () => {
      // Attempts that were sent together have passed the first check together.
      this.#failures.check(address);
      const token = await tokenFor(accounts, password);
      if (token !== undefined) return { access_token: token, token_type: 'bearer' };
      this.#failures.count(address);
      throw new Refusal(401, 'The name or the password is wrong. "conclave accounts" lists the accounts.');
    });
    const leave = (): void => void this.#waiting--;
    this.#last = turn.then(leave, leave);
    return turn;
  }
}

/** Creates the two routes of the login, which share their limits. */
export function loginRoutes(): EarlierRoute[] {
  const logins = new Logins();
  const shared = { method: 'POST', open: true, isUnlimited: true } as const;
  return [
    {
      ...shared,
      url: '/api/v1/auth/login',
      handle(call) {
        const given = objectIn(call.body);
        const named = { ...given, email: given['email'] ?? given['username'] };
        const { email, password } = readFields(named, { email: text, password: text }, 'body');
        return logins.logIn(call, email, password);
      },
    },
    {
      ...shared,
      url: '/api/v1/auth/token',
      handle(call) {
        const form = Object.fromEntries(new URLSearchParams(call.body));
        const { username, password } = readFields(form, { username: text, password: text }, 'body');
        return logins.logIn(call, username, password);
      },
    },
  ];
}

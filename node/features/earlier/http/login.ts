import { createPublicKey, type KeyObject } from 'node:crypto';
import { decodeJwt, decodeProtectedHeader, errors as joseErrors, jwtVerify, SignJWT } from 'jose';
import type { Caller } from '../../../http/routes/access.ts';
import { type Api, perform } from '../../../http/routes/route.ts';
import { keyOfPassword, randomSalt } from '../../accounts/http/password-key.ts';
import { type Account, accountNamePattern } from '../../accounts/module.ts';
import { type Call, type EarlierRoute, objectIn, Refusal, readFields, text } from './request.ts';

/** Explicit typing (RFC 8725, section 3.11): neither kind of token can be taken for the other. */
const typ = 'earlier+jwt';
const nativeTyp = 'at+jwt';
const audience = 'conclave-earlier';

export const tokenIn = (header: string | undefined): string | undefined => /^Bearer +(\S+) *$/i.exec(header ?? '')?.[1];

/** The issuer that a token's header claims, unverified: a login, `conclave token`, or neither. */
export function kindOf(token: string | undefined): 'login' | 'native' | 'other' {
  try {
    const given = decodeProtectedHeader(token ?? '').typ;
    return given === typ ? 'login' : given === nativeTyp ? 'native' : 'other';
  } catch {
    return 'other';
  }
}

/** Time for which the token of a login is valid. */
export const loginHours = 24;

/** Signs the token of a login with the key of the account's password. */
export const signToken = ({ name, verifier }: Account, key: KeyObject): Promise<string> =>
  new SignJWT({ stamp: verifier.stamp })
    .setProtectedHeader({ alg: 'EdDSA', typ })
    .setAudience(audience)
    .setSubject(name)
    .setExpirationTime(`${loginHours}h`)
    .sign(key);

function subjectOf(token: string): string | undefined {
  try {
    const { sub } = decodeJwt(token);
    return typeof sub === 'string' && accountNamePattern.test(sub) ? sub : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the caller of a login's token, or why the token is not valid. Throws when no leader answers: a stale
 * node must neither accept a removed account nor reject a container, which would not retry.
 */
export async function checkToken(api: Api, token: string): Promise<Caller | string> {
  const invalid = 'it is not from a login with the present password of an account';
  const name = kindOf(token) === 'login' ? subjectOf(token) : undefined;
  if (name === undefined) return invalid;
  const [account] = await perform(api, { type: 'accounts', consistency: 'leader', name });
  if (account === undefined) return invalid;
  const { publicKey: x, stamp } = account.verifier;
  try {
    const key = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
    const { payload } = await jwtVerify(token, key, { algorithms: ['EdDSA'], typ, audience, requiredClaims: ['exp'] });
    return payload['stamp'] === stamp ? { name, role: account.role, expiresMs: Number(payload.exp) * 1_000 } : invalid;
  } catch (error) {
    return error instanceof joseErrors.JWTExpired ? 'it has expired' : invalid;
  }
}

const windowMs = 60_000;
const addressesMax = 10_000;

/** Counts events for each client address, in a window of one minute that begins with the address's first event. */
export class MinuteLimit {
  readonly #max: number;
  readonly #what: string;
  /** In the order in which the windows end. */
  readonly #windows = new Map<string, { endMs: number; count: number }>();

  constructor(max: number, what: string) {
    this.#max = max;
    this.#what = what;
  }

  /** Throws a `Refusal` with status 429 if the address has reached the limit. */
  check(address: string): void {
    const { endMs = 0, count = 0 } = this.#windows.get(address) ?? {};
    const leftS = Math.ceil((endMs - performance.now()) / 1_000);
    if (count < this.#max || leftS <= 0) return;
    const limit = `An address may make ${this.#max} ${this.#what} a minute`;
    throw new Refusal(429, `${limit}. Nothing was changed. Try again in ${leftS} s.`, leftS);
  }

  count(address: string): void {
    const nowMs = performance.now();
    for (const [oldest, { endMs }] of this.#windows) {
      if (endMs > nowMs && this.#windows.size < addressesMax) break;
      this.#windows.delete(oldest);
    }
    const window = this.#windows.get(address) ?? { endMs: nowMs + windowMs, count: 0 };
    window.count += 1;
    this.#windows.set(address, window);
  }
}

/** Failed logins of one address in a minute. */
export const failuresMax = 10;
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

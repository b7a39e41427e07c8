import { type Fields, isObject } from '../../primitives/plain-json.ts';
import { type Role, roles } from './listed-token.ts';

/**
 * What the cluster keeps of a password: the public half of a key pair that is derived from it (ADR 62). It checks a
 * password and the tokens of a login, and can make neither. All three values are base64url.
 */
export interface Verifier {
  salt: string;
  publicKey: string;
  /** Random, and in every token: tokens stay invalid when a password that was used before is set again. */
  stamp: string;
}

/** An account for the login of the earlier system's clients. */
export interface Account {
  name: string;
  /** The name that clients send. Accounts may share it, and their passwords then tell them apart. */
  login: string;
  role: Role;
  verifier: Verifier;
  /** When the password was set, ms since 1970. */
  changedMs: number;
}

export type NewAccount = Omit<Account, 'changedMs'>;

export type AccountCommand =
  | { kind: 'accountAdd'; account: NewAccount }
  | { kind: 'accountPassword'; name: string; verifier: Verifier }
  | { kind: 'accountRemove'; name: string };

export type AccountOperation =
  /** With `name`, only that account. */
  | { type: 'accounts'; consistency: 'leader'; name?: string }
  | { type: 'addAccount'; account: NewAccount }
  | { type: 'setAccountPassword'; name: string; verifier: Verifier }
  | { type: 'removeAccount'; name: string };

export const accountsMax = 256;
export const accountNamePattern = /^[A-Za-z0-9][A-Za-z0-9._@+-]{0,127}$/;

const isName = (value: unknown): boolean => typeof value === 'string' && accountNamePattern.test(value);

function isVerifier(value: unknown): boolean {
  if (!isObject(value)) return false;
  const { salt, publicKey, stamp } = value;
  return [salt, publicKey, stamp].every((one) => typeof one === 'string' && /^[\w-]{16,64}$/.test(one));
}

export const checkAccountName = ({ name }: Fields): string | undefined => (isName(name) ? undefined : 'name');

export const checkAccountPassword = (fields: Fields): string | undefined =>
  isVerifier(fields.verifier) ? checkAccountName(fields) : 'verifier';

export function checkAddAccount({ account }: Fields): string | undefined {
  if (!isObject(account) || !isName(account.login) || !roles.includes(account.role as Role)) return 'account';
  return checkAccountPassword(account);
}

export function checkAccounts(fields: Fields): string | undefined {
  if (fields.consistency !== 'leader') return 'consistency';
  return fields.name === undefined ? undefined : checkAccountName(fields);
}

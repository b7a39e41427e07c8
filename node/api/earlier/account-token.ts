import { createPublicKey, type KeyObject } from 'node:crypto';
import { decodeJwt, decodeProtectedHeader, errors as joseErrors, jwtVerify, SignJWT } from 'jose';
import { type Account, accountNamePattern } from '../../features/accounts/module.ts';
import type { Caller } from '../routes/access.ts';
import { type Api, perform } from '../routes/route.ts';

/** Explicit typing (RFC 8725, section 3.11): neither kind of token can be taken for the other. */
const typ = 'earlier+jwt';
const nativeTyp = 'at+jwt';
const audience = 'conclave-earlier';

export const tokenIn = (header: string | undefined): string | undefined => /^Bearer +(\S+) *$/i.exec(header ?? '')?.[1];

/** Who issued a token by its own account, which is not verified: a login, `conclave token`, or neither. */
export function kindOf(token: string | undefined): 'login' | 'native' | 'other' {
  try {
    const given = decodeProtectedHeader(token ?? '').typ;
    return given === typ ? 'login' : given === nativeTyp ? 'native' : 'other';
  } catch {
    return 'other';
  }
}

/** Signs the token of a login with the key of the account's password. */
export const signToken = ({ name, verifier }: Account, key: KeyObject): Promise<string> =>
  new SignJWT({ stamp: verifier.stamp })
    .setProtectedHeader({ alg: 'EdDSA', typ })
    .setAudience(audience)
    .setSubject(name)
    .setExpirationTime('24h')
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
 * Returns the caller of a login's token, or why the token is not valid. Throws when no leader answers: a node that is
 * behind must neither accept a removed account nor send away a container, which would not try a second time.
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

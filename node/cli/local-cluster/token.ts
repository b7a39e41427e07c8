import { importPKCS8, SignJWT } from 'jose';
import { FleetError } from '../../../docker/fleet.ts';
import type { Grant } from '../../kernel/model/requester.ts';
import { type Home, openHome, othersText } from './home.ts';

export const nameDefault = 'operator';
export const validMsDefault = 12 * 3_600_000;
/** Age at which a token is replaced, because some commands run for days. */
const signAfterMs = 3_600_000;
/** The key file is read at most this often. A client pauses longer before it opens a stream again. */
const readKeyAfterMs = 100;

export interface TokenClaims extends Grant {
  /** The id under which the cluster lists the token, so that it can be revoked. */
  id?: string | undefined;
  name?: string | undefined;
  validMs?: number | undefined;
  /** The only agent, or the only type with its agents, for which the token is valid. */
  agent?: string | undefined;
  type?: string | undefined;
}

/**
 * Signs a bearer token for the HTTP API of the cluster with the state directory `home`: a JWT access token (RFC 9068)
 * signed with the key that `up` created there. By default it allows everything for 12 hours. Throws `FleetError` when
 * there is no such key.
 */
export async function signToken(home: Home | string, claims: TokenClaims = {}): Promise<string> {
  const opened = typeof home === 'string' ? openHome(home) : home;
  const pem = await opened.tokenPrivateKey();
  if (pem === undefined && (await opened.hostSettings()).nodeName !== undefined) {
    throw new FleetError(
      'This host has joined by invitation, so it has no key that signs tokens. Nothing was changed. Run "conclave token" on ' +
        'the host that started the cluster, and give the result here with "--token" or CONCLAVE_TOKEN.',
    );
  }
  if (pem === undefined) {
    throw new FleetError(
      `There is no cluster here: ${opened.directory} has no key for tokens. Nothing was changed. Run this in the directory ` +
        'where "conclave up" was run, name the cluster with "--name", or start one with "conclave up 5". For a cluster elsewhere, ' +
        `give both "--admin" and "--token".${await othersText(opened)}`,
    );
  }
  const { id, name = nameDefault, rights = [], container, validMs = validMsDefault, agent, type } = claims;
  const role = claims.role ?? (rights.length === 0 ? 'admin' : undefined);
  // The audience `conclave-admin` allows everything, and `conclave` only what the claims name.
  const isLimited = role !== 'admin' || rights.length > 0 || (id ?? agent ?? type) !== undefined;
  const limits = { role, rights, container, agent, agent_type: type, ...(id !== undefined && { jti: id }) };
  return new SignJWT(isLimited ? limits : {})
    .setProtectedHeader({ alg: 'EdDSA', typ: 'at+jwt' })
    .setIssuer('conclave')
    .setAudience(isLimited ? 'conclave' : 'conclave-admin')
    .setSubject(name)
    .setIssuedAt()
    .setExpirationTime(new Date(Date.now() + validMs))
    .sign(await importPKCS8(pem, 'EdDSA'));
}

/**
 * Returns a function that returns a valid token, and signs a new one each hour and after a rotation of the key. Throws
 * `FleetError` at once when there is no key.
 */
export async function signer(home: Home): Promise<() => Promise<string>> {
  let key = await home.tokenPrivateKey();
  let token = await signToken(home);
  // The wall clock decides when the token expires, and goes on while a machine sleeps.
  let signedMs = Date.now();
  let readMs = signedMs;
  const renew = async (): Promise<void> => {
    const before = key;
    key = await home.tokenPrivateKey().catch(() => before);
    // A rotation replaces the file. A key that appears after the file was removed belongs to another cluster.
    const isRotated = before !== undefined && key !== undefined && key !== before;
    if (!isRotated && Math.abs(Date.now() - signedMs) <= signAfterMs) return;
    token = await signToken(home);
    signedMs = Date.now();
  };
  let renewal = Promise.resolve();
  return async () => {
    if (Math.abs(Date.now() - readMs) > readKeyAfterMs) {
      readMs = Date.now();
      renewal = renew();
    }
    await renewal;
    return token;
  };
}

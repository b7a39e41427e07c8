import { createPrivateKey, createPublicKey, type KeyObject, randomBytes, scrypt } from 'node:crypto';
import type { Verifier } from '../module.ts';

/** One of the equally strong settings that OWASP recommends for scrypt; this one takes 16 MiB. */
const cost = { N: 2 ** 14, r: 8, p: 5 };
/** What precedes the 32 bytes of an Ed25519 private key in PKCS #8 (RFC 8410, section 7). */
const pkcs8Prefix = Buffer.from('302e020100300506032b657004220420', 'hex');

export const randomSalt = (): string => randomBytes(16).toString('base64url');

/**
 * Derives the Ed25519 key pair of a password. The public key is base64url, as in a `Verifier`.
 *
 * A login derives the pair again and signs its token with the private key, which no node stores. A signing secret on
 * every disk would let a stolen node make tokens, and sessions in the log would cost a write for each login.
 */
export async function keyOfPassword(
  password: string,
  salt: string,
): Promise<{ privateKey: KeyObject; publicKey: string }> {
  const seed = await new Promise<Buffer>((resolve, reject) => {
    // Editors and shells differ in how they compose accented letters (RFC 8265, section 4.2).
    scrypt(password.normalize('NFC'), salt, 32, cost, (error, key) => (error ? reject(error) : resolve(key)));
  });
  const privateKey = createPrivateKey({ key: Buffer.concat([pkcs8Prefix, seed]), format: 'der', type: 'pkcs8' });
  return { privateKey, publicKey: createPublicKey(privateKey).export({ format: 'jwk' }).x as string };
}

export async function verifierOf(password: string, salt = randomSalt()): Promise<Verifier> {
  const { publicKey } = await keyOfPassword(password, salt);
  return { salt, publicKey, stamp: randomBytes(12).toString('base64url') };
}

import { createPublicKey, type KeyObject } from 'node:crypto';
import { signingKeysMax } from '../kernel/model/keys.ts';

/** Reads the keys that verify tokens (SPKI, Ed25519). Throws if any is invalid. */
export function tokenKeysOf(pem: string): KeyObject[] {
  const blocks = pem.split(/(?=-----BEGIN )/).filter((block) => block.trim() !== '');
  // Node would also take a private key, and derive the public one from it.
  const keys = blocks
    .filter((block) => block.startsWith('-----BEGIN PUBLIC KEY'))
    .map((block) => createPublicKey(block));
  if (keys.length < blocks.length || keys.some((key) => key.asymmetricKeyType !== 'ed25519'))
    throw new TypeError('Every key must be a public key for Ed25519.');
  return keys;
}

/** Throws unless a file has one public key, or a few while one replaces another. */
export function checkPublicKeys(pem: string): void {
  const { length } = tokenKeysOf(pem);
  if (length === 0 || length > signingKeysMax) throw new RangeError(`There must be 1 to ${signingKeysMax} keys.`);
}

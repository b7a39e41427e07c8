import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createPrivateKey,
  createPublicKey,
  diffieHellman,
  hkdfSync,
  type KeyObject,
  randomBytes,
} from 'node:crypto';
import type { NodeId } from '../../../kernel/wire/message.ts';

const nonceBytes = 12;
const tagBytes = 16;
export const keyBytes = 32;

/** AES-256-GCM. The bytes open only with the same `purpose`. */
export function seal(key: Uint8Array, plain: Uint8Array, purpose: string): Buffer {
  const nonce = randomBytes(nonceBytes);
  const cipher = createCipheriv('aes-256-gcm', key, nonce).setAAD(Buffer.from(purpose));
  return Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
}

/** Throws if the key or the purpose is another one, or the bytes were changed. */
export function unseal(key: Uint8Array, sealed: Buffer, purpose: string): Buffer {
  const decipher = createDecipheriv('aes-256-gcm', key, sealed.subarray(0, nonceBytes), { authTagLength: tagBytes });
  decipher.setAAD(Buffer.from(purpose)).setAuthTag(sealed.subarray(-tagBytes));
  return Buffer.concat([decipher.update(sealed.subarray(nonceBytes, -tagBytes)), decipher.final()]);
}

const base58 = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz';
const prime = 2n ** 255n - 19n;
/** The DER that precedes the 32 bytes of an X25519 key (RFC 8410). */
const publicPrefix = Buffer.from('302a300506032b656e032100', 'hex');
const privatePrefix = Buffer.from('302e020100300506032b656e04220420', 'hex');

const publicKeyOf = (raw: Uint8Array): KeyObject =>
  createPublicKey({ key: Buffer.concat([publicPrefix, raw]), format: 'der', type: 'spki' });
const privateKeyOf = (raw: Uint8Array): KeyObject =>
  createPrivateKey({ key: Buffer.concat([privatePrefix, raw]), format: 'der', type: 'pkcs8' });
const bytesOf = (number: bigint): Buffer => Buffer.from(number.toString(16).padStart(64, '0').slice(-64), 'hex');

/** By Fermat's little theorem. Only public numbers come here, so the time that it takes tells nothing. */
function inverseOf(number: bigint): bigint {
  let result = 1n;
  for (const bit of (prime - 2n).toString(2)) result = (result * result * (bit === '1' ? number : 1n)) % prime;
  return result;
}

/** A node's id ends with its Ed25519 key, which maps to an X25519 key (RFC 7748, section 4.1). */
function exchangeKeyOf(node: NodeId): Buffer {
  const id = [...node].reduce((sum, digit) => sum * 58n + BigInt(base58.indexOf(digit)), 0n);
  const y = BigInt(`0x${bytesOf(id).reverse().toString('hex')}`) % 2n ** 255n;
  return bytesOf(((1n + y) * inverseOf((prime + 1n - y) % prime)) % prime).reverse();
}

function sharedKey(own: KeyObject, other: Uint8Array, ephemeral: Uint8Array, node: NodeId): Uint8Array {
  const secret = diffieHellman({ privateKey: own, publicKey: publicKeyOf(other) });
  return new Uint8Array(hkdfSync('sha256', secret, ephemeral, `conclave key of secrets for ${node}`, keyBytes));
}

/** Encrypts for the identity of a node, as age does for an `ssh-ed25519` recipient. */
export function sealFor(node: NodeId, plain: Uint8Array, purpose: string): Buffer {
  const own = privateKeyOf(randomBytes(keyBytes));
  const ephemeral = createPublicKey(own).export({ format: 'der', type: 'spki' }).subarray(-keyBytes);
  return Buffer.concat([ephemeral, seal(sharedKey(own, exchangeKeyOf(node), ephemeral, node), plain, purpose)]);
}

/** The reverse of `sealFor`. `identity` begins with the seed of the node's Ed25519 key. Throws as `unseal` does. */
export function unsealAs(node: NodeId, identity: Uint8Array, sealed: Buffer, purpose: string): Buffer {
  const own = privateKeyOf(createHash('sha512').update(identity.subarray(0, keyBytes)).digest().subarray(0, keyBytes));
  const ephemeral = sealed.subarray(0, keyBytes);
  return unseal(sharedKey(own, ephemeral, ephemeral, node), sealed.subarray(keyBytes), purpose);
}

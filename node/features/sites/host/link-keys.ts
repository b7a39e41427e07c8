import { createPrivateKey, createPublicKey, type KeyObject, sign, X509Certificate } from 'node:crypto';

/** What PKCS #8 has in front of an Ed25519 seed (RFC 8410, section 7). */
const seedPrefix = Buffer.from('302e020100300506032b657004220420', 'hex');

const privateKeyOf = (seed: string): KeyObject =>
  createPrivateKey({ key: Buffer.concat([seedPrefix, Buffer.from(seed, 'base64url')]), format: 'der', type: 'pkcs8' });

/** Returns a public key as the log has it, in base64url; undefined for a key that is not Ed25519. */
export const keyText = (key: KeyObject | undefined): string | undefined =>
  key?.asymmetricKeyType === 'ed25519' ? key.export({ format: 'jwk' }).x : undefined;

/** Returns the public key of a seed, both in base64url. */
export const publicKeyOf = (seed: string): string => keyText(createPublicKey(privateKeyOf(seed))) ?? '';

/** One DER element of less than 256 bytes. */
function der(tag: number, ...parts: Uint8Array[]): Buffer {
  const body = Buffer.concat(parts);
  return Buffer.concat([Buffer.of(tag, ...(body.length < 0x80 ? [] : [0x81]), body.length), body]);
}

const sequence = (...parts: Uint8Array[]): Buffer => der(0x30, ...parts);
const ed25519 = sequence(Buffer.from('06032b6570', 'hex'));
const commonName = Buffer.from('0603550403', 'hex');
const name = sequence(der(0x31, sequence(commonName, der(0x0c, Buffer.from('conclave')))));
/** The end is RFC 5280's "no well-defined expiration date". */
const validity = sequence(der(0x17, Buffer.from('000101000000Z')), der(0x18, Buffer.from('99991231235959Z')));

/**
 * Returns the key and a certificate for TLS, as PEM. Node has no raw public keys (RFC 7250), so the certificate is an
 * envelope for the key: the peer compares the key and reads nothing else. The library for certificates would add a
 * tenth of a second and some megabytes to each node with a link.
 */
export function credentialsOf(seed: string): { key: string; cert: string } {
  const key = privateKeyOf(seed);
  const publicKey = createPublicKey(key).export({ type: 'spki', format: 'der' });
  const body = sequence(der(0x02, Buffer.of(1)), ed25519, name, validity, name, publicKey);
  const certificate = sequence(body, ed25519, der(0x03, Buffer.of(0), sign(null, body, key)));
  return {
    key: key.export({ type: 'pkcs8', format: 'pem' }).toString(),
    cert: new X509Certificate(certificate).toString(),
  };
}

import { createSecretKey } from 'node:crypto';
import type { ICryptoInterface } from '@chainsafe/libp2p-noise';
import { asCrypto, defaultCrypto, nodeCrypto } from '@chainsafe/libp2p-noise/crypto';

/** From this size on, Node's cipher is faster than the WebAssembly one, provided that its key object exists already. */
const largeBytesMin = 512;

/** Node's key objects by key bytes. A connection has two keys, and each stays in the same array for its lifetime. */
const ready = new WeakMap<Uint8Array, Uint8Array>();

/** Creating a key object for every message took 20 µs, more than all the rest of encrypting 2 KB. */
function readyKey(bytes: Uint8Array): Uint8Array {
  let key = ready.get(bytes);
  if (key === undefined) {
    // Node's cipher accepts key objects as well as bytes, but the types of noise do not say so.
    key = createSecretKey(bytes) as unknown as Uint8Array;
    ready.set(bytes, key);
  }
  return key;
}

/** The default cryptography of noise, except that large messages use Node's own cipher with cached key objects. */
export const noiseCrypto: ICryptoInterface = {
  ...defaultCrypto,
  chaCha20Poly1305Encrypt: (plaintext, nonce, ad, key) =>
    plaintext.byteLength < largeBytesMin
      ? asCrypto.chaCha20Poly1305Encrypt(plaintext, nonce, ad, key)
      : nodeCrypto.chaCha20Poly1305Encrypt(plaintext, nonce, ad, readyKey(key)),
  chaCha20Poly1305Decrypt: (ciphertext, nonce, ad, key, destination) =>
    ciphertext.byteLength < largeBytesMin
      ? asCrypto.chaCha20Poly1305Decrypt(ciphertext, nonce, ad, key, destination)
      : nodeCrypto.chaCha20Poly1305Decrypt(ciphertext, nonce, ad, readyKey(key)),
};

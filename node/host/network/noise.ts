import { createSecretKey } from 'node:crypto';
import { type ICryptoInterface, type NoiseInit, noise } from '@chainsafe/libp2p-noise';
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

/** Fields of an encrypted connection that are missing in its public interface. */
interface Prefixed {
  decoder: { lengthDecoder(data: Bytes): number };
}

interface Bytes {
  readonly length: number;
  getUint16(offset: number): number;
}

const lengthBytes = 2;

/**
 * Noise with a cheaper decoder of message lengths. The original throws an error after every chunk to say that no data
 * is left, which cost an idle node 5 % of its processor time. A connection with unexpected fields stays as it is.
 */
export function noiseWithLengths(init: NoiseInit): ReturnType<typeof noise> {
  const create = noise(init);
  return (components) => {
    const encrypter = create(components);
    for (const secure of ['secureInbound', 'secureOutbound'] as const) {
      const inner = encrypter[secure].bind(encrypter);
      encrypter[secure] = async (connection, options) => {
        const secured = await inner(connection, options);
        readLengths(secured.connection);
        return secured;
      };
    }
    return encrypter;
  };
}

/**
 * Replaces the length decoder. While the length itself is incomplete it returns 1, so the reader waits for more data
 * than it has.
 */
export function readLengths(connection: object): void {
  const { decoder } = connection as Partial<Prefixed>;
  if (typeof decoder?.lengthDecoder !== 'function') return;
  decoder.lengthDecoder = (data) => (data.length < lengthBytes ? 1 : data.getUint16(0));
}

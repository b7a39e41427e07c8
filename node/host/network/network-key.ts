import { timingSafeEqual } from 'node:crypto';
import type { AbortOptions, MultiaddrConnection, StreamMessageEvent } from '@libp2p/interface';
import { preSharedKey } from '@libp2p/pnet';
import { networkKeyFile } from './key-files.ts';

/** No shorter than the transport's longest limit for a whole handshake, ms. */
const handshakeTimeoutMs = 15_000;
const chunkBytesMax = 64 * 1024;
export const nonceBytes = 24;
/** The first bytes of every dialler behind its nonce: the header of multistream-select, with its length. */
const greeting = Buffer.from('\x13/multistream/1.0.0\n');

interface Cipher {
  update(bytes: Uint8Array): Uint8Array;
  /** Frees its memory. */
  finalize(): void;
}

/** Fields of an encrypted connection that are missing in its public interface. */
interface Guarded {
  maxMessageSize?: number;
  inboundXor: Cipher;
  outboundXor: Cipher;
}

/** Replaces a released cipher: late data is discarded. */
const noCipher: Cipher = { update: () => new Uint8Array(0), finalize: () => {} };

/**
 * Encrypts a connection with a pre-shared key in base 16. The cipher below it (xsalsa20 1.2) keeps its state in
 * one WebAssembly memory of 640 KiB that all connections share. A single write that exceeds it makes one connection
 * grow the memory, which detaches it from the others; they grow it again in turn until the process ends at 64 MiB. So
 * the size of writes is limited, and each connection releases its share of the memory when it closes. The library does
 * not release it, and some 4,600 connections would fill the memory.
 */
export async function encryptWith(
  key: string,
  connection: MultiaddrConnection,
  options?: AbortOptions,
): Promise<MultiaddrConnection> {
  const protector = preSharedKey({ psk: networkKeyFile(key), timeout: handshakeTimeoutMs })();
  const guarded = (await protector.protect(connection, options)) as MultiaddrConnection;
  const parts = guarded as unknown as Guarded;
  parts.maxMessageSize = chunkBytesMax;
  if (connection.status === 'open') guarded.addEventListener('close', () => release(parts));
  else release(parts);
  return guarded;
}

/**
 * Encrypts an inbound connection with whichever of the keys the dialler uses, and closes it if that is none of them.
 * The bytes on the wire are those of a single key: both sides send a nonce, the dialler goes on with a known greeting,
 * and the listener says nothing else before it. So the listener can try each key on the greeting.
 */
export async function encryptWithAny(
  keys: readonly string[],
  connection: MultiaddrConnection,
  options: AbortOptions | undefined,
  onChosen: (key: string) => void,
): Promise<MultiaddrConnection> {
  const nonces = watchNonces(connection);
  const guarded = await encryptWith(keys[0] ?? '', connection, options);
  if (connection.status !== 'open') return guarded;
  const parts = guarded as unknown as Guarded;
  const XSalsa20 = parts.inboundXor.constructor as new (nonce: Uint8Array, key: Uint8Array) => Cipher;
  const cipherOf = (nonce: Uint8Array, key: string): Cipher => new XSalsa20(nonce, Buffer.from(key, 'hex'));
  let heard = Buffer.alloc(0);
  const isGreeting = (key: string): boolean => {
    const cipher = cipherOf(nonces.remote, key);
    const plain = cipher.update(heard.subarray(0, greeting.byteLength));
    cipher.finalize();
    return timingSafeEqual(plain, greeting);
  };
  const choose = (bytes: Uint8Array): Uint8Array => {
    heard = Buffer.concat([heard, bytes]);
    if (heard.byteLength < greeting.byteLength) return noCipher.update(bytes);
    const key = keys.find(isGreeting);
    if (key === undefined) {
      connection.abort(new Error('the peer has another network key'));
      return noCipher.update(bytes);
    }
    onChosen(key);
    parts.inboundXor = cipherOf(nonces.remote, key);
    parts.outboundXor = cipherOf(nonces.local, key);
    return parts.inboundXor.update(heard);
  };
  release(parts);
  parts.inboundXor = { ...noCipher, update: choose };
  connection.resume();
  return guarded;
}

/**
 * Notes the first bytes in both directions, since the library keeps the nonces to itself. Pauses the connection behind
 * them: the greeting may come in the same packet, and must wait for the right cipher.
 */
function watchNonces(connection: MultiaddrConnection): { local: Uint8Array; remote: Uint8Array } {
  const nonces = { local: new Uint8Array(0), remote: new Uint8Array(0) };
  const listen = ({ data }: StreamMessageEvent): void => {
    nonces.remote = Buffer.concat([nonces.remote, data.subarray()]).subarray(0, nonceBytes);
    if (nonces.remote.byteLength < nonceBytes) return;
    connection.removeEventListener('message', listen);
    connection.pause();
  };
  connection.addEventListener('message', listen);
  connection.send = (nonce) => {
    Reflect.deleteProperty(connection, 'send');
    nonces.local = Buffer.from(nonce.subarray());
    return connection.send(nonce);
  };
  return nonces;
}

function release(guarded: Guarded): void {
  guarded.inboundXor.finalize();
  guarded.outboundXor.finalize();
  guarded.inboundXor = noCipher;
  guarded.outboundXor = noCipher;
}

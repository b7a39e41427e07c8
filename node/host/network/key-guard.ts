import { timingSafeEqual } from 'node:crypto';
import type { AbortOptions, ConnectionProtector, MultiaddrConnection, StreamMessageEvent } from '@libp2p/interface';
import { preSharedKey } from '@libp2p/pnet';
import type { Multiaddr } from '@multiformats/multiaddr';
import { type KeyRing, mayConnect, ringOfFile } from '../../kernel/model/keys.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { networkKeyFile, readNetworkKey } from './key-files.ts';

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

/** A peer that resets a connection this soon has refused it, ms. */
const refusedWithinMs = 2_000;

/** One try of a dial. */
interface Attempt {
  key: string;
  /** Whether a node answered, and closed the connection when it had read the first encrypted bytes. */
  isWrongKey: boolean;
}

const placeOf = (address: Multiaddr): string => address.toString().replace(/\/p2p\/[^/]+$/, '');

/** Decides which network key a connection uses, and who may use which. */
export class KeyGuard {
  #ring: KeyRing;
  /** The dials in progress by address, because libp2p passes no options from a dial on to the protector. */
  readonly #attempts = new Map<string, Attempt>();
  readonly #keyOf = new WeakMap<MultiaddrConnection, string>();
  readonly #open = new Map<MultiaddrConnection, NodeId>();
  /** Called with the address of a node that accepted none of the keys, or closed the connection at once. */
  onRefused: (address: string) => void = () => {};

  /** Without a network key in the ring, the guard lets everybody pass. */
  constructor(ring: KeyRing) {
    this.#ring = ring;
  }

  get #newestFirst(): string[] {
    return this.#ring.network.map(({ key }) => key).reverse();
  }

  /** Changes the keys. Connections with an older key stay open only to `members`. */
  use(ring: KeyRing, members: readonly NodeId[]): void {
    this.#ring = ring;
    const [newest] = this.#newestFirst;
    const kept = new Set(members);
    for (const [connection, peer] of this.#open)
      if (this.#keyOf.get(connection) !== newest && !kept.has(peer)) connection.abort(new Error('its key is outdated'));
  }

  /** The protector for libp2p; undefined in a cluster without a network key. */
  get protector(): (() => ConnectionProtector) | undefined {
    if (this.#ring.network.length === 0) return undefined;
    return () => ({
      protect: (stream, options) => {
        const connection = stream as MultiaddrConnection;
        if (connection.direction === 'outbound') return encryptWith(this.#keyToDial(connection), connection, options);
        const keys = [...this.#newestFirst, ...this.#ring.former];
        return encryptWithAny(keys, connection, options, (key) => this.#keyOf.set(connection, key));
      },
    });
  }

  #keyToDial(connection: MultiaddrConnection): string {
    const attempt = this.#attempts.get(placeOf(connection.remoteAddr));
    const key = attempt?.key ?? this.#newestFirst[0] ?? '';
    this.#keyOf.set(connection, key);
    if (attempt === undefined) return key;
    let heardBytes = 0;
    const count = ({ data }: StreamMessageEvent): void => {
      heardBytes += data.byteLength;
      if (heardBytes > nonceBytes) connection.removeEventListener('message', count);
    };
    connection.addEventListener('message', count);
    const begunMs = performance.now();
    connection.addEventListener('close', ({ error }) => {
      attempt.isWrongKey ||= heardBytes === nonceBytes;
      // A peer that has the key judges the identity, which it learns at the end of the handshake.
      const isReset = ['ECONNRESET', 'EPIPE'].includes((error as NodeJS.ErrnoException | undefined)?.code ?? '');
      if (isReset && heardBytes > nonceBytes && performance.now() - begunMs < refusedWithinMs)
        this.onRefused(placeOf(connection.remoteAddr));
    });
    return key;
  }

  /** Whether a peer that has proved its identity may use the key of its connection. */
  admits(peer: NodeId, connection: MultiaddrConnection): boolean {
    if (this.#ring.network.length === 0) return true;
    if (connection.status !== 'open' || !mayConnect(this.#ring, this.#keyOf.get(connection) ?? '', peer)) return false;
    this.#open.set(connection, peer);
    connection.addEventListener('close', () => this.#open.delete(connection));
    return true;
  }

  /** Calls `open`, which dials these addresses, with one key after the other, until the peer has it. */
  async dial<T>(addresses: readonly Multiaddr[], open: () => Promise<T>): Promise<T> {
    const places = addresses.map(placeOf);
    const keys = this.#newestFirst;
    for (const [at, key] of keys.entries()) {
      const attempt = { key, isWrongKey: false };
      for (const place of places) this.#attempts.set(place, attempt);
      try {
        return await open();
      } catch (error) {
        if (!attempt.isWrongKey) throw error;
        if (at < keys.length - 1) continue;
        this.onRefused(places.join(', '));
        throw error;
      } finally {
        for (const place of places) if (this.#attempts.get(place) === attempt) this.#attempts.delete(place);
      }
    }
    return open();
  }
}

/** The guard of a node's key ring, or the content of a single key file; undefined for a network that is open to all. */
export type NetworkKey = KeyGuard | Uint8Array | undefined;

/** Throws if a file has no valid key. */
export const guardOf = (key: NetworkKey): KeyGuard =>
  key instanceof KeyGuard ? key : new KeyGuard(ringOfFile(key && readNetworkKey(key)));

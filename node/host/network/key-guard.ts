import type { ConnectionProtector, MultiaddrConnection, StreamMessageEvent } from '@libp2p/interface';
import type { Multiaddr } from '@multiformats/multiaddr';
import { type KeyRing, mayConnect, ringOfFile } from '../../kernel/model/keys.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { readNetworkKey } from './key-files.ts';
import { encryptWith, encryptWithAny, nonceBytes } from './network-key.ts';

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

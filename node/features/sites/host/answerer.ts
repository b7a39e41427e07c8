import { createHash } from 'node:crypto';
import type { Duplex } from 'node:stream';
import type { WebSocket } from 'ws';
import { type Channel, secure } from './channel.ts';
import type { Ask } from './link-node.ts';
import { type Callee, closeCodes, limits } from './protocol.ts';

/** Callers that have proved nothing yet. A new one replaces the oldest, so that silent ones keep nobody out. */
export const strangersMax = 128;
/** Each call costs a read at the leader, which must not crowd out the requests of users. */
const readsMax = 32;

export interface AnswererInit {
  ask: Ask;
  /** Where the site may reach this cluster. */
  addresses(relay: string | undefined): string[];
  /** The site has proved its key, and was welcomed. */
  accepted(channel: Channel, siteId: string, relay: string | undefined): void;
}

/** Home's side of a call: proves home's key, and then redeems an invitation or accepts a link. */
export class Answerer {
  readonly #init: AnswererInit;
  readonly #strangers = new Set<Duplex>();
  #reads = 0;

  constructor(init: AnswererInit) {
    this.#init = init;
  }

  /** `stream`: the bytes of `socket`. Never rejects. */
  async answer(socket: WebSocket, stream: Duplex, callee: Callee): Promise<void> {
    const [oldest] = this.#strangers;
    if (oldest !== undefined && this.#strangers.size >= strangersMax) this.#drop(oldest);
    this.#strangers.add(stream);
    const late = setTimeout(() => this.#drop(stream), limits.handshakeMs).unref();
    try {
      const code = await this.#converse(stream, callee);
      if (code !== undefined) socket.close(code);
    } catch {
      // The caller learns why, and anybody can cause this: it is not worth a line in the log.
      stream.destroy();
    } finally {
      clearTimeout(late);
      this.#strangers.delete(stream);
    }
  }

  stop(): void {
    for (const stream of this.#strangers) this.#drop(stream);
  }

  #drop(stream: Duplex): void {
    this.#strangers.delete(stream);
    stream.destroy();
  }

  /** Returns the code with which the WebSocket is to be closed, if the call ends before the handshake. */
  async #converse(stream: Duplex, { cluster, id }: Callee): Promise<number | undefined> {
    if (this.#reads >= readsMax) return closeCodes.later;
    this.#reads += 1;
    // A node that is cut off from its leader must not keep the site from calling another node.
    const found = await this.#init.ask({ type: 'siteKey', id, consistency: 'leader' });
    this.#reads -= 1;
    if (!found.ok || stream.destroyed) return closeCodes.later;
    const { homeKey, publicKey, relay } = found.result;
    if (found.result.cluster !== cluster) return closeCodes.otherCluster;
    if (homeKey === undefined) return closeCodes.unknown;
    const channel = await secure(stream, 'home', homeKey);
    const { type, secret } = await channel.receive();
    const isSite = type === 'link' && channel.peerKey === publicKey;
    const isJoin = type === 'join' && typeof secret === 'string';
    const code = isJoin ? await this.#redeem(id, secret, channel.peerKey) : isSite ? undefined : 'keyUnknown';
    if (code !== undefined) channel.sendControl({ type: 'refused', code });
    else channel.sendControl({ type: 'welcome', addresses: this.#init.addresses(relay) });
    if (isSite) this.#init.accepted(channel, id, relay);
    else channel.close('the call is over');
    return undefined;
  }

  /** Returns the code of the error, if the leader refuses. */
  async #redeem(id: string, secret: string, publicKey: string): Promise<string | undefined> {
    const secretHash = createHash('sha256').update(secret).digest('hex');
    const outcome = await this.#init.ask({ type: 'siteRedeem', id, secretHash, publicKey });
    return outcome.ok ? undefined : outcome.error.code;
  }
}

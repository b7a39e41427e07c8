import { type Message, TopicValidatorResult } from '@chainsafe/libp2p-gossipsub';
import type { Connection } from '@libp2p/interface';
import type { NodeId } from '../../kernel/wire/message.ts';
import { encodeFrames } from '../../lib/framing.ts';
import { directProtocol } from './link.ts';

/** Longest time for which a connection to a removed node stays open, ms. The notice needs a round trip before it leaves. */
const openMsMax = 500;
/** Time for the peer to read the notice, ms: it ignores what arrives together with the end of the connection. */
const readMs = 50;

/**
 * The nodes that the cluster has removed. A connection to one of them carries a single frame, the notice why, and is
 * closed then, whatever the peer does. The log limits the number of removed nodes.
 */
export class ShutOut {
  readonly #notices = new Map<NodeId, Uint8Array>();

  has(node: NodeId): boolean {
    return this.#notices.has(node);
  }

  add(node: NodeId, notice: Uint8Array): void {
    // The bytes may share a large buffer with other messages.
    this.#notices.set(node, notice.slice());
  }

  /** The score of a peer in gossipsub, which neither sends to a peer far below 0 nor reads what it sends. */
  readonly gossipScore = (node: NodeId): number => (this.has(node) ? -1e6 : 0);

  /** Keeps gossipsub from delivering and relaying what a removed node has written, whichever peer passes it on. */
  readonly validateGossip = (_peer: unknown, message: Message): TopicValidatorResult =>
    message.type === 'signed' && this.has(message.from.toString())
      ? TopicValidatorResult.Ignore
      : TopicValidatorResult.Accept;

  /** Ends the streams of a connection to a removed node, sends the notice, and closes the connection. */
  async dismiss(connection: Connection): Promise<void> {
    const notice = this.#notices.get(connection.remotePeer.toString());
    if (notice === undefined) return;
    const close = (): void => connection.abort(removed());
    setTimeout(close, openMsMax).unref();
    for (const stream of connection.streams) stream.abort(removed());
    try {
      const stream = await connection.newStream(directProtocol, { signal: AbortSignal.timeout(openMsMax) });
      stream.send(encodeFrames([notice]));
      setTimeout(close, readMs).unref();
    } catch {
      close();
    }
  }
}

const removed = (): Error => new Error('the node was removed from the cluster');

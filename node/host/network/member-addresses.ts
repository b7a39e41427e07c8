import { type Message, TopicValidatorResult } from '@chainsafe/libp2p-gossipsub';
import {
  type ComponentLogger,
  type Connection,
  type Libp2pEvents,
  type PeerId,
  type PeerStore,
  serviceCapabilities,
  type TypedEventTarget,
} from '@libp2p/interface';
import type { NodeId } from '../../kernel/wire/message.ts';
import { encodeFrames } from '../../lib/framing.ts';
import { directProtocol } from './link.ts';

/** An address at which another node answered is not dialled for the member for this time: each try costs a handshake. */
const replacedPauseMs = 30_000;

export const isLoopback = (address: string): boolean => /^\/(ip4\/127\.|ip6\/::1\/)/.test(address);

/** What earlier dials have shown of a member that announces this list. */
interface Tried {
  list: string;
  /** The address at which the member answered last. */
  answered?: string;
  /** Where the search among all addresses goes on. */
  untried?: string;
  /** Whether the next dial goes on with the search, although an address has answered before. */
  searches?: boolean;
}

/**
 * Chooses the addresses at which members are dialled. An address that never answers cannot be told from a slow handshake,
 * so each has the whole time limit of a dial, and a later dial goes on where one ran out of time. Every second dial begins
 * with the address that answered last, since that one is silent too during a partition.
 */
export class MemberAddresses {
  readonly #tried = new Map<NodeId, Tried>();
  readonly #replaced = new Set<string>();

  /** Returns the addresses for a dial: in the announced order, with loopback last, from the one whose turn it is. */
  inOrder(node: NodeId, announced: readonly string[]): string[] {
    const sorted = announced.toSorted((a, b) => Number(isLoopback(a)) - Number(isLoopback(b)));
    const { answered, untried, searches } = this.#triedOf(node, announced);
    const first = searches ? untried : (answered ?? untried);
    const from = first === undefined ? 0 : sorted.indexOf(first);
    const rotated = [...sorted.slice(from), ...sorted.slice(0, from)];
    return rotated.filter((address) => !this.#replaced.has(`${node} ${address}`));
  }

  onAnswered(node: NodeId, announced: readonly string[], address: string): void {
    if (announced.length > 1) this.#tried.set(node, { list: announced.join(), answered: address });
  }

  /** Notes that a dial ran out of time before it came to the address `next`. */
  onTimeUp(node: NodeId, announced: readonly string[], next: string): void {
    const tried = this.#triedOf(node, announced);
    const hasSearched = tried.searches || tried.answered === undefined;
    this.#tried.set(node, { ...tried, untried: hasSearched ? next : (tried.untried ?? next), searches: !hasSearched });
  }

  #triedOf(node: NodeId, announced: readonly string[]): Tried {
    const tried = this.#tried.get(node);
    const list = announced.join();
    return tried?.list === list ? tried : { list };
  }

  /** Notes that another node answered at an address of a member. */
  onReplaced(node: NodeId, address: string): void {
    const key = `${node} ${address}`;
    this.#replaced.add(key);
    setTimeout(() => this.#replaced.delete(key), replacedPauseMs).unref();
  }

  forget(node: NodeId): void {
    this.#tried.delete(node);
  }
}

/** Time in which gossipsub notices that its streams over a closed connection have ended, ms. */
const closedAfterMs = 100;

interface Components {
  connectionManager: { getConnections(peer: PeerId): Connection[] };
  events: TypedEventTarget<Libp2pEvents>;
  peerStore: PeerStore;
  logger: ComponentLogger;
}

/**
 * A libp2p service that tells the others which protocols each new peer speaks, without asking it: all nodes run the same
 * program. With the identify protocol, both ends of each connection open a stream and check a signature for that, and many
 * nodes that joined together took a tenth longer.
 */
export const knownProtocols =
  (protocols: readonly string[]) =>
  ({ connectionManager, events, peerStore, logger }: Components): object => {
    const log = logger.forComponent('conclave:protocols');
    const introduce = async (connection: Connection): Promise<void> => {
      const { remotePeer: peerId } = connection;
      // The store has to know the peer: it is asked when the connection closes.
      await peerStore.merge(peerId, { protocols: [...protocols] });
      events.safeDispatchEvent('peer:identify', {
        detail: { peerId, connection, protocols: [...protocols], listenAddrs: [] },
      });
    };
    const tryToIntroduce = (connection: Connection): void => {
      introduce(connection).catch((error: unknown) => log.error('the protocols of a peer were not stored - %e', error));
    };
    events.addEventListener('connection:open', ({ detail }) => tryToIntroduce(detail));
    // Of two connections to a peer, gossip may have used the one that closed.
    events.addEventListener('connection:close', ({ detail: { remotePeer } }) => {
      const useAnother = (): void => {
        const [open] = connectionManager.getConnections(remotePeer).filter(({ status }) => status === 'open');
        if (open !== undefined) tryToIntroduce(open);
      };
      setTimeout(useAnother, closedAfterMs).unref();
    });
    // Gossipsub does not start without a service that identifies peers.
    return { [serviceCapabilities]: ['@libp2p/identify'] };
  };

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

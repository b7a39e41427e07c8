import {
  type ComponentLogger,
  type Connection,
  type Libp2pEvents,
  type PeerId,
  type PeerStore,
  serviceCapabilities,
  type TypedEventTarget,
} from '@libp2p/interface';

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

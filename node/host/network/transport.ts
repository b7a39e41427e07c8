import { gossipsub } from '@chainsafe/libp2p-gossipsub';
import type { Connection, Ed25519PrivateKey, MultiaddrConnection, PeerId, Stream } from '@libp2p/interface';
import { peerIdFromString } from '@libp2p/peer-id';
import { tcp } from '@libp2p/tcp';
import { isPrivate } from '@libp2p/utils';
import { type Multiaddr, multiaddr } from '@multiformats/multiaddr';
import { createLibp2p } from 'libp2p';
import { frameBytesMax } from '../../kernel/interface/codec.ts';
import type { Precedence } from '../../kernel/wire/flow-control.ts';
import type { NodeId, Topic } from '../../kernel/wire/message.ts';
import { encodeFrames } from '../../lib/framing.ts';
import type { Transport, TransportEvents } from '../runner/ports.ts';
import { everySecond } from './every-second.ts';
import { FrameReader, WaitingFrames } from './frame.ts';
import { HostNames, hasName, placesOf, withoutUnknownNames } from './host-names.ts';
import type { DialResult, JoinAttempt } from './join-attempt.ts';
import { type JoinHandler, withJoinPreamble } from './join-preamble.ts';
import { guardOf, type KeyGuard, type NetworkKey } from './key-guard.ts';
import { directProtocol, Link, type LinkEvents, SendTurns } from './link.ts';
import { isLoopback, knownProtocols, MemberAddresses, ShutOut } from './member-addresses.ts';
import { noiseCrypto, noiseWithLengths } from './noise.ts';
import { yamuxWithSizedWindows } from './window-updates.ts';

export interface TransportInit {
  identity: Ed25519PrivateKey;
  /** Multiaddrs to listen on. */
  listen: readonly string[];
  /** Multiaddrs at which other nodes reach this one. If empty, the listening addresses are announced. */
  announce: readonly string[];
  /** Pre-shared key of the network. If it is set, a peer without it cannot complete the handshake. */
  networkKey: NetworkKey;
  /** Serves hosts that have no network key yet and ask to join. */
  onJoin?: JoinHandler;
  /** See `Link`. */
  answerMsMax?: number;
  /** Default: the system's resolver. */
  names?: HostNames;
  onJoinAttempt?: (attempt: JoinAttempt) => void;
}

/** The configured addresses cannot be listened on. */
export class ListenFailed extends Error {
  override readonly name = 'ListenFailed';

  constructor(reason: string) {
    super(
      `CONCLAVE_LISTEN has an address that cannot be listened on: ${reason}. Nothing was started. ` +
        'Free that port, or set CONCLAVE_LISTEN to an address of this machine with a free one.',
    );
  }
}

const dialTimeoutMs = 3_000;
/**
 * Highest factor for time limits. On an overloaded machine a handshake that times out is wasted work, and the connection
 * that it closes makes the other end suspect this node.
 */
const stretchMax = 5;
/** The limits of libp2p cannot be changed later, so they allow for that factor; each dial has its own limit within them. */
const handshakeMsMax = dialTimeoutMs * stretchMax;
/**
 * The most dials that may be in their handshake at a time. A handshake costs both sides some 10 ms of processor time:
 * if many nodes began many at once, all of them would time out.
 */
const freshDialsMax = 2;
/**
 * A dial that takes longer than this most likely waits for a peer that does not answer, which costs nothing, so the
 * next dial begins beside it. On a busy machine handshakes are slower: the limit is at least twice their recent
 * duration.
 */
const freshMsMin = 100;
const freshMsMax = 1_000;
const dialsMax = (freshDialsMax * dialTimeoutMs) / freshMsMin;
/** More than there are members and join addresses, so that each gets its turn. */
const dialQueueMax = 2_048;
/** The most private addresses before the public ones: a profile has room for eight, and a host may have many bridges. */
const privateFirstMax = 6;
/**
 * A join address that led to a node is not dialled again for this time. Behind a load balancer the next dial may reach
 * another node.
 */
const reachedPauseMs = 2_000;
/**
 * The most addresses of one DNS name that are dialled at a time. One connected node is enough to learn of the others.
 */
const placesAtOnceMax = 8;
const stopTimeoutMs = 1_000;
/** Two connections to a peer within this time come from both sides dialling at the same moment. */
const staleAfterMs = 2_000;
/** When a newer connection arrives, the peer has this time to answer on the older one. */
const replacedMsMax = 1_000;
const linkRetryMs = 10;
/** The most links that are probed at a time. A probe takes some 0.5 ms. */
const askedAtOnceMax = 10;
const linkFailuresMax = 5;
const gossipBytesMax = 64 * 1024;
const connectionsMax = 1_000;
/** One version of gossipsub that the library knows is enough: it agrees with each peer on the newest common one. */
const gossipProtocol = '/meshsub/1.2.0';
const topics: Record<Topic, string> = { members: 'conclave/1/members', load: 'conclave/1/load' };

/** `run` resolves with whether a node answered. */
interface Dial {
  key: string;
  run: () => Promise<boolean>;
}

type Libp2p = Awaited<ReturnType<typeof create>>;

const keyOfGossip = (from: Uint8Array | undefined, sequence: Uint8Array | undefined): string =>
  Buffer.concat([from ?? new Uint8Array(), sequence ?? new Uint8Array()]).toString('latin1');

/**
 * Creates the libp2p node. Its own reconnecting, pruning and peer scoring are off, because the core decides about
 * peers.
 */
function create(
  { identity, listen, announce, onJoin }: TransportInit,
  names: HostNames,
  shutOut: ShutOut,
  guard: KeyGuard,
) {
  const dialOpts = { keepAlive: true, lookup: names.lookup };
  const isDenied = (peer: PeerId, connection: MultiaddrConnection): boolean =>
    peer.type !== 'Ed25519' || !guard.admits(peer.toString(), connection);
  return createLibp2p({
    start: false,
    privateKey: identity,
    addresses: { listen: [...listen], announce: [...announce] },
    transports: [tcp({ dialOpts })],
    connectionEncrypters: [noiseWithLengths({ crypto: noiseCrypto })],
    streamMuxers: [yamuxWithSizedWindows()],
    ...(guard.protector && { connectionProtector: withJoinPreamble(guard.protector, onJoin) }),
    connectionGater: {
      denyDialMultiaddr: () => false,
      denyInboundEncryptedConnection: isDenied,
      denyOutboundEncryptedConnection: isDenied,
    },
    connectionMonitor: { enabled: false },
    connectionManager: {
      maxConnections: connectionsMax,
      // A silent client occupies one of these until the upgrade timeout.
      maxIncomingPendingConnections: 2_000,
      inboundUpgradeTimeout: handshakeMsMax,
      inboundConnectionThreshold: 1_000,
      reconnectRetries: 0,
      dialTimeout: handshakeMsMax,
      addressDialTimeout: handshakeMsMax,
      maxParallelDials: dialsMax,
      connectionCloseTimeout: 500,
    },
    services: {
      protocols: knownProtocols([gossipProtocol]),
      // `getMultiaddrs` leaves out public addresses until a service has verified them, and no such service runs here.
      listeners: ({ transportManager }: { transportManager: { getAddrs(): Multiaddr[] } }) => ({
        addresses: () => transportManager.getAddrs(),
      }),
      pubsub: gossipsub({
        emitSelf: false,
        allowPublishToZeroTopicPeers: true,
        fallbackToFloodsub: false,
        // The tags only guide the pruning of connections, and each is a write to the store of peers.
        tagMeshPeers: false,
        // A message goes to a few peers, which forward it, and not to all at once: each copy costs its receiver
        // processor time.
        floodPublish: false,
        D: 4,
        Dlo: 3,
        Dhi: 6,
        Dscore: 2,
        // Message ids are announced to one more peer at each heartbeat, not to six. A missed load report is repaired by
        // the nodes' digests, and a suspicion is repeated anyway.
        Dlazy: 1,
        gossipFactor: 0,
        // Without it, the signature of every copy is verified again, which costs more than all the rest of gossip. Only
        // the ids of valid messages are remembered.
        fastMsgIdFn: ({ from, seqno }) => keyOfGossip(from, seqno),
        maxInboundDataLength: 4 * gossipBytesMax,
        // Many nodes behind one IP address are normal here. The default score would exclude them.
        scoreParams: { IPColocationFactorWeight: 0, behaviourPenaltyWeight: 0, appSpecificScore: shutOut.gossipScore },
      }),
    },
  });
}

/**
 * The network of a running node: libp2p over TCP, one long-lived outgoing stream to each peer for direct frames, and
 * gossipsub for topics.
 */
class Libp2pTransport implements Transport {
  readonly self: NodeId;
  readonly #libp2p: Libp2p;
  readonly #names: HostNames;
  readonly #onJoinAttempt: TransportInit['onJoinAttempt'];
  readonly #guard: KeyGuard;
  readonly #announce: readonly string[];
  readonly #answerMsMax: number | undefined;
  readonly #links = new Map<NodeId, Link>();
  readonly #turns = new SendTurns();
  readonly #waitingFrames = new WaitingFrames();
  readonly #connectedNodes = new Set<NodeId>();
  readonly #shutOut: ShutOut;
  /** Consecutive failures of the stream to a peer. */
  readonly #failures = new Map<NodeId, number>();
  readonly #dialKeys = new Set<string>();
  readonly #memberAddresses = new MemberAddresses();
  /**
   * Listening addresses of connected nodes. Only addresses with the IP address of the node's connection are trusted.
   */
  readonly #homes = new Map<string, NodeId>();
  /** Addresses at which some node answered recently. */
  readonly #reachedPlaces = new Set<string>();
  #dials: Dial[] = [];
  #freshDials = 0;
  #stretch = 1;
  /** Moving average of the duration of successful dials. */
  #handshakeMs = 0;
  #events: TransportEvents | undefined;
  #stopLooking: (() => void) | undefined;
  #isStopped = false;

  constructor(
    libp2p: Libp2p,
    names: HostNames,
    shutOut: ShutOut,
    guard: KeyGuard,
    { announce, answerMsMax, onJoinAttempt }: TransportInit,
  ) {
    this.#libp2p = libp2p;
    this.#names = names;
    this.#shutOut = shutOut;
    this.#onJoinAttempt = onJoinAttempt;
    this.#guard = guard;
    this.#announce = announce;
    this.#answerMsMax = answerMsMax;
    this.self = libp2p.peerId.toString();
  }

  addresses(): string[] {
    if (this.#announce.length > 0) return [...this.#announce];
    const all = this.#libp2p.services.listeners.addresses();
    const loopback = all.map(String).filter(isLoopback);
    const local = all.filter((one) => isPrivate(one) && !isLoopback(String(one)));
    // Other nodes dial in this order, so they use a private network where there is one.
    const ordered = local.toSpliced(privateFirstMax, 0, ...all.filter((one) => !isPrivate(one)));
    return [...new Set([...ordered.map(String), ...loopback])];
  }

  async start(events: TransportEvents): Promise<void> {
    this.#events = events;
    const limit = { maxInboundStreams: 16, maxOutboundStreams: 16 };
    await this.#libp2p.handle(directProtocol, (stream, connection) => this.#onStream(stream, connection), limit);
    this.#libp2p.addEventListener('connection:open', ({ detail }) => this.#onOpen(detail));
    this.#libp2p.addEventListener('connection:close', ({ detail }) => this.#onClose(detail));
    const { pubsub } = this.#libp2p.services;
    pubsub.addEventListener('message', ({ detail }) => {
      const topic = (Object.keys(topics) as Topic[]).find((name) => topics[name] === detail.topic);
      if (topic === undefined || detail.type !== 'signed' || detail.data.byteLength > gossipBytesMax) return;
      events.gossip(detail.from.toString(), topic, detail.data);
    });
    for (const topic of Object.values(topics)) pubsub.topicValidators.set(topic, this.#shutOut.validateGossip);
    await this.#open();
    for (const topic of Object.values(topics)) pubsub.subscribe(topic);
    this.#stopLooking = everySecond(() => {
      this.#waitingFrames.expire(performance.now() - dialTimeoutMs * this.#stretch);
      let dialCount = 0;
      for (const link of this.#links.values()) if (link.look() && ++dialCount >= askedAtOnceMax) break;
    });
  }

  async #open(): Promise<void> {
    try {
      await this.#libp2p.start();
    } catch (error) {
      const { name, message } = error as Error;
      throw name === 'UnsupportedListenAddressesError' ? new ListenFailed(whyNoListener(message)) : error;
    }
  }

  // ---- connections ----

  #onOpen(connection: Connection): void {
    if (this.#isStopped) return;
    const node = connection.remotePeer.toString();
    if (this.#shutOut.has(node)) return void this.#shutOut.dismiss(connection);
    let link = this.#links.get(node);
    if (link === undefined) {
      const events: LinkEvents = {
        up: () => this.#onUp(node),
        failed: (over, how) => this.#onLinkFailed(node, over, how === 'notOpened'),
      };
      link = new Link(events, this.#turns, this.#answerMsMax, () => this.#stretch);
      this.#links.set(node, link);
    }
    const { connection: before, connectedMs } = link;
    void link.open(connection);
    // A node does not dial a peer that it is connected to. So either the peer has lost the old connection, or another
    // process has the same identity, which must not replace a peer that still answers.
    if (before !== undefined && performance.now() - connectedMs > staleAfterMs) link.ask(replacedMsMax);
  }

  locate(node: NodeId, addresses: readonly string[]): void {
    const { connection } = this.#links.get(node) ?? {};
    if (connection === undefined) return;
    const host = hostOf(connection.remoteAddr.toString());
    for (const address of addresses.slice(0, 8)) if (hostOf(address) === host) this.#homes.set(address, node);
  }

  #onUp(node: NodeId): void {
    this.#failures.delete(node);
    this.#reportConnected(node);
  }

  #reportConnected(node: NodeId): void {
    if (this.#connectedNodes.has(node) || !this.#links.has(node)) return;
    this.#connectedNodes.add(node);
    this.#events?.connected(node);
    for (const frame of this.#waitingFrames.take(node)) this.send(node, frame);
  }

  /**
   * Reopens a failed stream, with exponential backoff. `triesNext`: over the next connection, since a dead one may still
   * count as open. Otherwise the link keeps its connection, as another one may lead to a second process with the same
   * identity. After too many failures the peer is disconnected.
   */
  #onLinkFailed(node: NodeId, failed: Connection, triesNext: boolean): void {
    const failures = (this.#failures.get(node) ?? 0) + 1;
    this.#failures.set(node, failures);
    if (failures > linkFailuresMax) {
      this.hangUp(node);
      return;
    }
    const reopen = () => {
      const link = this.#links.get(node);
      if (link === undefined || this.#isStopped) return;
      const open = this.#libp2p.getConnections(failed.remotePeer).filter(({ status }) => status === 'open');
      const next = open[open.findIndex(({ id }) => id === failed.id) + (triesNext ? 1 : 0)] ?? open[0];
      if (next === undefined) this.#drop(node);
      else void link.open(next);
    };
    setTimeout(reopen, linkRetryMs * 2 ** (failures - 1)).unref();
  }

  #onClose(connection: Connection): void {
    const node = connection.remotePeer.toString();
    const link = this.#links.get(node);
    if (link === undefined) return;
    const rest = this.#libp2p
      .getConnections(connection.remotePeer)
      .filter((other) => other.id !== connection.id && other.status === 'open');
    const [other] = rest;
    if (other === undefined) this.#drop(node);
    else if (link.connection?.id === connection.id) {
      link.close();
      void link.open(other);
    }
  }

  #drop(node: NodeId): void {
    this.#links.get(node)?.close();
    this.#links.delete(node);
    this.#failures.delete(node);
    for (const [place, there] of this.#homes) if (there === node) this.#homes.delete(place);
    if (this.#connectedNodes.delete(node)) this.#events?.disconnected(node);
  }

  #onStream(stream: Stream, connection: Connection): void {
    const from = connection.remotePeer.toString();
    if (this.#shutOut.has(from)) return stream.abort(new Error('the node was removed from the cluster'));
    stream.inactivityTimeout = Number.MAX_SAFE_INTEGER;
    const reader = new FrameReader(frameBytesMax, (frame) => {
      // Data that is still buffered when the connection closes would arrive after `disconnected`, so it is ignored.
      if (connection.status !== 'open') return;
      // Each direction has its own stream, so a frame can arrive before the outgoing one is open.
      this.#reportConnected(from);
      // The handler of an earlier frame of the same read may have disconnected the peer.
      if (this.#connectedNodes.has(from)) this.#events?.frame(from, frame);
    });
    stream.addEventListener('message', ({ data }) => {
      this.#links.get(from)?.heard(connection);
      try {
        if (data instanceof Uint8Array) reader.push(data);
        else for (const chunk of data) reader.push(chunk);
      } catch (error) {
        // Nothing after an oversized frame can be read, so the peer has to reconnect.
        connection.abort(error as Error);
      }
    });
  }

  // ---- commands of the node ----

  stretchTimeouts(factor: number): void {
    this.#stretch = Math.min(stretchMax, Math.round(factor));
  }

  dial(node: NodeId, addresses: readonly string[]): void {
    const announced = addresses.slice(0, 8);
    if (this.#connectedNodes.has(node) || this.#memberAddresses.inOrder(node, announced).length === 0) return;
    this.#queueDial(node, () => this.#dialMember(node, announced));
  }

  /** Tries one address after the other, and begins none after the time limit of a dial. */
  async #dialMember(node: NodeId, announced: readonly string[]): Promise<boolean> {
    // The peer may have connected while the dial was queued.
    if (this.#connectedNodes.has(node)) return false;
    const usable = await withoutUnknownNames(this.#memberAddresses.inOrder(node, announced), this.#names);
    const limit = AbortSignal.timeout(dialTimeoutMs * this.#stretch);
    for (const address of usable) {
      if (limit.aborted) {
        this.#memberAddresses.onTimeUp(node, announced, address);
        return false;
      }
      try {
        await this.#connect(multiaddr(`${address}/p2p/${node}`));
        this.#memberAddresses.onAnswered(node, announced, address);
        return true;
      } catch (error) {
        if (isReplaced(error as Error)) this.#memberAddresses.onReplaced(node, address);
      }
    }
    return false;
  }

  /**
   * Dials a join address. A DNS name is resolved each time, and each of its IP addresses is a dial of its own, as there
   * may be a node at each.
   */
  dialAddress(address: string): void {
    if (!hasName(address)) void this.#dialPlaces(address, [address]);
    else {
      this.#queueDial(address, async () => {
        await placesOf(address, this.#names).then(
          (places) => void this.#dialPlaces(address, places),
          (error: Error) => void this.#dialPlaces(address, [], error),
        );
        return false;
      });
    }
  }

  /**
   * Dials the IP addresses of a join address, except those of connected nodes. Reports `dialFailed` if none leads to
   * another node.
   */
  async #dialPlaces(address: string, places: readonly string[], lookupError?: Error): Promise<void> {
    const missing = places.filter((place) => !this.#homes.has(place) && !this.#reachedPlaces.has(place));
    const results = await Promise.all(missing.slice(0, placesAtOnceMax).map((place) => this.#dialPlace(place)));
    const resultOf = (place: string): DialResult =>
      missing.includes(place) ? results[missing.indexOf(place)] : 'reached';
    this.#onJoinAttempt?.({ address, places: new Map(places.map((place) => [place, resultOf(place)])), lookupError });
    if (missing.length < places.length || results.includes('reached') || results.includes(undefined)) return;
    const found = results.includes('unreachable') ? 'unreachable' : 'self';
    this.#events?.dialFailed(address, places.length === 0 ? 'unresolved' : found);
  }

  #dialPlace(place: string): Promise<DialResult> {
    return new Promise((resolve) => {
      const dial = async (): Promise<boolean> => {
        // The node there may have connected while the dial was queued.
        const isConnected = this.#homes.has(place);
        const result = isConnected ? 'reached' : await this.#reach(place);
        resolve(result);
        return result === 'reached' && !isConnected;
      };
      if (this.addresses().includes(place)) resolve('self');
      else if (!this.#queueDial(place, dial)) resolve(undefined);
    });
  }

  #connect(target: Multiaddr): Promise<Connection> {
    return this.#guard.dial([target], () =>
      this.#libp2p.dial(target, { signal: AbortSignal.timeout(dialTimeoutMs * this.#stretch) }),
    );
  }

  async #reach(place: string): Promise<DialResult> {
    try {
      await this.#connect(multiaddr(place));
      this.#reachedPlaces.add(place);
      setTimeout(() => this.#reachedPlaces.delete(place), reachedPauseMs).unref();
      return 'reached';
    } catch (error) {
      // All nodes may have the same list of join addresses, which then includes their own.
      return /dial self/i.test((error as Error).message) ? 'self' : 'unreachable';
    }
  }

  /**
   * Returns whether the dial was queued: not if one with the same key is in progress, the queue is full or the node
   * stops.
   */
  #queueDial(key: string, run: Dial['run']): boolean {
    if (this.#isStopped || this.#dialKeys.has(key) || this.#dials.length >= dialQueueMax) return false;
    this.#dialKeys.add(key);
    this.#dials.push({ key, run });
    this.#nextDial();
    return true;
  }

  #nextDial(): void {
    while (this.#freshDials < freshDialsMax && !this.#isStopped) {
      const dial = this.#dials.shift();
      if (dial === undefined) return;
      this.#freshDials += 1;
      let isFresh = true;
      const letOthers = () => {
        if (!isFresh) return;
        isFresh = false;
        this.#freshDials -= 1;
        this.#nextDial();
      };
      const timer = setTimeout(letOthers, Math.min(freshMsMax, Math.max(freshMsMin, 2 * this.#handshakeMs)));
      const begunMs = performance.now();
      const over = (isAnswered: boolean) => {
        if (isAnswered) this.#handshakeMs += (performance.now() - begunMs - this.#handshakeMs) / 4;
        clearTimeout(timer);
        this.#dialKeys.delete(dial.key);
        letOthers();
      };
      // A failed dial is not reported: the caller retries.
      dial.run().then(over, () => over(false));
    }
  }

  hangUp(node: NodeId): void {
    for (const connection of this.#libp2p.getConnections(peerIdFromString(node))) {
      connection.abort(new Error('hung up'));
    }
    this.#drop(node);
  }

  shutOut(node: NodeId, notice: Uint8Array): void {
    if (this.#shutOut.has(node)) return;
    this.#shutOut.add(node, notice);
    this.#memberAddresses.forget(node);
    this.#drop(node);
    // The id comes from an operator, and need not be a valid one.
    const isToNode = ({ remotePeer }: Connection): boolean => remotePeer.toString() === node;
    for (const connection of this.#libp2p.getConnections().filter(isToNode)) void this.#shutOut.dismiss(connection);
  }

  send(node: NodeId, bytes: Uint8Array, waits = false, precedence: Precedence = 'normal'): void {
    if (this.#connectedNodes.has(node)) this.#links.get(node)?.send(bytes, precedence);
    else if (waits) this.#waitingFrames.add(node, bytes, performance.now());
  }

  sendBeside(node: NodeId, bytes: Uint8Array): void {
    const used = this.#links.get(node)?.connection;
    for (const connection of this.#libp2p.getConnections(peerIdFromString(node))) {
      if (connection.id === used?.id || connection.status !== 'open') continue;
      connection
        .newStream(directProtocol, { signal: AbortSignal.timeout(dialTimeoutMs) })
        .then((stream) => {
          stream.send(encodeFrames([bytes]));
          return stream.close();
        })
        // The connection may have closed; the message is best effort.
        .catch(() => {});
    }
  }

  publish(topic: Topic, bytes: Uint8Array): void {
    if (this.#isStopped || bytes.byteLength > gossipBytesMax) return;
    // Gossip may be lost; what must arrive is sent directly.
    this.#libp2p.services.pubsub.publish(topics[topic], bytes).catch(() => {});
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#stopLooking?.();
    this.#dials = [];
    for (const link of this.#links.values()) link.close();
    for (const connection of this.#libp2p.getConnections()) connection.abort(new Error('this node stops'));
    const timeout = new Promise<void>((resolve) => setTimeout(resolve, stopTimeoutMs).unref());
    await Promise.race([Promise.resolve(this.#libp2p.stop()).catch(() => {}), timeout]);
  }
}

/** The part of a multiaddr that names the host, such as `/ip4/10.0.0.7`. */
const hostOf = (address: string): string => address.split('/', 3).join('/');

/** Whether another node than the expected one answered. */
const isReplaced = (error: Error): boolean => /does not match expected remote peer id/.test(error.message);

/** Extracts the lines with an address and its problem from an error text that also contains stack traces. */
function whyNoListener(text: string): string {
  const lines = text.split('\n').map((line) => line.trim());
  return lines.filter((line) => line.startsWith('/')).join('; ') || (lines[0] ?? '');
}

/**
 * Creates the transport. Its `start` opens the network, or rejects with `ListenFailed`. Rejects if a key is invalid.
 */
export async function createTransport(init: TransportInit): Promise<Transport> {
  const { names = new HostNames() } = init;
  const shutOut = new ShutOut();
  const guard = guardOf(init.networkKey);
  return new Libp2pTransport(await create(init, names, shutOut, guard), names, shutOut, guard, init);
}

import { delayAfter } from '../../lib/backoff.ts';
import { type Context, reportLocally } from '../interface/context.ts';
import type { DialFailure } from '../interface/event.ts';
import { limits, logVersionOf } from '../model/settings.ts';
import type { Contact, MessageOf, NodeId, Profile } from '../wire/message.ts';
import { heldMsMax } from './admission-batches.ts';
import { DialBackoff, UnreachedMembers } from './dialing.ts';
import { Overlay } from './overlay.ts';

const strangerKeptMs = 60_000;
const contactsSentMax = 256;
const namesToldMax = 8;
/**
 * With this many connections a node learns of the others through its peers. It then dials join addresses less often,
 * only to find nodes that no peer has met.
 */
const peersEnough = 3;
/**
 * Join addresses that are dialled at once, and the pause before the next ones, ms. A few answers make the rest
 * needless.
 */
const joinDialsMax = 2;
const joinPauseMs = 200;
/** Longest time for which a node that waits for a batch keeps only one connection, ms. */
const singlePeerMs = heldMsMax + 3_000;
/** Pause between two dials of neighbours in a large cluster, ms per member: all nodes together make 20 a second. */
const linkPauseMs = 50;
/** Longest such pause before the dial of a suspected neighbour, ms: only a connection ends the suspicion. */
const suspectPauseMs = 2_500;
/**
 * Nodes that found a cluster of many connect to this many of them, those with the lowest ids. One of these founds the
 * cluster.
 */
const foundersMet = 3;
/** Longest time for which a node that could not be reached on demand counts as out of reach, ms. */
const outOfReachMsMax = 10_000;
/** Longest pause between two dials of a peer by a node that is not admitted yet, ms. */
const redialPauseMsMax = 5_000;

const dialFailureTexts: Record<DialFailure, (address: string) => string> = {
  unreachable: (address) =>
    `cannot reach the join address ${address}. Nothing was changed; it is tried again until a node answers. ` +
    'See that a node listens there, that the address is right, and that both have the same network key',
  self: (address) =>
    `the join address ${address} leads only to this node itself. Nothing was changed; it is tried again until another node ` +
    'answers. Start the other nodes. A DNS name that stands for all nodes must have the address of each, also of those that are ' +
    'not ready yet',
  unresolved: (address) =>
    `the DNS name in the join address ${address} has no address. Nothing was changed; it is looked up again until a node ` +
    'answers. See that the name is right. It must lead to nodes that are not ready yet, too: a headless service of Kubernetes ' +
    'does so with "publishNotReadyAddresses: true"',
};

/** What a node tells a peer about its incarnation and about the disks of both. */
export type Introduction = Pick<
  MessageOf<'hello'>,
  'incarnation' | 'start' | 'votes' | 'knownDisk' | 'firstFound' | 'unconfirmed' | 'joinKey'
>;

/** What other parts of this node know about its peers. */
export interface PeerFacts {
  /** The parts of a `hello` to a node that `Peers` does not know. */
  introduction(to: NodeId): Introduction;
  /** Whether any member suspects a node to be dead. */
  isSuspected(node: NodeId): boolean;
}

/** A connected node that has introduced itself. */
export interface Peer {
  node: NodeId;
  boot: number;
  profile: Profile;
  /** Cluster that the node belongs to; empty when it has none yet. */
  cluster: string;
  /** The node waits for a cluster to join and founds none. */
  joinsOnly: boolean;
}

interface KnownPeer {
  /** Name from the node's last `hello`; empty before the first one. */
  name: string;
  addresses: string[];
  /** Boot number of the start that has these addresses; 0 when unknown. */
  boot: number;
  /** Start of the pause before the next dial, ms: mostly the time of the last dial. */
  dialledMs: number;
  /** When the connection was lost, or when this node first heard of the other one, ms. */
  lostMs: number;
  /** Whether the node founds no cluster, as far as this one knows. */
  joinsOnly: boolean;
  /** Number of dials on demand since the last connection, and when the last of them began, ms. */
  calls: number;
  calledMs: number;
}

/**
 * The connected and the known nodes, and the loop that dials missing nodes until they answer: those to which this node
 * keeps a connection (`Overlay`). Of two nodes the one with the lower id dials; the other one dials, too, when that has
 * not worked for a while, and in a small cluster once after a restart or a lost quorum. At most `contactsMax` nodes
 * are known.
 *
 * A handshake costs each side about 10 ms of processor time, and each pair of nodes needs one. Where many nodes start
 * together, no pair may make two: an address is not dialled while the node that announces it is connected.
 */
export class Peers {
  readonly #context: Context;
  /** The join addresses, each with the time of its last dial, ms. The address that has waited longest comes first. */
  #join: { readonly address: string; dialledMs: number }[];
  readonly #joinsOnly: boolean;
  /** 0 from this node's admission on. */
  #growsTo: number;
  readonly #facts: PeerFacts;
  readonly overlay: Overlay;
  readonly unreached: UnreachedMembers;
  readonly #backoff: DialBackoff;
  readonly #knownPeers = new Map<NodeId, KnownPeer>();
  readonly #connectedNodes = new Set<NodeId>();
  /**
   * The known nodes that this one wants to be connected to and is not, for one choice of the overlay; undefined after a
   * change. In a quiet cluster there is nothing to look for, however many members there are.
   */
  #missingPeers: { keptNodes: ReadonlySet<NodeId>; peers: readonly [NodeId, KnownPeer][] } | undefined;
  readonly #introducedPeers = new Map<NodeId, Peer>();
  /** When this node last sent a `hello` to each connected node, ms. */
  readonly #introducedMs = new Map<NodeId, number>();
  /** Known nodes that may be no members. */
  readonly #strangers = new Set<NodeId>();
  /** Join addresses that were reported as unreachable since this node last had a connection. */
  readonly #outOfReach = new Set<string>();
  /** Join addresses that led to this node itself when they were last tried. */
  readonly #own = new Set<string>();
  #joinDialledMs = Number.NEGATIVE_INFINITY;
  /** Whether the dial of any join address has failed since this node started. */
  #hasDialFailed = false;
  /** When this node last dialled a neighbour in a large cluster, ms. */
  #linkedMs = Number.NEGATIVE_INFINITY;
  #suspectDialledMs = Number.NEGATIVE_INFINITY;
  /** When this node, cut off from the majority of a large cluster, last dialled a member, ms. */
  #searchedMs = Number.NEGATIVE_INFINITY;
  /** When this node last asked a peer for its cluster, ms. */
  #askedMs = Number.NEGATIVE_INFINITY;
  /** Whether this node is a member. If so, it dials join addresses only while no node is connected. */
  isMember = false;
  /** Factor on the interval between two dials of neighbours: above 1 while the leader of a large cluster lags. */
  timeoutScale = 1;
  /** Until when this node keeps only one connection, ms; undefined before a member has answered it. */
  #singlePeerUntilMs: number | undefined;
  #hasLostPeer = false;

  /** `joinsOnly`: this node founds no cluster. `growsTo`: see `NodeInit`. */
  constructor(context: Context, join: readonly string[], facts: PeerFacts, joinsOnly = false, growsTo = 0) {
    this.#context = context;
    this.#facts = facts;
    this.#growsTo = joinsOnly && context.boot === 1 && growsTo > context.settings.fullMeshMax ? growsTo : 0;
    const own = context.profile?.addresses[0] ?? '';
    // In a mass join the later addresses may be those of nodes that wait as well, and the first may be the leader's.
    const { first, later } = this.#growsTo > 0 ? { first: join, later: [] } : joinOrder(join, own);
    this.#join = [
      ...first.map((address) => ({ address, dialledMs: Number.NEGATIVE_INFINITY })),
      ...later.map((address) => ({ address, dialledMs: context.nowMs })),
    ];
    this.#joinsOnly = joinsOnly;
    this.overlay = new Overlay(context.self, context.settings);
    this.unreached = new UnreachedMembers(context);
    this.#backoff = new DialBackoff(context);
  }

  isConnected(node: NodeId): boolean {
    return this.#connectedNodes.has(node);
  }

  /**
   * Whether a message to a node is likely to arrive: the node is connected, or a member that nobody suspects and to which
   * a connection can be opened.
   */
  canReach(node: NodeId): boolean {
    if (this.#connectedNodes.has(node)) return true;
    return this.canCall(node) && !this.unreached.has(node) && !this.#facts.isSuspected(node);
  }

  /** Time since the connection to a node was lost, or since this node first heard of it, ms. */
  lostForMs(node: NodeId): number {
    const { nowMs } = this.#context;
    return nowMs - (this.#knownPeers.get(node)?.lostMs ?? nowMs);
  }

  /**
   * Whether this node may open a connection to a member because it has something to send. Only in a large cluster: in a
   * small one, a member without a connection is out of reach.
   */
  canCall(node: NodeId): boolean {
    const known = this.#knownPeers.get(node);
    if (known === undefined || !this.overlay.isLarge || !this.overlay.isMember(node)) return false;
    return !this.#isOutOfReach(known);
  }

  /** After each dial on demand that leads to no connection, the node counts as out of reach for longer. */
  #isOutOfReach({ calls, calledMs }: KnownPeer): boolean {
    const { nowMs, settings } = this.#context;
    const sinceMs = nowMs - calledMs;
    const untilMs = delayAfter(calls + 1, { msMin: settings.connectWithinMs, msMax: outOfReachMsMax });
    return calls > 0 && sinceMs >= settings.connectWithinMs && sinceMs < untilMs;
  }

  /**
   * Connects to some of these nodes, up to `count` at a time, others each time. Does nothing in a small cluster, where
   * all of them are dialled anyway. `timeoutScale`: the factor for the pause between two dials of a node.
   */
  callSome(nodes: readonly NodeId[], count: number, timeoutScale = 1): void {
    const { nowMs, settings } = this.#context;
    if (count <= 0 || this.#knownPeers.size < settings.fullMeshMax) return;
    const due: { node: NodeId; dialledMs: number }[] = [];
    let callsLeft = count;
    for (const node of nodes) {
      const dialledMs = this.#knownPeers.get(node)?.dialledMs;
      if (dialledMs === undefined || this.#connectedNodes.has(node)) continue;
      if (nowMs - dialledMs >= settings.connectWithinMs * timeoutScale) due.push({ node, dialledMs });
      else callsLeft -= 1;
      if (callsLeft <= 0) return;
    }
    for (const { node } of due.sort((a, b) => a.dialledMs - b.dialledMs).slice(0, callsLeft)) this.#dial(node);
  }

  #dial(node: NodeId): void {
    const known = this.#knownPeers.get(node);
    if (known === undefined || !this.#mayDial()) return;
    known.dialledMs = this.#context.nowMs;
    this.#context.out.push({ type: 'dial', node, addresses: known.addresses });
  }

  /** Whether this node knows of more nodes than a small cluster has, also before it knows the members. */
  get isAmongMany(): boolean {
    return Math.max(this.#join.length, this.#knownPeers.size, this.#growsTo) > this.#context.settings.fullMeshMax;
  }

  /** Nodes of a small cluster and members of a large one have pauses of their own. */
  #mayDial(): boolean {
    const isWaiting = this.#context.out.cluster === '' || this.#isReturning;
    return !isWaiting || !this.isAmongMany || this.#backoff.take();
  }

  /** Whether this node was restarted and is not admitted again yet. */
  get #isReturning(): boolean {
    return this.#context.boot > 1 && !this.isMember;
  }

  /** The size of the large cluster that this new node joins together with others; else 0. */
  get growsTo(): number {
    return this.#growsTo;
  }

  /** Number of connections that this node still needs to learn of the others. */
  get #lacks(): number {
    return (this.#isOnePeerEnough ? 1 : peersEnough) - this.#connectedNodes.size;
  }

  get #isOnePeerEnough(): boolean {
    return this.#context.nowMs < (this.#singlePeerUntilMs ?? Number.NEGATIVE_INFINITY);
  }

  /**
   * Dials a node for which `canCall` is true. Further calls within `connectWithinMs` repeat the first dial on demand:
   * the transport may have merged it with a dial from the time when the node was away, which is about to time out.
   */
  call(node: NodeId): void {
    const { nowMs, settings } = this.#context;
    const known = this.#knownPeers.get(node);
    if (known === undefined) return;
    if (nowMs - known.calledMs >= settings.connectWithinMs) {
      if (known.calls > 0) this.unreached.onRedial(node, settings.connectWithinMs * this.timeoutScale);
      known.calls += 1;
      known.calledMs = nowMs;
      this.#dial(node);
    } else if (known.calls === 1 && nowMs - known.dialledMs >= settings.rejoinIntervalMs) this.#dial(node);
  }

  /**
   * Whether handshakes may fail for lack of processor time. A timeout scale slightly above 1 is normal: it lasts for a
   * minute after any short delay, and never ends where members share few cores.
   */
  get isOverloaded(): boolean {
    return this.timeoutScale > 2;
  }

  /** How many nodes are connected. */
  get size(): number {
    return this.#connectedNodes.size;
  }

  connected(): Iterable<NodeId> {
    return this.#connectedNodes;
  }

  /** The connected nodes, and the members to which a connection can be opened. */
  reachable(): NodeId[] {
    const others = this.overlay.members.filter((node) => !this.#connectedNodes.has(node) && this.canReach(node));
    return [...this.#connectedNodes, ...others];
  }

  peer(node: NodeId): Peer | undefined {
    return this.#introducedPeers.get(node);
  }

  /** The highest boot number of a node that this node has heard of; 0 when it knows none. */
  bootOf(node: NodeId): number {
    return this.#knownPeers.get(node)?.boot ?? 0;
  }

  /** The name of a node for people; the end of its id when it never sent a `hello` to this node. */
  nameOf(node: NodeId): string {
    return this.#knownPeers.get(node)?.name || node.slice(-8);
  }

  /** The names of the first few of these nodes. */
  namesOf(nodes: readonly NodeId[]): string {
    const names = nodes.slice(0, namesToldMax).map((node) => this.nameOf(node));
    return names.sort().join(', ') + (nodes.length > namesToldMax ? ` and ${nodes.length - namesToldMax} more` : '');
  }

  /** Connected nodes that have introduced themselves. */
  peers(): Peer[] {
    return [...this.#introducedPeers.values()];
  }

  onConnected(node: NodeId): void {
    this.#connectedNodes.add(node);
    this.#missingPeers = undefined;
    this.#outOfReach.clear();
    this.#backoff.onConnected();
    this.resetBackoff(node);
    this.introduce(node);
  }

  /** Resets the backoff of dials to a node that is reachable again. */
  resetBackoff(node: NodeId): void {
    const known = this.#knownPeers.get(node);
    if (known !== undefined) Object.assign(known, { calls: 0, calledMs: Number.NEGATIVE_INFINITY });
    this.unreached.delete(node);
  }

  /**
   * Dials all missing members of a small cluster out of turn. If a partition has just healed, their own dials began
   * before that, and TCP repeats those only after seconds.
   */
  onQuorumFound(): void {
    if (!this.isMember || this.isAmongMany || this.overlay.isLarge) return;
    for (const [node] of this.#missing()) this.#dial(node);
  }

  /** Resets all dial backoffs when this node regains the majority: the partition caused those failures. */
  setCutOff(isCutOff: boolean): void {
    if (this.overlay.isCutOff && !isCutOff) for (const node of this.#knownPeers.keys()) this.resetBackoff(node);
    this.overlay.isCutOff = isCutOff;
  }

  /**
   * Sends a `hello` to a connected node, with the contacts that this node knows. `wants` asks for a `hello` in return.
   * The id of the cluster is in the message's envelope.
   */
  introduce(node: NodeId, wants = !this.#introducedPeers.has(node)): void {
    const known: Contact[] = [];
    // Members of a large cluster know each other from the log.
    if (this.isMember && this.overlay.isLarge && this.overlay.isMember(node))
      return this.#sendHello(node, wants, known);
    for (const [other, { addresses, boot, joinsOnly }] of this.#knownPeers) {
      if (known.length >= contactsSentMax) break;
      if (other !== node) known.push({ node: other, addresses, boot, ...(joinsOnly && { joinsOnly }) });
    }
    this.#sendHello(node, wants, known);
  }

  /** Tells all connected nodes of a change, such as that this node has a cluster. They were sent its contacts before. */
  introduceToAll(): void {
    for (const node of this.#connectedNodes) this.#sendHello(node, !this.#introducedPeers.has(node), []);
  }

  #sendHello(node: NodeId, wants: boolean, known: Contact[]): void {
    const { boot, out, nowMs } = this.#context;
    const profile = { ...this.#context.profile, logVersion: logVersionOf(this.#context.settings) };
    this.#introducedMs.set(node, nowMs);
    const joinsOnly = this.#joinsOnly;
    const body = { boot, profile, known, wants, joinsOnly, ...this.#facts.introduction(node) };
    out.send(node, { type: 'hello', body });
  }

  onDisconnected(node: NodeId): void {
    this.#connectedNodes.delete(node);
    this.#missingPeers = undefined;
    this.#introducedPeers.delete(node);
    this.#introducedMs.delete(node);
    const known = this.#knownPeers.get(node);
    if (known !== undefined) {
      known.lostMs = this.#context.nowMs;
      // A member of a small cluster redials at its next tick: after a reset the peer is still there.
      if (!this.isMember || this.overlay.isLarge) known.dialledMs = known.lostMs;
    }
    this.#hasLostPeer = true;
    this.#reviewSinglePeer();
  }

  /**
   * Ends the time with a single peer if, after a lost connection, all peers of a node that waits for a batch may be
   * waiting as well. Such peers pass on no request to join.
   */
  #reviewSinglePeer(): void {
    if (this.#growsTo === 0 || !this.#hasLostPeer) return;
    const peers = this.peers();
    if (peers.length > 0 && peers.every(({ joinsOnly }) => joinsOnly)) this.#singlePeerUntilMs = this.#context.nowMs;
  }

  /**
   * Reports once that a join address does not lead to another node. Nothing is reported while any node is connected:
   * one working address is enough. Addresses that lead to this node itself are reported only when all of them do, since
   * all nodes may be given the same list.
   */
  onDialFailed(address: string, cause: DialFailure = 'unreachable'): void {
    this.#backoff.onFailed(address);
    this.#hasDialFailed = true;
    if (this.#connectedNodes.size > 0 || !this.#join.some((one) => one.address === address)) return;
    if (cause === 'self') this.#own.add(address);
    else this.#own.delete(address);
    const isTold = cause === 'self' && this.#own.size < new Set(this.#join.map((one) => one.address)).size;
    if (isTold || this.#outOfReach.has(address)) return;
    this.#outOfReach.add(address);
    reportLocally(this.#context, 'dialFailed', dialFailureTexts[cause](address), { address });
  }

  onHello(from: NodeId, cluster: string, hello: MessageOf<'hello'>): void {
    const { nowMs, settings } = this.#context;
    if (hello.profile === undefined) return;
    if (cluster !== '' && this.#growsTo > 0) this.#singlePeerUntilMs ??= nowMs + singlePeerMs;
    const { boot, profile, joinsOnly = false } = hello;
    this.#introducedPeers.set(from, { node: from, boot, profile, cluster, joinsOnly });
    this.#reviewSinglePeer();
    this.learn(from, hello.profile.addresses, hello.boot, joinsOnly);
    const known = this.#knownPeers.get(from);
    if (known !== undefined) known.name = hello.profile.name;
    for (const contact of hello.known) {
      const isNew = !this.#knownPeers.has(contact.node);
      this.learn(contact.node, contact.addresses, contact.boot, contact.joinsOnly === true);
      const heard = this.#knownPeers.get(contact.node);
      if (!isNew || heard === undefined) continue;
      // One of both nodes may be dialling the other by its join address.
      const isDialled = this.#join.some(({ address }) => contact.addresses.includes(address));
      heard.dialledMs = isDialled ? nowMs : nowMs - settings.rejoinIntervalMs + joinPauseMs;
    }
    if (hello.wants) this.introduce(from);
  }

  /** Stores the addresses of a node. Those of an earlier start do not replace those of a later one. */
  learn(node: NodeId, addresses: readonly string[], boot = 0, joinsOnly = false): void {
    if (node === this.#context.self || addresses.length === 0) return;
    const known = this.#knownPeers.get(node);
    if (known !== undefined) {
      if (boot >= known.boot) Object.assign(known, { addresses: [...addresses], boot, joinsOnly });
      return;
    }
    if (this.#knownPeers.size >= limits.contactsMax) {
      reportLocally(this.#context, 'contactsFull', `node ${node} is not remembered: ${limits.contactsMax} are known`);
      return;
    }
    this.#missingPeers = undefined;
    this.#strangers.add(node);
    this.#knownPeers.set(node, {
      name: '',
      addresses: [...addresses],
      boot,
      dialledMs: Number.NEGATIVE_INFINITY,
      lostMs: this.#context.nowMs,
      joinsOnly,
      calls: 0,
      calledMs: Number.NEGATIVE_INFINITY,
    });
  }

  forget(node: NodeId): void {
    this.#missingPeers = undefined;
    this.#knownPeers.delete(node);
    this.#strangers.delete(node);
  }

  /**
   * Forgets nodes that are not members and have been unreachable for `strangerKeptMs`. The delay is there because a
   * node may be announced by others before it joins. `changed`: the nodes whose membership may have changed since the last
   * call.
   */
  forgetStrangers(isMember: (node: NodeId) => boolean, changed: Iterable<NodeId>): void {
    const { nowMs } = this.#context;
    for (const node of changed) if (this.#knownPeers.has(node)) this.#strangers.add(node);
    for (const node of this.#strangers) {
      const { lostMs = nowMs } = this.#knownPeers.get(node) ?? {};
      if (isMember(node)) this.#strangers.delete(node);
      else if (nowMs - lostMs >= strangerKeptMs && !this.#connectedNodes.has(node)) this.forget(node);
    }
  }

  /** All nodes whose addresses this node has. */
  known(): Iterable<NodeId> {
    return this.#knownPeers.keys();
  }

  /** Sends the dials and introductions that are due. */
  tick(): void {
    if (this.isMember && this.#growsTo > 0) this.#onAdmittedWithMany();
    this.#backoff.onTick(this.#isReturning);
    this.#dialKnown();
    this.#dialUnreached();
    if (this.overlay.isCutOff) this.#dialNextMember();
    const lacks = this.#lacks;
    if (lacks > 0) this.callSome([...this.#knownPeers.keys()], lacks);
    this.#introduceAgain();
    if (this.#connectedNodes.size === 0 || !this.isMember) this.#dialJoinAddresses();
  }

  /**
   * Dials the unreached members: requests avoid them, so nothing else would notice the repair of their links. In a minority
   * and under load, dials fail although the links work. A link that was broken before the load is still broken.
   */
  #dialUnreached(): void {
    const { overlay, unreached } = this;
    const blamesLink = (node: NodeId): boolean => !overlay.isCutOff && (!this.isOverloaded || unreached.has(node));
    unreached.retain((node) => overlay.isLarge && overlay.isMember(node) && blamesLink(node));
    const nodes = unreached.nodes();
    this.callSome(nodes, nodes.length, this.timeoutScale);
  }

  /** The leader first has to reach all nodes of the batch, so they do not all dial their neighbours at this moment. */
  #onAdmittedWithMany(): void {
    const { nowMs, random } = this.#context;
    this.#growsTo = 0;
    this.#linkedMs = nowMs - (random() * this.#linkPauseMs) / 2;
    this.#singlePeerUntilMs = nowMs + Math.min(this.#linkPauseMs, heldMsMax);
  }

  get #linkPauseMs(): number {
    return this.overlay.members.length * linkPauseMs * this.timeoutScale;
  }

  #dialKnown(): void {
    const { nowMs, settings, self } = this.#context;
    const missing = this.#missing();
    const due = missing
      .filter(([node, known]) => nowMs - known.dialledMs >= this.#redialPauseMs(node, known))
      .sort(([, a], [, b]) => a.dialledMs - b.dialledMs);
    if (due.length === 0) return;
    // The node with the lower id has to dial all the others as well, so each node that went missing recently gives it
    // more time.
    const recent = missing.filter(([, { lostMs }]) => nowMs - lostMs < strangerKeptMs).length;
    const helpAfterMs = 3 * settings.rejoinIntervalMs + recent * joinPauseMs;
    // The others cannot know that this node is back: their next dial may be a whole pause away.
    const announcesRestart = this.#isReturning && !this.isAmongMany;
    for (const [node, { lostMs, dialledMs }] of due) {
      const isOwnTurn = self < node || (announcesRestart && dialledMs === Number.NEGATIVE_INFINITY);
      if (!isOwnTurn && nowMs - lostMs <= helpAfterMs) continue;
      if (this.#takeTurn(node)) this.#dial(node);
    }
  }

  /**
   * Nodes that wait for their admission may have different network keys. Their refused handshakes can starve the leader
   * that would give them the same key, so their pause grows while a peer stays missing. The pause stays short for a
   * member, a node without any connection, and two voters, which an election may need. Nodes among many are left to
   * `DialBackoff` and `#takeTurn`.
   */
  #redialPauseMs(node: NodeId, { lostMs }: KnownPeer): number {
    const { nowMs, settings } = this.#context;
    const isUrgent = this.isMember || this.#connectedNodes.size === 0 || this.overlay.areVoters(node);
    if (isUrgent || this.isAmongMany) return settings.rejoinIntervalMs;
    return Math.max(settings.rejoinIntervalMs, Math.min((nowMs - lostMs) / 4, redialPauseMsMax));
  }

  /**
   * Whether a neighbour may be dialled now. When many nodes join together, each needs new neighbours, and so many handshakes at
   * once would keep the leader from its heartbeats. Suspected members get further turns, which the others do not wait for.
   */
  #takeTurn(node: NodeId): boolean {
    const { nowMs } = this.#context;
    if (!this.overlay.isLarge || nowMs - this.#linkedMs >= this.#linkPauseMs) {
      this.#linkedMs = nowMs;
      return true;
    }
    if (nowMs - Math.max(this.#linkedMs, this.#suspectDialledMs) < suspectPauseMs * this.timeoutScale) return false;
    if (!this.overlay.isMember(node) || !this.#facts.isSuspected(node)) return false;
    this.#suspectDialledMs = nowMs;
    return true;
  }

  #missing(): readonly [NodeId, KnownPeer][] {
    const isWanted = this.#wanted();
    const find = (): [NodeId, KnownPeer][] =>
      [...this.#knownPeers].filter(([node]) => !this.#connectedNodes.has(node) && isWanted(node));
    // Without members, the answer changes with time as well.
    if (this.overlay.members.length === 0) return find();
    const { keptNodes } = this.overlay;
    if (this.#missingPeers?.keptNodes !== keptNodes) this.#missingPeers = { keptNodes, peers: find() };
    return this.#missingPeers.peers;
  }

  /** Dials the member without a connection that was tried longest ago, at a rate that suits the size of the cluster. */
  #dialNextMember(): void {
    const { nowMs } = this.#context;
    if (!this.overlay.isLarge || nowMs - this.#searchedMs < this.#searchIntervalMs(this.overlay.members.length)) return;
    const dialledMs = (node: NodeId): number => this.#knownPeers.get(node)?.dialledMs ?? 0;
    const missing = this.overlay.members.filter(
      (node) => this.#knownPeers.has(node) && !this.#connectedNodes.has(node),
    );
    const [next] = missing.sort((a, b) => dialledMs(a) - dialledMs(b));
    this.#searchedMs = nowMs;
    if (next !== undefined) this.#dial(next);
  }

  /** The nodes that are connected, or were heard of recently. */
  #recent(): NodeId[] {
    const { nowMs } = this.#context;
    const isRecent = ([node, { lostMs }]: [NodeId, KnownPeer]): boolean =>
      this.#connectedNodes.has(node) || nowMs - lostMs < strangerKeptMs;
    return [...this.#knownPeers].filter(isRecent).map(([node]) => node);
  }

  /** Returns which nodes this one wants to be connected to. */
  #wanted(): (node: NodeId) => boolean {
    const { out, self, settings } = this.#context;
    if (this.overlay.members.length > 0) return (node) => this.overlay.keeps(node);
    // The members are not known yet.
    const recent = this.#recent();
    if (recent.length < settings.fullMeshMax && this.#growsTo === 0) return () => true;
    if (out.cluster !== '' || this.#joinsOnly) return (node) => this.overlay.areVoters(node);
    const mayFound = (node: NodeId): boolean => this.#knownPeers.get(node)?.joinsOnly === false;
    const first = [self, ...recent.filter(mayFound)].sort().slice(0, foundersMet);
    return first.includes(self) ? mayFound : (node) => first.includes(node);
  }

  /**
   * Repeats introductions, since a `hello` can be lost, and with it the news that a cluster was founded. A node without
   * a cluster asks one peer after the other: a single one that knows the cluster is enough.
   */
  #introduceAgain(): void {
    const { nowMs, out, settings } = this.#context;
    const isDue = (node: NodeId): boolean => nowMs - (this.#introducedMs.get(node) ?? 0) >= settings.rejoinIntervalMs;
    for (const node of this.#connectedNodes)
      if (!this.#introducedPeers.has(node) && isDue(node)) this.introduce(node, true);
    if (out.cluster !== '' || nowMs - this.#askedMs < settings.rejoinIntervalMs) return;
    const [next] = [...this.#introducedPeers.keys()]
      .filter(isDue)
      .sort((a, b) => (this.#introducedMs.get(a) ?? 0) - (this.#introducedMs.get(b) ?? 0));
    if (next === undefined) return;
    this.#askedMs = nowMs;
    this.introduce(next, true);
  }

  #dialJoinAddresses(): void {
    if (this.#join.length === 0) return;
    const { nowMs, out, settings } = this.#context;
    const hasFew = this.#lacks > 0;
    // The other addresses are mostly those of nodes that wait for the same batch.
    if (!hasFew && this.#isOnePeerEnough) return;
    // A single answer is enough for a node that joins with many others, so it waits for that, until a dial has failed.
    const waits = this.#growsTo > 0 && !this.#hasDialFailed;
    const fewPauseMs = waits ? settings.rejoinIntervalMs : joinPauseMs;
    if (nowMs - this.#joinDialledMs < (hasFew ? fewPauseMs : this.#searchIntervalMs())) return;
    const reached = this.#reachedAddresses();
    const due = this.#join
      .filter(({ address, dialledMs }) => nowMs - dialledMs >= settings.rejoinIntervalMs && !reached.has(address))
      .slice(0, hasFew && !waits ? joinDialsMax : 1)
      .filter(() => this.#mayDial());
    if (due.length === 0) return;
    this.#joinDialledMs = nowMs;
    this.#join = [...this.#join.filter((one) => !due.includes(one)), ...due];
    for (const one of due) {
      one.dialledMs = nowMs;
      this.#backoff.onDialled(one.address);
      out.push({ type: 'dialAddress', address: one.address });
    }
  }

  /**
   * Pause between two dials of a node that has enough connections and looks for nodes that no peer has met. All nodes that
   * start together look for them, so the pause grows with their number: the handshakes of the whole cluster stay as many
   * a second.
   */
  #searchIntervalMs(nodes = Math.max(this.overlay.members.length, this.#recent().length)): number {
    return Math.max(this.#context.settings.rejoinIntervalMs, nodes * joinPauseMs);
  }

  /**
   * The addresses of this node, of all connected nodes, and of those that a connected node has met: these are dialled by
   * their ids.
   */
  #reachedAddresses(): Set<string> {
    const { profile, nowMs } = this.#context;
    const recent =
      this.#connectedNodes.size === 0 ? [] : this.#recent().flatMap((node) => this.#knownPeers.get(node) ?? []);
    // A node in a mass join dials few peers by id, so it redials lost ones by their join addresses. Only a peer that
    // was connected once has a name.
    const needsMore = this.#growsTo > 0 && nowMs >= (this.#singlePeerUntilMs ?? Number.POSITIVE_INFINITY);
    const met = needsMore ? recent.filter(({ name }) => name === '') : recent;
    const peers = this.peers().map((peer) => peer.profile);
    return new Set([profile, ...peers, ...met].flatMap(({ addresses }) => addresses));
  }
}

/**
 * Divides the join addresses into those that a node dials first, which follow its own in their order, and those that it
 * dials a moment later. Of two nodes that start together and know of each other, only one is in the first part of the
 * other, so they do not dial each other at the same moment.
 */
function joinOrder(join: readonly string[], own: string): Record<'first' | 'later', readonly string[]> {
  const protocolOf = (address: string): string => address.split('/', 2).join('/');
  if (!join.some((address) => protocolOf(address) === protocolOf(own))) return { first: join, later: [] };
  const sorted = join.filter((address) => address !== own).sort();
  const next = sorted.filter((address) => address < own).length;
  const ordered = [...sorted.slice(next), ...sorted.slice(0, next)];
  const half = Math.ceil(ordered.length / 2);
  return { first: ordered.slice(0, half), later: ordered.slice(half) };
}

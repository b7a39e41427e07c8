import { type Context, reportLocally } from '../interface/context.ts';
import { limits } from '../model/settings.ts';
import type { MessageOf, NodeId, Rumor } from '../wire/message.ts';
import { neighboursOf, type Ring } from './overlay.ts';
import type { Peers } from './peers.ts';

/** Up to this many watched nodes, this node probes each of them every `probeIntervalMs`. */
const eagerWatchersMax = 4;
/**
 * Factors by which followers probe less often: in a small cluster, where the leader hears from every member, and in a large
 * one, where several watchers probe each node in turn, and the first that gets no answer alerts the others.
 */
const followerProbeFactors = { small: 5, large: 4 };
/** A node that is watched from now on and is not connected yet is first probed after this time, ms. */
const connectingMs = 1_000;
/** Time between the first probes of two such nodes, per unit of timeout scale above 1: ms per member, and its limit. */
const turnMsPerMember = 40;
const turnMsMax = 4_000;
/** Grace period for the next connection after a silent one was closed, ms: one large message may have blocked it. */
const sparedMs = 60_000;

/** A member that this node watches, and what it knows of that member. */
interface Watched {
  node: NodeId;
  boot: number;
  /** When this node last received a message from the member, ms. */
  heardMs: number;
  /** When another node last confirmed that it reaches the member, ms. */
  vouchedMs: number;
  /** When that first happened after the node's last message. */
  firstVouchedMs: number;
  /** Until when the connection is not closed while others reach the member, ms. */
  sparedUntilMs: number;
  /** Direct probe that is not answered yet. */
  probe: { sequence: number; deadlineMs: number } | undefined;
  /** When the probes through other members time out, ms; undefined when there are none. */
  indirectDeadlineMs: number | undefined;
  /** Whether this node itself suspects the member, apart from the rumors of others. */
  suspect: boolean;
  repeatMs: number;
  /** When the suspicion is next spread by gossip, ms, and whether it was. */
  gossipMs: number;
  isPublished: boolean;
  incarnation: number;
  /** Nodes that sent an indirect probe for the member (`probeAsk`), each with its sequence number. */
  requesters: Map<NodeId, number>;
}

/** Whether a probe of the member has no answer yet, or the member is suspected. */
const isAsked = ({ probe, indirectDeadlineMs, suspect }: Watched): boolean =>
  suspect || probe !== undefined || indirectDeadlineMs !== undefined;

/** A suspicion that lasts for this long is spread by gossip, too, ms. */
const gossipAfterMs = 2_000;
/**
 * Pause between two suspicions that a node of a large cluster spreads by gossip, ms per member: every node checks each of
 * them and passes it on.
 */
const gossipPauseMs = 250;

/** The suspicion of a member, as this node heard it last. */
interface Accusation {
  heardMs: number;
  /** Until when it counts, ms. */
  untilMs: number;
}

export interface DetectorEvents {
  /** The set of members that suspect a node changed. */
  accusationsChanged(subject: NodeId): void;
  /** The voters: one of them is the leader or may become it. */
  voters(): readonly NodeId[];
  /** The leader, as far as it is known; empty when there is none. */
  leader(): NodeId;
  /** The name of a member in the log: this node may never have had a connection to it. */
  nameOf(node: NodeId): string;
  /**
   * Factor on the intervals and timeouts of probes: above 1 while this node, or the leader of a large cluster, lags.
   */
  timeoutScale(): number;
}

/**
 * Failure detector after SWIM (Das et al. 2002) with parts of Lifeguard (Dadgar et al. 2017), over direct streams. A
 * silent node is probed directly, then through other members, and then suspected. The node can refute the suspicion. A
 * closed connection leads to a suspicion at once. The leader decides, from the same suspicions, whether enough
 * observers agree to declare the node dead.
 */
export class Detector {
  readonly #context: Context;
  readonly #peers: Peers;
  readonly #events: DetectorEvents;
  readonly #watchedNodes = new Map<NodeId, Watched>();
  /** By suspected node: the members that suspect it. */
  readonly #accusers = new Map<NodeId, Map<NodeId, Accusation>>();
  /** The last known incarnation of each node. At most `contactsMax` entries. */
  readonly #incarnations = new Map<NodeId, { boot: number; incarnation: number }>();
  #incarnation = 0;
  #sequence = 0;
  /** When this node last spread a suspicion by gossip, ms. */
  #gossipedMs = Number.NEGATIVE_INFINITY;
  /**
   * Lifeguard's local health, which multiplies the probe timeouts: 1 when this process runs on time, up to 4 when it is
   * slow.
   */
  #slowness = 1;
  #members: Ring = [];
  #boots: ReadonlyMap<NodeId, number> = new Map();
  /** Members that this node does not watch and whose connection failed after their last message, each with the time. */
  readonly #closedConnections = new Map<NodeId, number>();
  /** Members that this node watches in place of others; see `standIn`. */
  #standsInFor: ReadonlySet<NodeId> = new Set();

  constructor(context: Context, peers: Peers, events: DetectorEvents) {
    this.#context = context;
    this.#peers = peers;
    this.#events = events;
  }

  /**
   * Sets the members, each with its boot number. In a cluster of up to `fullMeshMax` members a node watches all others,
   * in a larger one its `watchersMax` neighbours on the ring of ids.
   */
  watch(members: ReadonlyMap<NodeId, number>, ring: Ring = [...members.keys()].sort()): void {
    this.#boots = members;
    this.#members = ring;
    this.#chooseWatched();
  }

  /**
   * Called on the leader with the members that do not answer it. In a large cluster few nodes watch a member. Where one
   * of them is silent, too, the leader watches in its place, since otherwise nobody may notice that the member is dead.
   */
  standIn(silent: ReadonlySet<NodeId>): void {
    const unwatched = [...silent].filter((node) => this.watchersOf(node).some((watcher) => silent.has(watcher)));
    const added = unwatched.filter((node) => !this.#standsInFor.has(node));
    if (added.length === 0 && unwatched.length === this.#standsInFor.size) return;
    this.#standsInFor = new Set(unwatched);
    this.#chooseWatched();
    // They have been silent for seconds, and the interval of probes grows with the number of watched nodes.
    for (const watched of added.flatMap((node) => this.#watchedNodes.get(node) ?? []))
      if (!isAsked(watched)) this.#probe(watched);
  }

  /** The members that watch a node in a large cluster when none of its neighbours is suspected. */
  watchersOf(subject: NodeId): NodeId[] {
    return this.#isLarge && this.#boots.has(subject)
      ? [...neighboursOf(this.#members, subject, this.#context.settings.watchersMax)]
      : [];
  }

  /**
   * Chooses the nodes to watch. Suspected nodes do not count towards `watchersMax`: when most nodes fail at once, each
   * of them still needs enough observers to be declared dead.
   */
  #chooseWatched(): void {
    const { self, nowMs, settings } = this.#context;
    const answers = (node: NodeId): boolean => !this.isSuspect(node);
    const targets = this.#isLarge
      ? neighboursOf(this.#members, self, settings.watchersMax, answers)
      : new Set(this.#members.filter((node) => node !== self));
    for (const node of this.#standsInFor) if (this.#boots.has(node)) targets.add(node);
    for (const node of this.#watchedNodes.keys()) if (!targets.has(node)) this.#forget(node);
    let unconnected = 0;
    for (const node of targets) {
      const boot = this.#boots.get(node) ?? 0;
      const known = this.#watchedNodes.get(node);
      if (known?.boot === boot) continue;
      if (known !== undefined) this.#forget(node);
      const previous = this.#incarnations.get(node);
      const waits = this.#isLarge && !this.#peers.isConnected(node) && !this.#standsInFor.has(node);
      this.#watchedNodes.set(node, {
        node,
        boot,
        heardMs: waits ? nowMs + this.#connectingMs(unconnected++) : nowMs,
        vouchedMs: Number.NEGATIVE_INFINITY,
        firstVouchedMs: Number.NEGATIVE_INFINITY,
        sparedUntilMs: Number.NEGATIVE_INFINITY,
        probe: undefined,
        indirectDeadlineMs: undefined,
        suspect: false,
        repeatMs: 0,
        gossipMs: 0,
        isPublished: false,
        incarnation: previous?.boot === boot ? previous.incarnation : 0,
        requesters: new Map(),
      });
    }
    for (const [node, closedMs] of this.#closedConnections)
      if (nowMs - closedMs >= settings.rumorTtlMs || !this.#boots.has(node)) this.#closedConnections.delete(node);
    for (const node of targets) if (this.#closedConnections.delete(node)) this.onDisconnected(node);
  }

  /**
   * Time for a connection to a node that is watched from now on, ms. After a mass join all neighbours are new, and each
   * probe would begin a handshake. So while the leader is late, they wait in turn. `place`: from 0 on.
   */
  #connectingMs(place: number): number {
    const timeoutScale = this.#events.timeoutScale();
    const turnMs = Math.min(turnMsMax, this.#members.length * turnMsPerMember) * (timeoutScale - 1);
    return connectingMs * timeoutScale + place * turnMs;
  }

  get #isLarge(): boolean {
    return this.#members.length > this.#context.settings.fullMeshMax;
  }

  /** This node's own incarnation. Each refutation raises it; a restart begins at 0 with a higher boot number. */
  get incarnation(): number {
    return this.#incarnation;
  }

  /**
   * Stores the incarnation that a node announced. A suspicion with an older incarnation has no effect, since the node
   * has refuted it already.
   */
  onIntroduced(node: NodeId, boot: number, incarnation: number): void {
    if (this.#incarnations.size < limits.contactsMax || this.#incarnations.has(node))
      this.#incarnations.set(node, { boot, incarnation });
    const watched = this.#watchedNodes.get(node);
    if (watched?.boot === boot) watched.incarnation = Math.max(watched.incarnation, incarnation);
  }

  /** Clears the suspicions of a node that the log lists as alive again. */
  clearSuspicion(node: NodeId): void {
    this.#accusers.delete(node);
    const watched = this.#watchedNodes.get(node);
    if (watched === undefined) return;
    watched.suspect = false;
    watched.probe = undefined;
    watched.indirectDeadlineMs = undefined;
    // A new member may not be connected yet, and then has until later.
    watched.heardMs = Math.max(watched.heardMs, this.#context.nowMs);
  }

  #forget(node: NodeId): void {
    this.#watchedNodes.delete(node);
    this.#accusers.delete(node);
  }

  isSuspect(node: NodeId): boolean {
    return this.#watchedNodes.get(node)?.suspect ?? false;
  }

  /** Whether this node waits for the answer of another one, or suspects one. */
  get isWaiting(): boolean {
    return this.#watchedNodes.values().some(isAsked);
  }

  /** Whether the connection to a member closed after its last message. */
  hasClosed(node: NodeId): boolean {
    return this.#closedConnections.has(node) || (this.isSuspect(node) && !this.#peers.isConnected(node));
  }

  watches(node: NodeId): boolean {
    return this.#watchedNodes.has(node);
  }

  /** The members whose suspicion of a node has not expired. `sinceMs`: only those that repeated it after this time. */
  accusers(subject: NodeId, sinceMs = Number.NEGATIVE_INFINITY): NodeId[] {
    const { nowMs } = this.#context;
    return [...(this.#accusers.get(subject) ?? [])]
      .filter(([, { heardMs, untilMs }]) => untilMs > nowMs && heardMs >= sinceMs)
      .map(([accuser]) => accuser);
  }

  /** The nodes that any member suspects, this node included. Suspicions that have expired are dropped. */
  suspected(): NodeId[] {
    for (const node of this.#accusers.keys()) if (this.accusers(node).length === 0) this.#accusers.delete(node);
    const own = this.#watchedNodes.keys().filter((node) => this.isSuspect(node));
    return [...new Set([...this.#accusers.keys(), ...own])];
  }

  /** Records a message that shows that the node is reachable. */
  onHeard(node: NodeId): void {
    this.#closedConnections.delete(node);
    const watched = this.#watchedNodes.get(node);
    if (watched === undefined) return;
    watched.heardMs = this.#context.nowMs;
    watched.probe = undefined;
    watched.indirectDeadlineMs = undefined;
    for (const [requester, sequence] of watched.requesters) this.#vouch(requester, sequence, node, true);
    // Clearing allocates a new table, and this runs for most messages.
    if (watched.requesters.size > 0) watched.requesters.clear();
    if (watched.suspect) this.#markAlive(watched);
  }

  /** Suspects a node whose connection closed. The rumor makes the other watchers probe it at once. */
  onDisconnected(node: NodeId): void {
    const watched = this.#watchedNodes.get(node);
    if (watched === undefined && this.#boots.has(node)) this.#closedConnections.set(node, this.#context.nowMs);
    if (watched === undefined || watched.suspect) return;
    watched.probe = undefined;
    this.#suspect(watched, 'its connection closed');
  }

  onProbe(from: NodeId, { sequence }: MessageOf<'probe'>): void {
    const body = { sequence, subject: this.#context.self, reachable: true };
    this.#context.out.sendUrgent(from, { type: 'probeAck', body });
  }

  /**
   * Answers whether this node reaches the subject. If there was no message from it recently, this node probes it, and
   * answers as soon as it hears from it.
   */
  onProbeAsk(from: NodeId, { sequence, subject }: MessageOf<'probeAsk'>): void {
    const { nowMs, settings } = this.#context;
    const watched = this.#watchedNodes.get(subject);
    const isConnected = this.#peers.isConnected(subject);
    const isFresh = watched !== undefined && nowMs - watched.heardMs < settings.probeTimeoutMs;
    if (watched === undefined || !isConnected || isFresh)
      return this.#vouch(from, sequence, subject, isConnected && isFresh);
    watched.requesters.set(from, sequence);
    if (watched.probe === undefined) this.#probe(watched);
  }

  #vouch(requester: NodeId, sequence: number, subject: NodeId, reachable: boolean): void {
    this.#context.out.sendUrgent(requester, { type: 'probeAck', body: { sequence, subject, reachable } });
  }

  onProbeAck(from: NodeId, { subject, reachable }: MessageOf<'probeAck'>): void {
    if (from === subject || !reachable) return;
    const watched = this.#watchedNodes.get(subject);
    // Another member reaches the subject, so it is not dead, but that is no heartbeat on this node's own link. This
    // node must not confirm it to others either: nodes that rely on each other's answers would keep a dead node alive
    // among them.
    if (watched?.indirectDeadlineMs === undefined) return;
    watched.indirectDeadlineMs = undefined;
    const { nowMs } = this.#context;
    if (watched.vouchedMs <= watched.heardMs) watched.firstVouchedMs = nowMs;
    watched.vouchedMs = nowMs;
    // Requests avoid a broken link only once its connection is closed. It may be merely busy, so it gets twice the time.
    if (nowMs - watched.firstVouchedMs < 2 * this.#staleMs) return;
    // A link that was broken from the start has no connection to close. In a large cluster under load, handshakes are late.
    if (!this.#peers.isConnected(subject) && !(this.#isLarge && this.#peers.isOverloaded))
      return this.#suspect(watched, 'no connection opens, although other nodes reach it');
    if (nowMs < watched.sparedUntilMs) return;
    watched.sparedUntilMs = nowMs + sparedMs;
    this.#hangUpIfStale(watched);
  }

  /**
   * A rumor that came over the connection to its author. A suspected node is not probed, so after a few lost probes only
   * its own next one would end the suspicion, and a working connection might be closed first. Its refutation shows that
   * another probe is worthwhile. A gossiped refutation does not show that this node hears its author, and a probe would
   * claim that.
   */
  onDirectRumor(rumor: Rumor): void {
    const watched = this.#watchedNodes.get(rumor.subject);
    const incarnation = watched?.incarnation ?? 0;
    this.onRumor(rumor);
    const isRefuted = rumor.accuser === rumor.subject && (watched?.incarnation ?? 0) > incarnation;
    if (isRefuted && watched?.suspect) this.#sendProbe(watched.node);
  }

  onRumor(rumor: Rumor): void {
    const { self, boot, nowMs, settings } = this.#context;
    if (rumor.subject === self) {
      // An unconnected accuser may have missed the last refutation. Without a repetition, its suspicions stay outdated.
      const needsAnswer = rumor.incarnation >= this.#incarnation || !this.#peers.isConnected(rumor.accuser);
      if (rumor.suspect && rumor.boot === boot && needsAnswer) this.#refute(rumor);
      return;
    }
    if (!this.#boots.has(rumor.subject) || !this.#boots.has(rumor.accuser)) return;
    const watched = this.#watchedNodes.get(rumor.subject);
    if (watched !== undefined && rumor.boot !== watched.boot) return;
    const accusers = this.#accusers.get(rumor.subject) ?? new Map<NodeId, Accusation>();
    const last = this.#incarnations.get(rumor.subject);
    const known = watched?.incarnation ?? (last?.boot === rumor.boot ? last.incarnation : 0);
    if (rumor.suspect) {
      if (watched !== undefined && rumor.incarnation < watched.incarnation) return;
      // A node that started after the last refutation learns the incarnation here. Without it, its own suspicions would
      // have no effect.
      if (rumor.incarnation > known) this.onIntroduced(rumor.subject, rumor.boot, rumor.incarnation);
      accusers.set(rumor.accuser, { heardMs: nowMs, untilMs: nowMs + Math.min(rumor.ttlMs, settings.rumorTtlMs) });
      this.#accusers.set(rumor.subject, accusers);
      if (watched !== undefined && rumor.accuser !== self) this.#lookNow(watched);
      // The others have ignored this node's suspicion of the earlier incarnation.
      if (rumor.incarnation > known && watched?.suspect) this.#spread(watched, true);
    } else if (rumor.accuser === rumor.subject) {
      if (rumor.incarnation > known) {
        this.onIntroduced(rumor.subject, rumor.boot, rumor.incarnation);
        accusers.clear();
        if (watched?.suspect) accusers.set(self, { heardMs: nowMs, untilMs: nowMs + settings.rumorTtlMs });
      }
    } else accusers.delete(rumor.accuser);
    this.#events.accusationsChanged(rumor.subject);
  }

  tick(): void {
    const { nowMs } = this.#context;
    const intervalMs = this.#probeIntervalMs;
    for (const watched of this.#watchedNodes.values()) {
      if (watched.suspect) {
        if (nowMs >= watched.repeatMs) this.#spread(watched, true);
        this.#hangUpIfStale(watched);
      } else if (watched.indirectDeadlineMs !== undefined) {
        if (nowMs >= watched.indirectDeadlineMs) this.#suspect(watched, 'no answer, directly or through other nodes');
      } else if (watched.probe !== undefined) {
        if (nowMs < watched.probe.deadlineMs) continue;
        // A node that asked this one does not hear the member either, and asks the others already.
        if (watched.requesters.size > 0) this.#suspect(watched, 'no answer, neither to this node nor to another one');
        else this.#probeThroughOthers(watched);
      } else if (nowMs - Math.max(watched.heardMs, watched.vouchedMs) >= intervalMs) this.#probe(watched);
    }
  }

  /**
   * Interval between this node's probes of a watched node, ms. Every watcher probes the node. Where there are many,
   * each of them probes less often, and at once when another one suspects the node. The leader of a small cluster hears
   * from all nodes several times a second, so the others leave it to the leader to notice a silence first.
   */
  get #probeIntervalMs(): number {
    const { settings, self } = this.#context;
    const leader = this.#events.leader();
    const watchers = Math.max(1, this.#watchedNodes.size / eagerWatchersMax);
    if (this.#isLarge)
      return settings.probeIntervalMs * watchers * followerProbeFactors.large * this.#events.timeoutScale();
    const isLeaderFirst = leader !== '' && leader !== self && !this.isSuspect(leader);
    return settings.probeIntervalMs * watchers * (isLeaderFirst ? followerProbeFactors.small : 1);
  }

  /**
   * Detects that this process has stalled, so that it does not mistake its own pause for silence of the other nodes.
   * Call it when `tick` is due, before the events that arrived meanwhile. `dueMs`: when the process should have run at
   * the latest. Returns by how much it ran late, ms.
   */
  judgeSelf(dueMs: number): number {
    const { nowMs, settings } = this.#context;
    const lateMs = nowMs - dueMs;
    if (lateMs > settings.pauseMs) {
      const text =
        `${this.#context.profile.name} did not run for ${Math.round(lateMs)} ms: ` +
        'its process was paused, or its machine suspended or overloaded';
      reportLocally(this.#context, 'stoodStill', text, { ms: Math.round(lateMs) });
      for (const watched of this.#watchedNodes.values()) {
        watched.heardMs = nowMs;
        watched.probe = undefined;
        watched.indirectDeadlineMs = undefined;
      }
    }
    if (lateMs > settings.probeIntervalMs / 2) this.#slowness = Math.min(4, this.#slowness + 1);
    else this.#slowness = Math.max(1, this.#slowness - 0.02);
    return Math.max(0, lateMs);
  }

  /** Probes a node that another member suspects, without waiting for the next interval. */
  #lookNow(watched: Watched): void {
    const { nowMs, settings } = this.#context;
    if (!isAsked(watched) && nowMs - watched.heardMs >= settings.probeIntervalMs) this.#probe(watched);
  }

  get #probeTimeoutMs(): number {
    return this.#context.settings.probeTimeoutMs * Math.max(this.#slowness, this.#events.timeoutScale());
  }

  #probe(watched: Watched): void {
    watched.probe = { sequence: this.#sendProbe(watched.node), deadlineMs: this.#context.nowMs + this.#probeTimeoutMs };
  }

  /** Returns the sequence number of the probe. */
  #sendProbe(node: NodeId): number {
    this.#sequence += 1;
    this.#context.out.sendUrgent(node, { type: 'probe', body: { sequence: this.#sequence } });
    return this.#sequence;
  }

  #probeThroughOthers(watched: Watched): void {
    const { nowMs } = this.#context;
    watched.probe = undefined;
    watched.indirectDeadlineMs = nowMs + this.#probeTimeoutMs;
    this.#askOthers(watched);
  }

  #askOthers(watched: Watched): void {
    const { out, random, settings } = this.#context;
    const others = this.#helpers(watched.node).filter((node) => this.#peers.isConnected(node));
    for (let count = 0; count < settings.indirectProbesMax && others.length > 0; count++) {
      const [helper] = others.splice(Math.floor(random() * others.length), 1);
      this.#sequence += 1;
      const body = { sequence: this.#sequence, subject: watched.node };
      if (helper !== undefined) out.sendUrgent(helper, { type: 'probeAsk', body });
    }
  }

  /** The other members that watch a node, and so know whether it answers. */
  #helpers(subject: NodeId): NodeId[] {
    const { self, settings } = this.#context;
    if (!this.#isLarge || !this.#boots.has(subject)) return this.#members.filter((node) => node !== subject);
    // Suspected nodes are watched from further away.
    const around = neighboursOf(this.#members, subject, 2 * settings.watchersMax);
    return [...around].filter((node) => node !== self && !this.isSuspect(node));
  }

  #suspect(watched: Watched, reason: string): void {
    watched.suspect = true;
    watched.gossipMs = this.#context.nowMs + gossipAfterMs;
    watched.requesters.clear();
    watched.probe = undefined;
    watched.indirectDeadlineMs = undefined;
    const name = this.#events.nameOf(watched.node);
    const text = `${this.#context.profile.name} cannot reach ${name}: ${reason}`;
    reportLocally(this.#context, 'nodeSuspected', text, { node: watched.node, name, reason });
    this.#spread(watched, true);
    this.#chooseWatched();
  }

  /**
   * Closes a connection that carries no data, so that a new one is tried: after a network fault has ended, TCP alone
   * may take minutes to recover.
   */
  #hangUpIfStale(watched: Watched): void {
    const { nowMs, out } = this.#context;
    if (nowMs - watched.heardMs < this.#staleMs || !this.#peers.isConnected(watched.node)) return;
    watched.heardMs = nowMs;
    out.push({ type: 'hangUp', node: watched.node });
  }

  get #staleMs(): number {
    return this.#context.settings.hangUpAfterMs * this.#events.timeoutScale();
  }

  #markAlive(watched: Watched): void {
    watched.suspect = false;
    this.#spread(watched, false);
    this.#chooseWatched();
  }

  #spread(watched: Watched, suspect: boolean): void {
    const { self, nowMs, settings } = this.#context;
    watched.repeatMs = nowMs + settings.rumorRepeatMs;
    const rumor: Rumor = {
      accuser: self,
      subject: watched.node,
      boot: watched.boot,
      incarnation: watched.incarnation,
      suspect,
      ttlMs: settings.rumorTtlMs,
    };
    this.onRumor(rumor);
    const isForAll = suspect ? nowMs >= watched.gossipMs : watched.isPublished;
    const isPublished = this.#sendRumor(rumor, isForAll);
    if (isForAll && isPublished) watched.gossipMs = nowMs + settings.rumorTtlMs / 2;
    watched.isPublished = suspect && (watched.isPublished || isPublished);
  }

  #refute(accusation: Rumor): void {
    const { self, boot, settings } = this.#context;
    this.#incarnation = Math.max(this.#incarnation, accusation.incarnation + 1);
    const rumor: Rumor = {
      accuser: self,
      subject: self,
      boot,
      incarnation: this.#incarnation,
      suspect: false,
      ttlMs: settings.rumorTtlMs,
    };
    // The suspicion came by gossip. An accuser that missed the new incarnation would be ignored from now on.
    this.#sendRumor(rumor, this.#isLarge && !this.#peers.isConnected(accusation.accuser));
  }

  /**
   * Sends a rumor directly to the nodes that act on it. In a small cluster these are all members. In a large one a single
   * fault makes each watcher send a rumor, so only these get it: the leader, which decides, the connected voters, one of
   * which may soon lead, the other watchers, and the suspected node, which may refute it.
   *
   * `isForAll`: also by gossip. It is for a suspicion that lasts, since a node may not notice that its messages to the leader
   * are lost, and for a leader out of reach. On a machine that is too busy, nodes suspect each other, and gossip about that
   * would keep it busy forever. So a node gossips suspicions at a limited rate, and none without a leader, which alone could
   * act on them. It always withdraws a suspicion that it gossiped. Returns whether the rumor was gossiped.
   */
  #sendRumor(rumor: Rumor, isForAll = false): boolean {
    const { self, nowMs, out } = this.#context;
    const { subject } = rumor;
    const leader = this.#events.leader();
    const receivers = this.#isLarge
      ? new Set([subject, leader, ...this.#events.voters(), ...this.watchersOf(subject)])
      : this.#members;
    let isMissed = isForAll;
    for (const node of receivers) {
      if (node === self) continue;
      const isReached = this.#peers.isConnected(node) || (node === leader && this.#peers.canReach(node));
      if (isReached) out.sendUrgent(node, { type: 'rumor', body: rumor });
      else if (node !== subject && (node === leader || !this.#isLarge)) isMissed = true;
    }
    if (!isMissed) return false;
    const isEnd = isForAll && !rumor.suspect;
    if (this.#isLarge && !isEnd) {
      if (leader === '' || nowMs - this.#gossipedMs < this.#members.length * gossipPauseMs) return false;
      this.#gossipedMs = nowMs;
    }
    out.publish('members', { type: 'rumor', body: rumor });
    return true;
  }
}

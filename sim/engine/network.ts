import type { Precedence } from '../../node/kernel/wire/flow-control.ts';
import type { NodeId, Topic } from '../../node/kernel/wire/message.ts';
import type { Random } from './random.ts';
import { between, type Cut, Reach } from './reach.ts';
import type { Timeline } from './timeline.ts';
import { type Bandwidth, Uplink } from './uplink.ts';

/** Callbacks through which the network reaches a node. Messages are bytes, so that nodes share no objects. */
export interface Port {
  /** False while the process is paused: its kernel accepts bytes, but no handshake completes. */
  responsive(): boolean;
  /** Does this end's part of a handshake. Missing if that takes no processor time. */
  shakeHands?(done: () => void): void;
  connected(node: NodeId): void;
  /** The last connection to that node closed. */
  disconnected(node: NodeId): void;
  dialFailed(address: string): void;
  frame(from: NodeId, bytes: Uint8Array): void;
  gossip(from: NodeId, topic: Topic, bytes: Uint8Array): void;
}

export interface NetworkSettings {
  latencyMsMin: number;
  latencyMsMax: number;
  /** Probability that a message takes longer, up to `tailMsMax`. */
  tailChance: number;
  tailMsMax: number;
  /** Probability that a direct message is lost although the connection stays open. */
  lossChance: number;
  /** Probability that later messages overtake a direct message, which arrives up to `strayMsMax` late. */
  reorderChance: number;
  /**
   * Probability that a direct message arrives a second time, up to `strayMsMax` late and out of order, as from an older
   * connection.
   */
  strayChance: number;
  strayMsMax: number;
  gossipLossChance: number;
  /** Time until a silent connection is detected as dead. */
  silenceMsMin: number;
  silenceMsMax: number;
  /** Duration of a dial beyond its round trips. */
  handshakeMs: number;
}

export const defaultNetwork: NetworkSettings = {
  latencyMsMin: 0.2,
  latencyMsMax: 1.2,
  tailChance: 0.02,
  tailMsMax: 15,
  lossChance: 0,
  reorderChance: 0,
  strayChance: 0,
  strayMsMax: 2_000,
  gossipLossChance: 0.02,
  silenceMsMin: 8_000,
  silenceMsMax: 12_000,
  handshakeMs: 6,
};

/**
 * Times of the connection attempts of a dial, as TCP sends SYN again. The dial fails when the last attempt gets no
 * answer.
 */
const dialAttemptsMs = [0, 1_000, 3_000, 7_000] as const;
const dialTimeoutMs = 10_000;
/** Longest time for a handshake after the network has connected both ends, ms, as in the production transport. */
const handshakeMsMax = 3_000;
/** Limit of messages that a connection holds back during a partition, per direction; the rest is dropped. */
const heldMax = 10_000;
/** Longest time for which messages wait for a connection, ms, and their limit for each pair of nodes. */
const waitsMsMax = 3_000;
const waitingMax = 256;
/** Number of neighbours to which a node forwards gossip, as in gossipsub's mesh. */
const meshMax = 8;

/** Called for every direct message. `lost`: the message will not arrive. */
export type OnFrame = (from: NodeId, to: NodeId, type: string, lost: boolean) => void;

/** One end of a connection. It can be closed while the other one still looks open. */
class End {
  readonly node: NodeId;
  readonly other: End;
  /** The end that opened the connection. */
  readonly dialer: End;
  isOpen = true;
  /** Latest scheduled arrival at this end: a stream keeps its order. */
  arrivesMs = 0;
  /** Messages for this end that are held until the partition heals, as TCP would retransmit them. */
  readonly held: Uint8Array[] = [];

  /** Without `dialer`, opens a connection from `node` to `peer`. */
  constructor(node: NodeId, peer: NodeId, dialer?: End) {
    this.node = node;
    this.dialer = dialer ?? this;
    this.other = dialer ?? new End(peer, node, this);
  }

  get areBothOpen(): boolean {
    return this.isOpen && this.other.isOpen;
  }

  /** The open ends of the connection, the dialer first. */
  openEnds(): End[] {
    return [this.dialer, this.dialer.other].filter(({ isOpen }) => isOpen);
  }
}

/** Connections, messages and gossip between the nodes of a world, and its network partitions. */
export class Network {
  readonly #timeline: Timeline;
  readonly #random: Random;
  #settings: NetworkSettings;
  readonly #ports = new Map<NodeId, Port>();
  readonly #addresses = new Map<string, NodeId>();
  /** Each node's ends of its connections, by peer. */
  readonly #ends = new Map<NodeId, Map<NodeId, End>>();
  readonly #openDials = new Set<string>();
  /** Messages that wait for a connection, by sender and receiver. */
  readonly #waitingMessages = new Map<string, { bytes: Uint8Array; type: string; untilMs: number }[]>();
  readonly #reach = new Reach();
  /** Factor by which messages between two nodes currently take longer, in both directions. */
  readonly #slow = new Map<string, number>();
  /** The nodes whose bandwidth is limited. */
  readonly #uplinks = new Map<NodeId, Uplink<End>>();
  /** Blocked directions whose messages are held back, as TCP does. In other blocked directions messages are lost. */
  readonly #heldDirections = new Set<string>();
  /** Directions in which messages are lost though the connection stays open. */
  readonly #droppedDirections = new Set<string>();
  /** See `loseFirstMessages`. `seen`: sender, receiver and type of each message since then. */
  #firstLosses: { chance: number; seen: Set<string> } | undefined;
  /** Messages that were carried so far, gossip included, and their bytes. */
  readonly traffic = { messages: 0, bytes: 0 };
  onFrame: OnFrame | undefined;
  /** Returns true to take a direct message off its open connection. The message is lost unless `sendIntercepted` gets it. */
  intercept: ((from: NodeId, to: NodeId, bytes: Uint8Array, type: string) => boolean) | undefined;
  /** Whether the keys of two nodes let one of them connect to the other. */
  mayConnect: (from: NodeId, to: NodeId) => boolean = () => true;
  /** Called when a connection opens. */
  onConnect: ((from: NodeId, to: NodeId) => void) | undefined;

  constructor(timeline: Timeline, random: Random, settings: NetworkSettings) {
    this.#timeline = timeline;
    this.#random = random;
    this.#settings = settings;
  }

  /** Registers a node whose process has started and listens. */
  attach(node: NodeId, addresses: readonly string[], port: Port): void {
    this.#ports.set(node, port);
    for (const address of addresses) this.#addresses.set(address, node);
  }

  /**
   * Removes a node whose process ended. With `notice` its kernel closes the connections; otherwise the peers detect the
   * end by silence.
   */
  detach(node: NodeId, notice: boolean): void {
    this.#ports.delete(node);
    for (const key of this.#waitingMessages.keys()) if (key.startsWith(`${node}>`)) this.#waitingMessages.delete(key);
    for (const end of this.#endsOf(node)) {
      end.isOpen = false;
      this.#uplinks.get(node)?.close(end);
      const { other } = end;
      const tells = notice && !this.#reach.blocked(node, other.node);
      this.#closeAfter(other, tells ? this.#latencyMs(node, other.node) : this.#silenceMs());
    }
  }

  isConnected(node: NodeId, other: NodeId): boolean {
    return this.#end(node, other)?.isOpen ?? false;
  }

  /** Number of connections that are open at a node. */
  connectionsOf(node: NodeId): number {
    return this.#endsOf(node).filter(({ isOpen }) => isOpen).length;
  }

  /** Returns whether bytes could get from one node to another, given a connection. */
  reaches(from: NodeId, to: NodeId): boolean {
    return !this.#reach.blocked(from, to) && !this.#drops(from, to);
  }

  #drops(from: NodeId, to: NodeId): boolean {
    return this.#droppedDirections.size > 0 && this.#droppedDirections.has(`${from}>${to}`);
  }

  dial(from: NodeId, to: NodeId): void {
    if (from === to || this.isConnected(from, to)) return;
    this.#dial(from, () => to, `${from}>${to}`, undefined);
  }

  /** Returns whether a dial is in progress, with which a new one would be merged. */
  isDialling(from: NodeId, to: NodeId): boolean {
    return this.#openDials.has(`${from}>${to}`);
  }

  dialAddress(from: NodeId, address: string): void {
    this.#dial(from, () => this.#addresses.get(address), `${from}>${address}`, address);
  }

  /** Closes the caller's end at once. The other end learns of it when a packet can reach it, otherwise by silence. */
  hangUp(from: NodeId, to: NodeId): void {
    const end = this.#end(from, to);
    if (end === undefined) return;
    this.#closeAfter(end, 0);
    const tells = !this.#reach.blocked(from, to);
    this.#closeAfter(end.other, tells ? this.#latencyMs(from, to) : this.#silenceMs());
  }

  /**
   * Sends bytes to a node. They are lost if it is not connected, unless they may wait for a connection. `type` is only for
   * observers.
   */
  send(
    from: NodeId,
    to: NodeId,
    bytes: Uint8Array,
    type = 'frame',
    waits = false,
    precedence: Precedence = 'normal',
  ): void {
    const end = this.#end(from, to);
    if (end?.isOpen !== true) return waits ? this.#wait(from, to, bytes, type) : this.onFrame?.(from, to, type, true);
    if (this.intercept?.(from, to, bytes, type)) return this.onFrame?.(from, to, type, true);
    const uplink = this.#uplinks.get(from);
    if (uplink === undefined) return this.#transmit(end, bytes, type);
    const leave = (): void => this.#transmit(end, bytes, type);
    if (!uplink.send(end, { byteLength: bytes.byteLength, leave }, precedence)) this.onFrame?.(from, to, type, true);
  }

  /** Sends a message that `intercept` took, over the connection that is open now. Without one the message is lost. */
  sendIntercepted(from: NodeId, to: NodeId, bytes: Uint8Array, type: string): void {
    const end = this.#end(from, to);
    if (end?.isOpen) this.#transmit(end, bytes, type);
  }

  /** Lets the faults act on a message that leaves through this end. */
  #transmit(end: End, bytes: Uint8Array, type: string): void {
    const from = end.node;
    const to = end.other.node;
    if (this.#random.chance(this.#settings.lossChance)) return this.onFrame?.(from, to, type, true);
    if (this.#drops(from, to) || this.#losesAsFirst(from, to, type)) return this.onFrame?.(from, to, type, true);
    if (this.#reach.blocked(from, to)) {
      const holds = this.#heldDirections.has(`${from}>${to}`);
      const { held } = end.other;
      if (holds && held.length < heldMax) held.push(bytes);
      return this.onFrame?.(from, to, type, !holds);
    }
    // The other end has no such connection any more: its kernel answers with a reset.
    const forgotten = !end.other.isOpen && this.#ports.has(to);
    if (forgotten) this.#closeAfter(end, 2 * this.#latencyMs(from, to));
    else this.#carry(end.other, bytes);
    this.onFrame?.(from, to, type, forgotten);
  }

  #losesAsFirst(from: NodeId, to: NodeId, type: string): boolean {
    if (this.#firstLosses === undefined) return false;
    const { chance, seen } = this.#firstLosses;
    const key = `${from}>${to} ${type}`;
    if (seen.has(key)) return false;
    seen.add(key);
    return this.#random.chance(chance);
  }

  #wait(from: NodeId, to: NodeId, bytes: Uint8Array, type: string): void {
    const key = `${from}>${to}`;
    const untilMs = this.#timeline.nowMs + waitsMsMax;
    const waiting = (this.#waitingMessages.get(key) ?? []).filter((each) => each.untilMs > this.#timeline.nowMs);
    const isFull = waiting.length >= waitingMax;
    this.#waitingMessages.set(key, isFull ? waiting : [...waiting, { bytes, type, untilMs }]);
    this.onFrame?.(from, to, type, isFull);
  }

  #sendWaiting(from: NodeId, to: NodeId): void {
    const waiting = this.#waitingMessages.get(`${from}>${to}`) ?? [];
    this.#waitingMessages.delete(`${from}>${to}`);
    const end = this.#end(to, from);
    for (const { bytes, untilMs } of waiting)
      if (end !== undefined && untilMs > this.#timeline.nowMs) this.#carry(end, bytes);
  }

  /**
   * Spreads gossip along a mesh of connections, each hop with its own delay and loss. Each node receives a message at
   * most once.
   */
  publish(from: NodeId, topic: Topic, bytes: Uint8Array): void {
    const delays = new Map<NodeId, number>([[from, 0]]);
    for (const [node, delayMs] of delays) {
      if (node !== from && this.#ports.get(node)?.responsive() !== true) continue;
      for (const end of this.#mesh(node)) {
        const next = end.other.node;
        if (delays.has(next) || !end.areBothOpen || !this.reaches(node, next)) continue;
        if (this.#random.chance(this.#settings.gossipLossChance)) continue;
        delays.set(next, delayMs + this.#latencyMs(node, next));
      }
    }
    delays.delete(from);
    for (const [node, delayMs] of delays) {
      this.#count(bytes);
      this.#timeline.after(delayMs, () => this.#ports.get(node)?.gossip(from, topic, bytes.slice()));
    }
  }

  /**
   * Returns the neighbours to which a node forwards gossip: all, or a new selection each time when the node has more
   * than `meshMax`.
   */
  #mesh(node: NodeId): End[] {
    const all = this.#endsOf(node);
    if (all.length <= meshMax) return all;
    const start = this.#random.below(all.length);
    const stride = 1 + this.#random.below(Math.floor(all.length / meshMax));
    return Array.from({ length: meshMax }, (_, i) => all[(start + i * stride) % all.length] as End);
  }

  /** Silently blocks traffic between groups of `everyone`; nodes in no group form one more group. */
  partition(groups: readonly (readonly NodeId[])[], everyone: readonly NodeId[], holds: boolean): Cut {
    return this.cut(between(groups, everyone), holds);
  }

  /**
   * Silently blocks some directions. With `holds`, messages arrive after the partition heals, as with TCP; otherwise
   * they are lost.
   */
  cut(cut: Cut, holds = false): Cut {
    for (const [from, to] of cut) {
      if (holds) this.#heldDirections.add(`${from}>${to}`);
      else this.#heldDirections.delete(`${from}>${to}`);
    }
    this.#reach.cut(cut);
    this.#afterCut();
    return cut;
  }

  /**
   * From now on messages in these directions are lost, though the connections stay open: the receiving process no longer
   * reads them, or the sending one only believes that it sends. Lasts until `heal`.
   */
  drop(directions: Cut): void {
    for (const [from, to] of directions) this.#droppedDirections.add(`${from}>${to}`);
  }

  /** Ends one fault. Directions that another fault blocks as well stay blocked. */
  mend(cut: Cut): void {
    this.#reach.mend(cut);
    this.#afterRepair();
  }

  /** Ends all partitions. */
  heal(): void {
    this.#droppedDirections.clear();
    this.#reach.heal();
    this.#afterRepair();
  }

  /** From now on every message arrives once and in order, and none is lost. */
  calm(): void {
    this.#settings = { ...this.#settings, lossChance: 0, strayChance: 0, reorderChance: 0, gossipLossChance: 0 };
    this.#slow.clear();
    for (const node of [...this.#uplinks.keys()]) this.throttle(node, undefined);
    this.#firstLosses = undefined;
  }

  /**
   * Until `calm`, the first direct message of each type in each direction is lost with this probability. Uniform loss
   * mostly hits heartbeats, and seldom a message that is never sent again.
   */
  loseFirstMessages(chance: number): void {
    this.#firstLosses = chance > 0 ? { chance, seen: new Set() } : undefined;
  }

  /** From now on messages between two nodes take `times` as long; 1 restores the usual latency. */
  slow(one: NodeId, other: NodeId, times: number): void {
    for (const key of [`${one}>${other}`, `${other}>${one}`]) {
      if (times === 1) this.#slow.delete(key);
      else this.#slow.set(key, times);
    }
  }

  /** Limits the bandwidth with which a node sends direct messages; undefined lifts the limit. */
  throttle(node: NodeId, bandwidth: Bandwidth | undefined): void {
    this.#uplinks.get(node)?.flush();
    if (bandwidth === undefined) this.#uplinks.delete(node);
    else this.#uplinks.set(node, new Uplink(this.#timeline, bandwidth));
  }

  /** Resumes connections that are open at both ends and no longer blocked; closes half-open connections. */
  #afterRepair(): void {
    for (const dialer of this.#dialers()) {
      if (this.#isBlocked(dialer)) continue;
      for (const end of dialer.openEnds()) {
        if (end.areBothOpen) for (const bytes of end.held.splice(0)) this.#carry(end, bytes);
        else if (this.#ports.has(end.other.node)) this.#closeAfter(end, this.#latencyMs(end.node, end.other.node));
      }
    }
  }

  /** Resets the connection between two nodes; both ends notice. */
  reset(one: NodeId, other: NodeId): void {
    const end = this.#end(one, other);
    if (end === undefined) return;
    this.#closeAfter(end, this.#latencyMs(one, other));
    this.#closeAfter(end.other, this.#latencyMs(one, other));
  }

  /** Closes the connection at one end only; the other end learns of it from its own next message. */
  halfReset(one: NodeId, other: NodeId): void {
    const end = this.#end(one, other);
    if (end !== undefined) this.#closeAfter(end, 0);
  }

  #dial(from: NodeId, target: () => NodeId | undefined, key: string, address: string | undefined): void {
    if (this.#openDials.has(key)) return;
    this.#openDials.add(key);
    const port = this.#ports.get(from);
    const end = (failed: boolean): void => {
      this.#openDials.delete(key);
      if (failed && address !== undefined && this.#ports.get(from) === port) port?.dialFailed(address);
    };
    const attempt = (turn: number): void => {
      if (this.#ports.get(from) !== port) return end(false);
      const to = target();
      const open = to !== undefined && this.reaches(from, to) && this.reaches(to, from);
      if (to === from) return end(false);
      if (to === undefined || (open && !this.#ports.has(to))) return end(true);
      if (open && this.#ports.get(to)?.responsive() === true && port?.responsive() === true) {
        return this.#shakeHands(from, to, (isLate) => {
          const failed = isLate || !this.mayConnect(from, to);
          end(failed);
          if (!failed) this.#connect(from, to);
        });
      }
      const nextMs = dialAttemptsMs[turn + 1] ?? dialTimeoutMs;
      const waitMs = nextMs - (dialAttemptsMs[turn] ?? 0);
      this.#timeline.after(waitMs, () => (turn + 1 < dialAttemptsMs.length ? attempt(turn + 1) : end(true)));
    };
    const roundTrips = 3 * this.#latencyMs(from, target() ?? from);
    this.#timeline.after(roundTrips + this.#settings.handshakeMs * this.#timeline.hardwareFactor, () => attempt(0));
  }

  /**
   * Lets both ends do their part of a handshake. Their work is in vain if it takes too long, and a new connection to a
   * connected node costs as much as the first.
   */
  #shakeHands(from: NodeId, to: NodeId, over: (failed: boolean) => void): void {
    const ports = [this.#ports.get(from), this.#ports.get(to)];
    if (ports.every((port) => port?.shakeHands === undefined)) return over(false);
    let isOver = false;
    const end = (failed: boolean): void => {
      if (isOver) return;
      isOver = true;
      over(failed || this.#ports.get(from) !== ports[0] || this.#ports.get(to) !== ports[1]);
    };
    let left = ports.length;
    for (const port of ports) port?.shakeHands?.(() => --left === 0 && end(false));
    this.#timeline.after(handshakeMsMax, () => end(true));
  }

  /** Opens a connection and tells both ends. An older connection that is open at one end only is closed first. */
  #connect(from: NodeId, to: NodeId): void {
    const old = this.#end(from, to);
    if (old?.areBothOpen) return;
    for (const end of old?.openEnds() ?? []) this.#close(end);
    // A node may exit when it loses a connection.
    if (!this.#ports.has(from) || !this.#ports.has(to)) return;
    for (const end of new End(from, to).openEnds()) {
      let ends = this.#ends.get(end.node);
      if (ends === undefined) this.#ends.set(end.node, (ends = new Map()));
      ends.set(end.other.node, end);
    }
    this.onConnect?.(from, to);
    this.#ports.get(from)?.connected(to);
    this.#ports.get(to)?.connected(from);
    this.#sendWaiting(from, to);
    this.#sendWaiting(to, from);
  }

  #count({ byteLength }: Uint8Array): void {
    this.traffic.messages += 1;
    this.traffic.bytes += byteLength;
  }

  /** Schedules the arrival of a message at an end. */
  #carry(end: End, bytes: Uint8Array): void {
    const to = end.node;
    const from = end.other.node;
    this.#count(bytes);
    const { strayChance, strayMsMax, reorderChance } = this.#settings;
    const arrive = (): void => {
      if (end.isOpen) this.#ports.get(to)?.frame(from, bytes);
    };
    const late = this.#random.chance(reorderChance) ? this.#random.between(0, strayMsMax) : undefined;
    let atMs = this.#timeline.nowMs + this.#latencyMs(from, to) + (late ?? 0);
    if (late === undefined) {
      atMs = Math.max(atMs, end.arrivesMs);
      end.arrivesMs = atMs;
    }
    this.#timeline.at(atMs, arrive);
    if (!this.#random.chance(strayChance)) return;
    this.#timeline.at(atMs + this.#random.between(0, strayMsMax), () => {
      if (end.isOpen) this.#ports.get(to)?.frame(from, bytes.slice());
    });
  }

  /** Closes each end of a blocked connection after a time of silence, unless the partition heals before. */
  #afterCut(): void {
    for (const dialer of this.#dialers()) {
      if (!this.#isBlocked(dialer)) continue;
      for (const end of dialer.openEnds()) {
        this.#timeline.after(this.#silenceMs(), () => {
          if (this.#isBlocked(end)) this.#close(end);
        });
      }
    }
  }

  /** Whether a connection is blocked in any direction. */
  #isBlocked({ node, other }: End): boolean {
    return this.#reach.blocked(node, other.node) || this.#reach.blocked(other.node, node);
  }

  #closeAfter(end: End, delayMs: number): void {
    this.#timeline.after(delayMs, () => this.#close(end));
  }

  #close(end: End): void {
    if (!end.isOpen) return;
    end.isOpen = false;
    const { node, other } = end;
    this.#uplinks.get(node)?.close(end);
    if (!other.isOpen && this.#end(node, other.node) === end) {
      this.#ends.get(node)?.delete(other.node);
      this.#ends.get(other.node)?.delete(node);
    }
    this.#ports.get(node)?.disconnected(other.node);
  }

  #end(node: NodeId, peer: NodeId): End | undefined {
    return this.#ends.get(node)?.get(peer);
  }

  #endsOf(node: NodeId): End[] {
    return [...(this.#ends.get(node)?.values() ?? [])];
  }

  /** One end of every connection. */
  #dialers(): Set<End> {
    return new Set([...this.#ends.keys()].flatMap((node) => this.#endsOf(node).map(({ dialer }) => dialer)));
  }

  #latencyMs(from: NodeId, to: NodeId): number {
    const { latencyMsMin, latencyMsMax, tailChance, tailMsMax } = this.#settings;
    const slowness = this.#slow.size === 0 ? 1 : (this.#slow.get(`${from}>${to}`) ?? 1);
    const times = slowness * this.#timeline.hardwareFactor;
    if (this.#random.chance(tailChance)) return this.#random.between(latencyMsMax, tailMsMax) * times;
    return this.#random.between(latencyMsMin, latencyMsMax) * times;
  }

  #silenceMs(): number {
    return this.#random.between(this.#settings.silenceMsMin, this.#settings.silenceMsMax);
  }
}

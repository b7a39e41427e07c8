import { siteLimits } from '../../../node/features/sites/limits.ts';
import type { SiteKey } from '../../../node/features/sites/model.ts';
import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Random } from '../../engine/random.ts';
import type { LinkTransport } from '../../world/host.ts';
import type { World } from '../../world/world.ts';

/** `up` is from a site to its home. */
export type Direction = 'up' | 'down';

/** One end of a link, in one process. */
export interface End {
  readonly world: World;
  readonly node: NodeId;
  /** The name of the link in that process. */
  readonly link: string;
  isOpen: boolean;
}

/** The properties of the WAN that carries a link; they change with the faults. */
export interface Carrier {
  isCut(direction: Direction): boolean;
  latencyMs(): number;
  /** The bandwidth of each direction; undefined for no limit. */
  readonly bytesPerMs?: number | undefined;
}

/** The real transport reports the arrival of each such part of a frame, as an empty frame. */
const partBytes = 64 * 1024;

interface Segment {
  atMs: number;
  /** Undefined for the end of the stream. */
  bytes: Uint8Array | undefined;
}

/**
 * A link between a site and its home, which behaves as TCP does: frames arrive whole and in order, wait while their
 * direction is cut, and are lost only together with the link. As in the real transport, an end closes the link when too
 * much is unsent; here that is all that has not arrived.
 */
class Link {
  readonly site: End;
  readonly home: End;
  readonly #carrier: Carrier;
  readonly #underWay: Record<Direction, Segment[]> = { up: [], down: [] };
  /** When a WAN of limited bandwidth has sent all that it was given, ms. */
  readonly #freeAtMs: Record<Direction, number> = { up: 0, down: 0 };
  /** The link carries nothing any more, and neither end is told: a router on the way has forgotten it. */
  #isSilent = false;

  constructor(site: End, home: End, carrier: Carrier) {
    this.site = site;
    this.home = home;
    this.#carrier = carrier;
  }

  get isOver(): boolean {
    return !this.site.isOpen && !this.home.isOpen;
  }

  send(from: End, bytes: Uint8Array | undefined): void {
    if (this.#isSilent) return;
    const direction = from === this.site ? 'up' : 'down';
    const segments = this.#underWay[direction];
    const unsentBytes = segments.reduce((sum, segment) => sum + (segment.bytes?.byteLength ?? 0), 0);
    if (bytes !== undefined && unsentBytes > siteLimits.unsentBytesMax) {
      segments.length = 0;
      tellClosed(from, 'the other side does not read what is sent');
      return this.send(from, undefined);
    }
    const { timeline } = from.world;
    const { bytesPerMs } = this.#carrier;
    const latencyMs = this.#carrier.latencyMs();
    const leaveAt = (leftMs: number, part: Uint8Array | undefined): void => {
      const atMs = Math.max(leftMs + latencyMs, segments.at(-1)?.atMs ?? 0);
      segments.push({ atMs, bytes: part });
      timeline.at(atMs, () => this.deliver(direction));
    };
    if (bytes === undefined || bytesPerMs === undefined) return leaveAt(timeline.nowMs, bytes);
    const startMs = Math.max(timeline.nowMs, this.#freeAtMs[direction]);
    for (let sent = partBytes; sent < bytes.byteLength; sent += partBytes)
      leaveAt(startMs + sent / bytesPerMs, new Uint8Array());
    this.#freeAtMs[direction] = startMs + bytes.byteLength / bytesPerMs;
    leaveAt(this.#freeAtMs[direction], bytes);
  }

  /** Makes the frames due that wait for a limit on the bandwidth, which has ended. */
  flush(direction: Direction): void {
    const { nowMs } = this.home.world;
    if (this.#freeAtMs[direction] <= nowMs) return;
    this.#freeAtMs[direction] = nowMs;
    for (const segment of this.#underWay[direction]) segment.atMs = Math.min(segment.atMs, nowMs);
  }

  /** Closes one end. The other end gets what was sent before, and then learns of it. */
  close(end: End): void {
    if (!end.isOpen) return;
    end.isOpen = false;
    this.send(end, undefined);
  }

  silence(): void {
    this.#isSilent = true;
    this.#underWay.up.length = 0;
    this.#underWay.down.length = 0;
  }

  /** Loses what is under way, and tells these ends at once that the link is closed. */
  reset(ends: readonly End[]): void {
    this.silence();
    for (const end of ends) tellClosed(end, 'the connection was reset');
  }

  /** Passes on the frames that are due. */
  deliver(direction: Direction): void {
    const segments = this.#underWay[direction];
    const to = direction === 'up' ? this.home : this.site;
    const { world, node, link } = to;
    while (segments[0] !== undefined && segments[0].atMs <= world.nowMs && !this.#carrier.isCut(direction)) {
      const { bytes } = segments.shift() as Segment;
      if (bytes === undefined) tellClosed(to, 'the other end closed the connection');
      else if (to.isOpen) world.host(node).receive({ type: 'linkFrame', link, bytes });
      // A machine that is on answers a frame of a link that it does not know with a reset.
      else if (world.host(node).state !== 'off') this.send(to, undefined);
    }
  }
}

function tellClosed(end: End, reason: string): void {
  if (!end.isOpen) return;
  end.isOpen = false;
  end.world.host(end.node).receive({ type: 'linkClosed', link: end.link, reason });
}

/** Time after which a dial without any answer fails, ms. */
const dialTimeoutMs = 5_000;
/** Time after which a dial tries the next address beside those that have not answered, ms. */
const headStartMs = 100;
/** Time that a frame takes on a healthy WAN, ms. */
const latencyMs = { min: 4, max: 30 };
/** Trips over the WAN until home has authenticated a link. */
const handshakeTrips = 3;

/** The keys of a site's links. They stand for the real ones, which only the real transport uses. */
export const keysOf = (site: string) => ({ homeKey: `home-key-of-${site}`, publicKey: `public-key-of-${site}` });

/** Ends one fault, and leaves the others as they are. */
export type Repair = () => void;

/** The part of a dial that goes to one address. */
interface Attempt {
  end: End;
  siteId: string;
  address: string;
  miss(reason: string): void;
}

interface Trouble {
  cuts?: readonly Direction[];
  refuses?: true;
  delayMs?: number;
  bytesPerMs?: number;
}

/**
 * The way from one site to its home, with all links that it carries. Only the site can open a link. Every fault returns
 * the function that ends it.
 */
export class Wan implements LinkTransport {
  readonly name: string;
  /** Whether home reads the site's keys at its leader before it accepts a link, as the real transport does. */
  readsKeys = false;
  #home: World;
  #site: World;
  readonly #random: Random;
  #links: Link[] = [];
  /** The ends whose dial has no result yet. */
  readonly #dials = new Set<End>();
  #dialCount = 0;
  readonly #troubles = new Set<Trouble>();
  /** For each link that home has accepted, the node of the site that dialled. */
  readonly #dialers: NodeId[] = [];
  /** What follows the address of a node of home, as the site has to dial it. */
  #addressSuffix = '';

  constructor(name: string, home: World, site: World) {
    this.name = name;
    this.#home = home;
    this.#site = site;
    this.#random = site.random.fork('line');
  }

  /** Leads the WAN to the cluster that takes the place of a lost one, at its addresses. */
  replace(lost: World, replacement: World): void {
    if (this.#home === lost) this.#home = replacement;
    if (this.#site === lost) this.#site = replacement;
  }

  // ---- faults ----

  /** Nothing passes in a direction, and no end is told. A dial times out. */
  cut(direction: Direction | 'both' = 'both'): Repair {
    const what = { both: 'is cut', up: 'carries nothing to home', down: 'carries nothing from home' }[direction];
    return this.#begin({ cuts: direction === 'both' ? ['up', 'down'] : [direction] }, what);
  }

  /** Open links are reset, and every dial fails at once, as behind a proxy that is down. */
  refuse(): Repair {
    const repair = this.#begin({ refuses: true }, 'refuses connections');
    for (const link of this.#links) link.reset([link.site, link.home]);
    return repair;
  }

  delay(delayMs: number): Repair {
    return this.#begin({ delayMs }, `delays frames by ${Math.round(delayMs)} ms`);
  }

  /** Limits the bandwidth of each direction of a link. */
  throttle(bytesPerMs: number): Repair {
    return this.#begin({ bytesPerMs }, `carries ${bytesPerMs} kB/s`);
  }

  /** Closes the open links, with the frames on them. An end that is not `told` sees only silence. */
  reset(told: 'both' | 'site' | 'home' = 'both'): void {
    this.#act('fault', `is reset, and ${told === 'both' ? 'both ends notice' : `only the end at ${told} notices`}`);
    for (const link of this.#links) link.reset(told === 'both' ? [link.site, link.home] : [link[told]]);
  }

  /** The open links never carry a frame again, and no end is told. New links work. */
  silence(): void {
    this.#act('fault', 'falls silent for its open links');
    for (const link of this.#links) link.silence();
  }

  /** Home gets other addresses for good, and the open links are reset. Returns the new addresses. */
  readdress(): string[] {
    this.#act('fault', 'leads to home at other addresses only');
    this.#addressSuffix += '/moved';
    for (const link of this.#links) link.reset([link.site, link.home]);
    return this.#home.nodes.flatMap((node) => this.#addressesOf(node));
  }

  #addressesOf(node: NodeId): string[] {
    return this.#home.host(node).profile.addresses.map((address) => address + this.#addressSuffix);
  }

  heal(): void {
    this.#troubles.clear();
    this.#act('mend', 'heals');
    this.#deliverAll();
  }

  #begin(trouble: Trouble, what: string): Repair {
    this.#troubles.add(trouble);
    this.#act('fault', what);
    return () => {
      if (!this.#troubles.delete(trouble)) return;
      this.#act('mend', `has one fault less: that it ${what}`);
      this.#deliverAll();
    };
  }

  #deliverAll(): void {
    for (const link of this.#links)
      for (const direction of ['up', 'down'] as const) {
        if (this.bytesPerMs === undefined) link.flush(direction);
        link.deliver(direction);
      }
  }

  #act(kind: 'fault' | 'mend', what: string): void {
    this.#home.act(kind, 'world', `the line of ${this.name} ${what}`);
  }

  isCut(direction: Direction): boolean {
    return this.#troubles.values().some(({ cuts }) => cuts?.includes(direction));
  }

  get bytesPerMs(): number | undefined {
    const limits = [...this.#troubles].flatMap(({ bytesPerMs }) => bytesPerMs ?? []);
    return limits.length === 0 ? undefined : Math.min(...limits);
  }

  latencyMs(): number {
    const delayMs = this.#troubles.values().reduce((most, trouble) => Math.max(most, trouble.delayMs ?? 0), 0);
    return this.#random.between(latencyMs.min, latencyMs.max) + delayMs;
  }

  // ---- the transport ----

  /** The node of home at which the newest open link ends. */
  get homeNode(): NodeId | undefined {
    return this.#links.findLast(({ home }) => home.isOpen)?.home.node;
  }

  /** Number of links that home has accepted so far from these nodes of the site. */
  acceptedFrom(nodes: readonly NodeId[]): number {
    return this.#dialers.filter((node) => nodes.includes(node)).length;
  }

  /**
   * Tries home's addresses as the real transport does: the next one as soon as the last has failed or used its head
   * start. Each dial begins at another address, so that links end at all nodes of home.
   */
  dial(node: NodeId, { link, siteId, addresses }: EffectOf<'dialHome'>): void {
    const end: End = { world: this.#site, node, link, isOpen: true };
    const { timeline } = this.#site;
    const first = this.#dialCount++;
    let missed = 0;
    let started = 0;
    const miss = (reason: string): void => (++missed === addresses.length ? this.#fail(end, reason) : start(started));
    const start = (at: number): void => {
      if (at !== started || at === addresses.length || !this.#dials.has(end)) return;
      started += 1;
      const address = addresses[(first + at) % addresses.length] ?? '';
      timeline.after(handshakeTrips * this.latencyMs(), () => this.#arrive({ end, siteId, address, miss }));
      timeline.after(headStartMs, () => start(at + 1));
    };
    this.#dials.add(end);
    start(0);
  }

  #arrive(attempt: Attempt, hasKeys = !this.readsKeys): void {
    const { end, siteId, address, miss } = attempt;
    if (!this.#dials.has(end)) return;
    const world = this.#home;
    const node = world.nodes.find((each) => this.#addressesOf(each).includes(address));
    const state = node && world.host(node).state;
    if (this.isCut('up') || this.isCut('down') || state === 'paused')
      return world.timeline.after(dialTimeoutMs, () => miss('the connection timed out'));
    if (node === undefined || state === 'off' || this.#troubles.values().some(({ refuses }) => refuses))
      return miss('the connection was refused');
    if (!hasKeys) return this.#readKeys(attempt, node);
    this.#dials.delete(end);
    this.#dialers.push(end.node);
    const home: End = { world, node, link: `${this.name}/${this.#dialers.length}`, isOpen: true };
    this.#links = [...this.#links.filter(({ isOver }) => !isOver), new Link(end, home, this)];
    world.host(node).receive({ type: 'linkAccepted', link: home.link, siteId });
    this.#site.host(end.node).receive({ type: 'linkOpened', link: end.link });
  }

  /** A removed site needs its keys as well: without a link it would never learn of its removal. */
  #readKeys(attempt: Attempt, node: NodeId): void {
    const { homeKey, publicKey } = keysOf(this.name);
    this.#home.request(node, { type: 'siteKey', id: attempt.siteId, consistency: 'leader' }, ({ outcome }) => {
      const found = outcome?.ok ? (outcome.result as SiteKey) : undefined;
      const isProved = found?.homeKey === homeKey && found.publicKey === publicKey;
      const proceed = (): void => (isProved ? this.#arrive(attempt, true) : attempt.miss('the handshake failed'));
      this.#home.timeline.after(this.latencyMs(), proceed);
    });
  }

  #fail(end: End, reason: string): void {
    if (this.#dials.delete(end)) this.#site.host(end.node).receive({ type: 'linkClosed', link: end.link, reason });
  }

  /** The open ends in a node's process, each with its link. */
  #endsAt(node: NodeId, name?: string): [Link, End][] {
    const isMeant = (end: End): boolean => end.isOpen && end.node === node && (name ?? end.link) === end.link;
    return this.#links.flatMap((link) => [link.site, link.home].filter(isMeant).map((end): [Link, End] => [link, end]));
  }

  /** Whether this WAN carries the link that a node knows by this name. */
  carries(node: NodeId, link: string): boolean {
    return this.#endsAt(node, link).length > 0;
  }

  send(node: NodeId, { link: name, bytes }: EffectOf<'sendFrame'>): void {
    for (const [link, end] of this.#endsAt(node, name)) link.send(end, bytes);
  }

  close(node: NodeId, { link: name }: EffectOf<'closeLink'>): void {
    for (const end of this.#dials) if (end.node === node && end.link === name) this.#dials.delete(end);
    for (const [link, end] of this.#endsAt(node, name)) link.close(end);
  }

  ended(node: NodeId, notice: boolean): void {
    for (const end of this.#dials) if (end.node === node) this.#dials.delete(end);
    for (const [link, end] of this.#endsAt(node)) {
      if (notice) link.close(end);
      else end.isOpen = false;
    }
  }
}

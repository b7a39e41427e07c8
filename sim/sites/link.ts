import { siteLimits } from '../../node/features/sites/model/limits.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { World } from '../world/world.ts';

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

/** The properties of the line that carries a link; they change with the faults. */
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
export class Link {
  readonly site: End;
  readonly home: End;
  readonly #carrier: Carrier;
  readonly #underWay: Record<Direction, Segment[]> = { up: [], down: [] };
  /** When a line of limited bandwidth has sent all that it was given, ms. */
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

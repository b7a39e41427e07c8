import type { Extent } from './history.ts';

/** Minimum visible time range, in ms. */
const stretchMsMin = 1;
/**
 * Margin before the start and after the end of the history, as a share of it, so that symbols there are fully
 * visible.
 */
const marginShare = 0.01;
/** Distance from an edge, as a share of the visible range, within which an event counts as not visible. */
const edgeShare = 0.02;

interface Window extends Extent {
  fromMs: number;
  toMs: number;
  widthPx: number;
}

/** The visible range of time, and the mapping between times and pixels. Scales are immutable. */
export class Scale {
  readonly fromMs: number;
  readonly toMs: number;
  readonly widthPx: number;
  readonly startMs: number;
  readonly endMs: number;

  private constructor({ fromMs, toMs, widthPx, startMs, endMs }: Window) {
    this.fromMs = fromMs;
    this.toMs = toMs;
    this.widthPx = widthPx;
    this.startMs = startMs;
    this.endMs = endMs;
  }

  static whole({ startMs, endMs }: Extent, widthPx: number): Scale {
    const lastsMs = Math.max(endMs - startMs, stretchMsMin);
    const marginMs = lastsMs * marginShare;
    const stretch = { fromMs: startMs - marginMs, toMs: startMs + lastsMs + marginMs };
    return new Scale({ ...stretch, widthPx: Math.max(1, widthPx), startMs, endMs: startMs + lastsMs });
  }

  get durationMs(): number {
    return this.endMs - this.startMs;
  }

  get showsEnd(): boolean {
    return this.toMs >= this.endMs;
  }

  get stretchMs(): number {
    return this.toMs - this.fromMs;
  }

  get msPerPx(): number {
    return this.stretchMs / this.widthPx;
  }

  xOf(atMs: number): number {
    return (atMs - this.fromMs) / this.msPerPx;
  }

  msAt(xPx: number): number {
    return this.fromMs + xPx * this.msPerPx;
  }

  contains(atMs: number): boolean {
    return atMs >= this.fromMs && atMs <= this.toMs;
  }

  /** The scale for the range between two times, limited to the length of the history and the minimum range. */
  showing(fromMs: number, toMs: number): Scale {
    const stretchMs = Math.min(Math.max(toMs - fromMs, stretchMsMin), this.durationMs * (1 + 2 * marginShare));
    // A margin by the whole history would leave the view empty when a short range at the end of a long one is shown.
    const marginMs = (stretchMs * marginShare) / (1 + 2 * marginShare);
    const centreMs = (fromMs + toMs) / 2;
    const latestMs = this.endMs + marginMs - stretchMs;
    const beginMs = Math.max(this.startMs - marginMs, Math.min(centreMs - stretchMs / 2, latestMs));
    return new Scale({ ...this, fromMs: beginMs, toMs: beginMs + stretchMs });
  }

  /** Zooms by `factor`; above 1 zooms in. The time `aroundMs` keeps its position. */
  zoomed(factor: number, aroundMs = (this.fromMs + this.toMs) / 2): Scale {
    const widestMs = this.durationMs * (1 + 2 * marginShare);
    const stretchMs = Math.min(Math.max(this.stretchMs / factor, stretchMsMin), widestMs);
    const fromMs = aroundMs - ((aroundMs - this.fromMs) * stretchMs) / this.stretchMs;
    return this.showing(fromMs, fromMs + stretchMs);
  }

  panned(byMs: number): Scale {
    return this.showing(this.fromMs + byMs, this.toMs + byMs);
  }

  /** The same scale if the time is well within the visible range, else one that is centred on that time. */
  reaching(atMs: number): Scale {
    const { fromMs, toMs } = this.inner;
    return atMs >= fromMs && atMs <= toMs ? this : this.panned(atMs - (fromMs + toMs) / 2);
  }

  /**
   * The visible range without its edges, where events are easily missed. At the start and the end of the history there
   * is no such edge.
   */
  get inner(): { fromMs: number; toMs: number } {
    const edgeMs = this.stretchMs * edgeShare;
    return {
      fromMs: this.fromMs <= this.startMs ? this.fromMs : this.fromMs + edgeMs,
      toMs: this.showsEnd ? this.toMs : this.toMs - edgeMs,
    };
  }

  whole(): Scale {
    return Scale.whole(this, this.widthPx);
  }

  /** The same visible range in a history that has grown, or has lost its oldest part. */
  within(extent: Extent): Scale {
    const { startMs, endMs } = Scale.whole(extent, this.widthPx);
    const scale = new Scale({ ...this, startMs, endMs });
    return this.toMs > startMs && this.fromMs < endMs ? scale : scale.panned(0);
  }

  /** The end of a history that has grown, at the same zoom. A scale that showed everything continues to. */
  following(extent: Extent): Scale {
    const whole = Scale.whole(extent, this.widthPx);
    if (this.fromMs <= this.startMs && this.showsEnd) return whole;
    return whole.showing(whole.endMs, whole.endMs + this.stretchMs);
  }

  sized(widthPx: number): Scale {
    return new Scale({ ...this, widthPx: Math.max(1, widthPx) });
  }
}

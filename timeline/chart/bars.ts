/// <reference lib="dom" />
import type { Span } from '../model/history.ts';
import type { Bar, Density, PlacedLane } from '../model/lanes.ts';
import type { Scale } from '../model/scale.ts';
import { type Canvas, fit } from './canvas.ts';
import type { Palette } from './palette.ts';

export const barFont = '11px system-ui, sans-serif';
/** Minimum size of a bar with a label. */
const labelHeightPxMin = 13;
const labelWidthPxMin = 20;
const labelInsetPx = 5;
/** Minimum width of a bar, so that short spans stay visible. */
const barWidthPxMin = 2;
const fadedAlpha = 0.3;

/** The label of a bar. */
export function barLabel(span: Span): string {
  const labels: { [K in Span['kind']]: string } = {
    off: span.text === '' ? 'off' : span.text.startsWith('off') ? span.text : `off: ${span.text}`,
    paused: 'paused',
    cut: span.text === '' ? 'cut off' : `cut off from ${span.text}`,
    leading: /^\d+$/.test(span.text) ? `leads term ${span.text}` : `leads ${span.text}`,
    draining: span.text === '' ? 'draining' : span.text,
    degraded: span.text === '' ? 'degraded' : `degraded: ${span.text}`,
    away: `${span.agent ?? ''} away ${span.text}`,
    crowd: `${span.text} more ${span.text === '1' ? 'agent' : 'agents'}`,
    agent: /^\d+$/.test(span.text) ? `${span.agent ?? ''} · epoch ${span.text}` : `${span.agent ?? ''} ${span.text}`,
  };
  return (labels[span.kind] ?? span.text).trimEnd();
}

interface Box {
  x: number;
  y: number;
  width: number;
  height: number;
}

/** Draws the bars of the lanes: the states of each node, and the agents on it. */
export class Bars {
  readonly #canvas: Canvas;
  readonly #palette: Palette;
  #patterns = new Map<string, CanvasPattern | string>();

  constructor(canvas: Canvas, palette: Palette) {
    this.#canvas = canvas;
    this.#palette = palette;
  }

  /** Clears cached patterns after a change of colours. */
  forget(): void {
    this.#patterns = new Map();
  }

  /** `offsetPx`: how far the lanes are scrolled. `agent`: the bars of all other agents are drawn faintly. */
  draw(placed: PlacedLane, density: Density, scale: Scale, offsetPx: number, agent: string | undefined): void {
    const { lane, statesPx, agentsPx } = placed;
    this.#canvas.pen.font = barFont;
    this.#canvas.pen.textBaseline = 'middle';
    this.#row(lane.states, statesPx - offsetPx, density.stateRowPx, scale, undefined);
    this.#row(lane.agents, agentsPx - offsetPx, density.agentRowPx, scale, agent);
  }

  #row(bars: readonly Bar[], topPx: number, rowPx: number, scale: Scale, agent: string | undefined): void {
    const gapPx = rowPx > labelHeightPxMin ? 2 : 1;
    const { pen } = this.#canvas;
    const drawnToPx: number[] = [];
    for (const { span, row } of bars) {
      if (span.toMs < scale.fromMs) continue;
      if (span.fromMs > scale.toMs) break;
      const x = Math.max(-labelInsetPx, scale.xOf(span.fromMs));
      const end = Math.min(scale.widthPx + labelInsetPx, scale.xOf(Math.min(span.toMs, scale.endMs)));
      // A row may have thousands of bars within one pixel; the first of them covers the others.
      if (end < (drawnToPx[row] ?? Number.NEGATIVE_INFINITY)) continue;
      drawnToPx[row] = x + barWidthPxMin;
      const width = Math.max(barWidthPxMin, end - x - (end - x > 2 * barWidthPxMin ? 1 : 0));
      const box = { x, y: topPx + row * rowPx, width, height: rowPx - gapPx };
      pen.globalAlpha = agent !== undefined && span.agent !== agent ? fadedAlpha : 1;
      this.#paint(span, box);
      this.#label(span, box);
    }
    pen.globalAlpha = 1;
  }

  #paint(span: Span, { x, y, width, height }: Box): void {
    const { pen } = this.#canvas;
    const colour = this.#colourOf(span);
    const alpha = pen.globalAlpha;
    pen.fillStyle = span.kind === 'off' || span.kind === 'paused' ? this.#pattern(span.kind) : colour;
    const isPlain = span.kind !== 'off' && span.kind !== 'paused';
    pen.globalAlpha = alpha * (isPlain ? (height < labelHeightPxMin ? 0.75 : 0.24) : 1);
    const isHollow = span.kind === 'cut' || span.kind === 'away';
    if (!isHollow) pen.fillRect(x, y, width, height);
    pen.globalAlpha = alpha;
    pen.fillStyle = colour;
    if (isHollow) {
      // a dashed frame shows that something is missing without relying on colour
      pen.setLineDash([5, 3]);
      pen.strokeStyle = colour;
      pen.lineWidth = height < labelHeightPxMin ? 2 : 1.5;
      pen.strokeRect(x + 0.75, y + 0.75, Math.max(0.5, width - 1.5), Math.max(1, height - 1.5));
      pen.setLineDash([]);
    } else if (span.beganEarlier !== true && span.kind !== 'crowd') {
      pen.fillRect(x, y, Math.min(width, 3), height);
    }
  }

  #label(span: Span, { x, y, width, height }: Box): void {
    if (height < labelHeightPxMin || width < labelWidthPxMin) return;
    const { pen } = this.#canvas;
    const fromPx = Math.max(0, x) + labelInsetPx + 1;
    const text = fit(pen, barLabel(span), Math.min(x + width, this.#canvas.widthPx) - fromPx - 3);
    if (text === '') return;
    if (span.kind === 'off' || span.kind === 'paused') {
      pen.fillStyle = this.#palette.of('surface');
      pen.fillRect(fromPx - 3, y, pen.measureText(text).width + 6, height);
    }
    pen.fillStyle = this.#palette.of('ink');
    pen.fillText(text, fromPx, y + height / 2 + 0.5);
  }

  #colourOf(span: Span): string {
    return span.kind === 'agent'
      ? this.#palette.agent(span.colour ?? 0)
      : this.#palette.of(span.kind === 'away' ? 'cut' : span.kind);
  }

  /** Returns stripes for a machine that is off, and dots for a paused process. */
  #pattern(kind: 'off' | 'paused'): CanvasPattern | string {
    let pattern = this.#patterns.get(kind);
    if (pattern !== undefined) return pattern;
    const tile = document.createElement('canvas');
    tile.width = tile.height = 6;
    const pen = tile.getContext('2d');
    if (pen === null) return this.#palette.of(kind);
    pen.fillStyle = pen.strokeStyle = this.#palette.of(kind);
    pen.globalAlpha = 0.18;
    pen.fillRect(0, 0, 6, 6);
    pen.globalAlpha = 0.75;
    pen.lineWidth = 1.4;
    pen.beginPath();
    for (const shift of kind === 'off' ? [-6, 0, 6] : []) {
      pen.moveTo(shift, 6);
      pen.lineTo(shift + 6, 0);
    }
    pen.stroke();
    if (kind === 'paused') pen.fillRect(1, 1, 2, 2);
    pattern = this.#canvas.pen.createPattern(tile, 'repeat') ?? this.#palette.of(kind);
    this.#patterns.set(kind, pattern);
    return pattern;
  }
}

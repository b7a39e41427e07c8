/// <reference lib="dom" />
import type { Clock } from '../model/clock.ts';
import type { History, Landmark, TimelineEvent } from '../model/history.ts';
import type { Scale } from '../model/scale.ts';
import { Canvas, fit } from './canvas.ts';
import type { Palette } from './palette.ts';
import type { Shown } from './view.ts';

const rowPx = 20;
const insetPx = 6;
const font = '11px system-ui, sans-serif';
const boldFont = '600 11px system-ui, sans-serif';

/** The strip above the lanes, with the landmark, the phases, and the time axis. */
export class Axis {
  readonly canvas: Canvas;
  readonly heightPx: number;
  readonly #palette: Palette;
  readonly #phases: readonly TimelineEvent[];
  readonly #clock: Clock;
  readonly #landmark: Landmark | undefined;

  constructor(element: HTMLCanvasElement, history: History, palette: Palette, clock: Clock, landmark?: Landmark) {
    this.canvas = new Canvas(element);
    this.#palette = palette;
    this.#clock = clock;
    this.#phases = history.events.filter(({ kind }) => kind === 'phase');
    this.#landmark = landmark;
    const rows = 1 + (this.#phases.length > 0 ? 1 : 0) + (landmark === undefined ? 0 : 1);
    this.heightPx = rows * rowPx + 1;
  }

  draw({ scale }: Shown): void {
    this.canvas.clear();
    const { pen } = this.canvas;
    pen.textBaseline = 'middle';
    let y = 0;
    if (this.#landmark !== undefined) {
      this.#drawLandmark(scale, this.#landmark);
      y += rowPx;
    }
    if (this.#phases.length > 0) {
      this.#drawPhases(scale, y);
      y += rowPx;
    }
    this.#drawTicks(scale, y);
    if (this.#landmark !== undefined) {
      pen.fillStyle = this.#palette.of('violation');
      const x = scale.xOf(this.#landmark.atMs) - 1;
      // the line leaves out the labels of the ticks
      pen.fillRect(x, 2, 2, y - 2);
      pen.fillRect(x, this.heightPx - 6, 2, 6);
    }
  }

  /** Top of the row with the ticks, in px. */
  get ticksPx(): number {
    return this.heightPx - rowPx;
  }

  /** The phase whose label is at this position, as the event that started it. */
  phaseAt(scale: Scale, x: number, y: number): TimelineEvent | undefined {
    const topPx = this.#landmark === undefined ? 0 : rowPx;
    if (y < topPx || y >= topPx + rowPx) return undefined;
    return this.#phases.findLast(({ atMs }) => scale.xOf(atMs) <= x);
  }

  #drawLandmark(scale: Scale, { atMs, label }: Landmark): void {
    const { pen, widthPx } = this.canvas;
    const x = scale.xOf(atMs);
    if (x < 0 || x > widthPx) return;
    pen.font = boldFont;
    const text = fit(pen, label, widthPx - 2 * insetPx);
    const width = pen.measureText(text).width + 2 * insetPx;
    const left = x + width > widthPx ? Math.max(0, x - width + 1) : x - 1;
    pen.fillStyle = this.#palette.of('violation');
    pen.fillRect(left, 2, width, rowPx - 3);
    pen.fillStyle = this.#palette.of('surface');
    pen.fillText(text, left + insetPx, rowPx / 2 + 1);
  }

  #drawPhases(scale: Scale, y: number): void {
    const { pen, widthPx } = this.canvas;
    pen.font = font;
    this.#phases.forEach(({ atMs, text }, index) => {
      const x = Math.max(0, scale.xOf(atMs));
      const end = Math.min(widthPx, scale.xOf(this.#phases[index + 1]?.atMs ?? scale.toMs));
      if (end <= x) return;
      pen.fillStyle = this.#palette.of(index % 2 === 0 ? 'phase-even' : 'phase-odd');
      pen.fillRect(x, y, end - x, rowPx);
      pen.fillStyle = this.#palette.of('phase');
      if (scale.xOf(atMs) >= 0) pen.fillRect(x, y, 2, rowPx);
      pen.fillText(fit(pen, text, end - x - 2 * insetPx), x + insetPx, y + rowPx / 2 + 0.5);
    });
  }

  #drawTicks(scale: Scale, y: number): void {
    const { pen, widthPx } = this.canvas;
    pen.font = font;
    for (const { atMs, label } of this.#clock.ticks(scale)) {
      const x = Math.round(scale.xOf(atMs));
      pen.fillStyle = this.#palette.of('muted');
      pen.fillRect(x, y + rowPx - 5, 1, 6);
      const width = pen.measureText(label).width;
      const left = Math.max(2, Math.min(widthPx - width - 2, x - width / 2));
      pen.fillText(label, left, y + rowPx / 2 - 2);
    }
    pen.fillStyle = this.#palette.of('line');
    pen.fillRect(0, this.heightPx - 1, widthPx, 1);
  }
}

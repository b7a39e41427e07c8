/// <reference lib="dom" />
import type { TimelineEvent } from '../model/history.ts';
import { Scale } from '../model/scale.ts';
import { Canvas } from './canvas.ts';
import type { Palette } from './palette.ts';
import type { Shown, View } from './view.ts';

const columnPx = 3;
const columnHeightPxMin = 2;
/**
 * Minimum width of the window on the overview, in px, so that it stays visible and can be dragged at any zoom level.
 */
const windowPxMin = 6;

interface Column {
  count: number;
  faults: number;
}

/** An overview of the whole history: the number of events over time, and the range that the lanes show. */
export class Overview {
  readonly #canvas: Canvas;
  readonly #palette: Palette;
  readonly #landmarkMs: number | undefined;
  #columns: Column[] = [];
  /** The scale by which the columns were counted. */
  #countedBy: Scale | undefined;
  #passingEvents: readonly TimelineEvent[] | undefined;

  constructor(element: HTMLCanvasElement, palette: Palette, landmarkMs: number | undefined) {
    this.#canvas = new Canvas(element);
    this.#palette = palette;
    this.#landmarkMs = landmarkMs;
  }

  /** Moves the range that the lanes show to the pointer while the overview is pressed. */
  listen(view: View): void {
    const { element } = this.#canvas;
    const move = (event: PointerEvent): void => {
      const { scale } = view.shown;
      const atMs = this.#whole(scale).msAt(event.clientX - element.getBoundingClientRect().left);
      view.pan(atMs - (scale.fromMs + scale.toMs) / 2);
    };
    element.addEventListener('pointerdown', (event) => {
      if (event.button !== 0) return;
      element.setPointerCapture(event.pointerId);
      move(event);
    });
    element.addEventListener('pointermove', (event) => {
      if (element.hasPointerCapture(event.pointerId)) move(event);
    });
  }

  draw({ scale, passing }: Shown): void {
    const canvas = this.#canvas;
    canvas.clear();
    const { pen, widthPx, heightPx } = canvas;
    const whole = this.#whole(scale);
    this.#count(passing, whole);
    const most = this.#columns.reduce((max, { count }) => Math.max(max, count), 1);
    this.#columns.forEach(({ count, faults }, index) => {
      if (count === 0) return;
      // a logarithmic scale keeps one event visible beside a thousand
      const height = Math.max(columnHeightPxMin, ((heightPx - 14) * Math.log1p(count)) / Math.log1p(most));
      pen.fillStyle = this.#palette.of('overview');
      pen.fillRect(index * columnPx, heightPx - height, columnPx - 1, height);
      if (faults === 0) return;
      pen.fillStyle = this.#palette.of('fault');
      pen.fillRect(index * columnPx, 4, columnPx - 1, 6);
    });
    if (this.#landmarkMs !== undefined) {
      pen.fillStyle = this.#palette.of('violation');
      pen.fillRect(whole.xOf(this.#landmarkMs) - 1, 0, 2, heightPx);
    }
    const x = whole.xOf(scale.fromMs);
    const width = Math.max(windowPxMin, whole.xOf(scale.toMs) - x);
    pen.fillStyle = this.#palette.of('veil');
    pen.fillRect(0, 0, x, heightPx);
    pen.fillRect(x + width, 0, widthPx, heightPx);
    pen.strokeStyle = this.#palette.of('accent');
    pen.lineWidth = 2;
    pen.strokeRect(Math.max(1, x), 1, Math.min(widthPx - 1, x + width) - Math.max(1, x), heightPx - 2);
  }

  #whole(scale: Scale): Scale {
    return Scale.whole(scale, this.#canvas.element.clientWidth);
  }

  #count(passing: readonly TimelineEvent[], whole: Scale): void {
    const size = Math.ceil(whole.widthPx / columnPx);
    const shiftPx = Math.abs((this.#countedBy?.xOf(whole.endMs) ?? 0) - whole.xOf(whole.endMs));
    if (this.#passingEvents === passing && this.#columns.length === size && shiftPx < 1) return;
    this.#countedBy = whole;
    this.#passingEvents = passing;
    this.#columns = Array.from({ length: size }, () => ({ count: 0, faults: 0 }));
    for (const { atMs, kind } of passing) {
      const column = this.#columns[Math.floor(whole.xOf(atMs) / columnPx)];
      if (column === undefined) continue;
      column.count += 1;
      if (kind === 'fault' || kind === 'error') column.faults += 1;
    }
  }
}

/// <reference lib="dom" />
import type { EventKind, TimelineEvent } from '../model/history.ts';
import { firstFrom } from '../model/lanes.ts';
import type { Scale } from '../model/scale.ts';
import type { Canvas } from './canvas.ts';
import type { Palette } from './palette.ts';
import { symbolOf } from './symbols.ts';

/** Side length of the box in which the outline of a symbol is defined. */
const boxUnits = 16;
/**
 * Minimum distance between two symbols of one kind, in px. Closer symbols would look like one, so the second is not
 * drawn.
 */
const apartPxMin = 2.5;

/** Draws event symbols. Each symbol is rendered once and then copied, since a lane may contain thousands. */
export class Sprites {
  readonly #canvas: Canvas;
  readonly #palette: Palette;
  readonly #stamps = new Map<string, HTMLCanvasElement>();

  constructor(canvas: Canvas, palette: Palette) {
    this.#canvas = canvas;
    this.#palette = palette;
  }

  /** Clears the rendered symbols after a change of colours. */
  forget(): void {
    this.#stamps.clear();
  }

  /** Draws the symbols of events, which must be in order of time, at one height. `sizePx` is the height of a symbol. */
  draw(events: readonly TimelineEvent[], scale: Scale, centrePx: number, sizePx: number): void {
    const first = firstFrom(events, scale.msAt(-sizePx));
    const end = firstFrom(events, scale.msAt(scale.widthPx + sizePx));
    for (const layer of [0, 1, 2]) {
      const lastPx = new Map<EventKind, number>();
      for (let i = first; i < end; i++) {
        const event = events[i] as TimelineEvent;
        if (symbolOf(event.kind).layer !== layer) continue;
        const x = scale.xOf(event.atMs);
        if (x - (lastPx.get(event.kind) ?? Number.NEGATIVE_INFINITY) < apartPxMin) continue;
        lastPx.set(event.kind, x);
        this.stamp(event.kind, x, centrePx, sizePx);
      }
    }
  }

  stamp(kind: EventKind, x: number, y: number, sizePx: number): void {
    this.#canvas.pen.drawImage(this.#stampOf(kind, sizePx), x - sizePx / 2, y - sizePx / 2, sizePx, sizePx);
  }

  #stampOf(kind: EventKind, sizePx: number): HTMLCanvasElement {
    const { density } = this.#canvas;
    const key = `${kind} ${sizePx} ${density}`;
    let stamp = this.#stamps.get(key);
    if (stamp !== undefined) return stamp;
    stamp = document.createElement('canvas');
    stamp.width = stamp.height = Math.ceil(sizePx * density);
    const pen = stamp.getContext('2d');
    const { path, colour } = symbolOf(kind);
    if (pen !== null) {
      const unit = stamp.width / boxUnits;
      pen.setTransform(unit, 0, 0, unit, stamp.width / 2, stamp.width / 2);
      const outline = new Path2D(path);
      pen.fillStyle = this.#palette.of(colour);
      pen.fill(outline);
      // an outline in the colour of the page separates symbols that are close together
      pen.strokeStyle = this.#palette.of('surface');
      pen.lineWidth = 1.2;
      pen.stroke(outline);
    }
    this.#stamps.set(key, stamp);
    return stamp;
  }
}

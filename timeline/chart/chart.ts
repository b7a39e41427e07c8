/// <reference lib="dom" />
import type { Clock } from '../model/clock.ts';
import type { TimelineEvent } from '../model/history.ts';
import { byNode, compact, type Density, type Lane, type PlacedLane, place, roomy } from '../model/lanes.ts';
import type { Scale } from '../model/scale.ts';
import type { Traffic } from '../model/traffic.ts';
import { Bars } from './bars.ts';
import { Canvas } from './canvas.ts';
import { drawLines, type Line, linesOf } from './flow-lines.ts';
import { drawMoves } from './move-arrows.ts';
import type { Palette } from './palette.ts';
import { Sprites } from './sprites.ts';
import type { Shown } from './view.ts';

/** The lanes of all nodes on one canvas. Only the visible part is drawn. */
export class Chart {
  readonly canvas: Canvas;
  readonly #palette: Palette;
  readonly #clock: Clock;
  readonly #traffic: Traffic;
  readonly #bars: Bars;
  readonly #sprites: Sprites;
  readonly #landmarkMs: number | undefined;
  #lanes: readonly Lane[] = [];
  #byNode = new Map<string | undefined, PlacedLane>();
  #density: Density = roomy;
  #roomPx = -1;
  #placedLanes: PlacedLane[] = [];
  #passingEvents: readonly TimelineEvent[] | undefined;
  #events = new Map<string | undefined, TimelineEvent[]>();
  #lines: Line[] = [];
  #offsetPx = 0;

  constructor(
    element: HTMLCanvasElement,
    parts: { palette: Palette; clock: Clock; traffic: Traffic; landmarkMs: number | undefined },
  ) {
    this.canvas = new Canvas(element);
    this.#palette = parts.palette;
    this.#clock = parts.clock;
    this.#traffic = parts.traffic;
    this.#landmarkMs = parts.landmarkMs;
    this.#bars = new Bars(this.canvas, parts.palette);
    this.#sprites = new Sprites(this.canvas, parts.palette);
  }

  get density(): Density {
    return this.#density;
  }

  get placedLanes(): readonly PlacedLane[] {
    return this.#placedLanes;
  }

  /** Lines of the messages that were drawn last. */
  get lines(): readonly Line[] {
    return this.#lines;
  }

  get offsetPx(): number {
    return this.#offsetPx;
  }

  get heightPx(): number {
    const last = this.#placedLanes.at(-1);
    return last === undefined ? 0 : last.topPx + last.heightPx;
  }

  /** The events of a lane that pass the filter. */
  eventsOf(lane: Lane): readonly TimelineEvent[] {
    return this.#events.get(lane.node) ?? [];
  }

  /** Clears cached drawings after a change of colours. */
  forget(): void {
    this.#bars.forget();
    this.#sprites.forget();
  }

  /**
   * Recalculates the positions of the lanes if they, their density or the available height changed. Returns whether
   * it did.
   */
  arrange({ lanes, compact: isCompact }: Shown): boolean {
    const density = isCompact ? compact : roomy;
    const roomPx = this.canvas.element.clientHeight;
    if (density === this.#density && roomPx === this.#roomPx && lanes === this.#lanes) return false;
    this.#lanes = lanes;
    this.#density = density;
    this.#roomPx = roomPx;
    this.#placedLanes = place(this.#lanes, density, roomPx);
    this.#byNode = new Map(this.#placedLanes.map((placed) => [placed.lane.node, placed]));
    return true;
  }

  draw(shown: Shown, offsetPx: number): void {
    this.canvas.clear();
    this.#offsetPx = offsetPx;
    if (this.#passingEvents !== shown.passing) {
      this.#passingEvents = shown.passing;
      this.#events = byNode(shown.passing);
    }
    const { heightPx } = this.canvas;
    const inSight = this.#placedLanes.filter(
      (each) => each.topPx < offsetPx + heightPx && each.topPx + each.heightPx > offsetPx,
    );
    const { scale, picked } = shown;
    for (const placed of inSight) this.#background(placed, scale);
    this.#grid(scale);
    const agent = picked?.what === 'span' ? picked.span.agent : undefined;
    for (const placed of inSight) this.#bars.draw(placed, this.#density, scale, offsetPx, agent);
    const layout = { byNode: this.#byNode, density: this.#density, offsetPx };
    drawMoves(this.canvas, this.#palette, layout, shown, agent);
    this.#lines = shown.messages ? this.#drawMessages(shown) : [];
    if (this.#landmarkMs !== undefined) this.#upright(scale.xOf(this.#landmarkMs), 'violation', 2);
    for (const placed of inSight) {
      const centrePx = this.symbolsCentrePx(placed);
      this.#sprites.draw(this.eventsOf(placed.lane), scale, centrePx, this.markPx);
    }
    this.#drawPicked(shown);
  }

  get markPx(): number {
    return this.#density === compact ? 11 : 14;
  }

  /** Vertical centre of a lane's event symbols, relative to the canvas and not to the whole chart. */
  symbolsCentrePx({ symbolsPx }: PlacedLane): number {
    return symbolsPx - this.#offsetPx + this.#density.symbolsRowPx / 2;
  }

  #background({ lane, topPx, heightPx }: PlacedLane, scale: Scale): void {
    const { pen, widthPx } = this.canvas;
    const y = topPx - this.#offsetPx;
    const fill = (colour: string, fromMs: number, toMs: number): void => {
      const x = Math.max(0, scale.xOf(fromMs));
      pen.fillStyle = this.#palette.of(colour);
      pen.fillRect(x, y, Math.min(widthPx, scale.xOf(toMs)) - x, heightPx);
    };
    pen.fillStyle = this.#palette.of(lane.node === undefined ? 'world-lane' : 'surface');
    pen.fillRect(0, y, widthPx, heightPx);
    if (lane.joinedMs > scale.fromMs) fill('absent', scale.fromMs, lane.joinedMs);
    for (const { span } of lane.states) {
      if (span.kind === 'off' && span.toMs > scale.fromMs && span.fromMs < scale.toMs) {
        fill('absent', span.fromMs, span.toMs);
      }
    }
    pen.fillStyle = this.#palette.of('line');
    pen.fillRect(0, y + heightPx - 1, widthPx, 1);
  }

  #grid(scale: Scale): void {
    const { pen, heightPx } = this.canvas;
    const bottomPx = Math.min(heightPx, this.heightPx - this.#offsetPx);
    pen.fillStyle = this.#palette.of('grid');
    for (const { atMs } of this.#clock.ticks(scale)) pen.fillRect(Math.round(scale.xOf(atMs)), 0, 1, bottomPx);
  }

  #drawMessages({ scale, messageType }: Shown): Line[] {
    const heights = new Map(this.#placedLanes.map((placed) => [placed.lane.node, this.symbolsCentrePx(placed)]));
    const flows = this.#traffic.flows(scale.fromMs, scale.toMs, scale.msPerPx, messageType);
    const lines = linesOf(flows, scale, (node) => heights.get(node), this.canvas.heightPx);
    drawLines(this.canvas.pen, lines, this.#palette, this.canvas.heightPx);
    return lines;
  }

  #upright(x: number, colour: string, widthPx: number): void {
    const { pen, heightPx } = this.canvas;
    pen.fillStyle = this.#palette.of(colour);
    pen.fillRect(x - widthPx / 2, 0, widthPx, heightPx);
  }

  #drawPicked({ scale, picked }: Shown): void {
    const { pen } = this.canvas;
    pen.strokeStyle = this.#palette.of('accent');
    pen.lineWidth = 2;
    if (picked?.what === 'event') {
      const { event } = picked;
      const x = scale.xOf(event.atMs);
      const placed = this.#byNode.get(event.node);
      if (event.kind !== 'violation') this.#upright(x, 'picked-line', 1);
      if (placed === undefined) return;
      const y = this.symbolsCentrePx(placed);
      pen.fillStyle = this.#palette.of('surface');
      pen.beginPath();
      pen.arc(x, y, this.markPx / 2 + 3, 0, 2 * Math.PI);
      pen.fill();
      pen.stroke();
      this.#sprites.stamp(event.kind, x, y, this.markPx);
    } else if (picked?.what === 'flow') {
      const { flow } = picked;
      const line = this.#lines.find(
        (each) => each.flow.from === flow.from && each.flow.to === flow.to && each.flow.atMs === flow.atMs,
      );
      if (line === undefined) return;
      pen.lineWidth = 3;
      pen.beginPath();
      pen.moveTo(line.x1, line.y1);
      pen.lineTo(line.x2, line.y2);
      pen.stroke();
    }
  }
}

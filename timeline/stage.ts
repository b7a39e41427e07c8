/// <reference lib="dom" />
import { Axis } from './chart/axis.ts';
import { Chart } from './chart/chart.ts';
import { Gestures } from './chart/gestures.ts';
import { hit } from './chart/hit.ts';
import { Overview } from './chart/overview.ts';
import { Palette } from './chart/palette.ts';
import type { Picked, Shown, View } from './chart/view.ts';
import { byId, byIdAs, element } from './element.ts';
import type { Traffic } from './model/traffic.ts';
import type { Settings } from './settings.ts';
import { showTooltip } from './tooltip.ts';

/** The canvases of a timeline with the names beside them, and what the pointer does on them. */
export class Stage {
  readonly scroller: HTMLElement;
  readonly #root: ShadowRoot;
  readonly #view: View;
  readonly #settings: Settings;
  readonly #palette: Palette;
  readonly #chart: Chart;
  readonly #axis: Axis;
  readonly #overview: Overview;
  readonly #names: { item: HTMLElement; name?: string; heightPx?: number }[] = [];
  #revealed: Picked | undefined;

  constructor(root: ShadowRoot, view: View, traffic: Traffic, settings: Settings) {
    const { clock, landmark } = settings;
    const canvas = (id: string): HTMLCanvasElement => byIdAs(id, HTMLCanvasElement, root);
    const palette = new Palette(byId('probe', root));
    this.scroller = byId('scroller', root);
    this.#root = root;
    this.#view = view;
    this.#settings = settings;
    this.#palette = palette;
    this.#chart = new Chart(canvas('lanes'), { palette, clock, traffic, landmarkMs: landmark?.atMs });
    this.#axis = new Axis(canvas('axis'), view.shown.history, palette, clock, landmark);
    this.#overview = new Overview(canvas('overview'), palette, landmark?.atMs);
    this.#overview.listen(view);
    this.scroller.addEventListener('scroll', () => view.redraw());
    this.#listenToPointer();
  }

  draw(shown: Shown): void {
    if (this.#palette.refresh()) this.#chart.forget();
    if (this.#chart.arrange(shown)) this.#showNames(shown);
    this.#revealLane(shown);
    this.#chart.draw(shown, this.scroller.scrollTop);
    this.#axis.draw(shown);
    this.#overview.draw(shown);
  }

  /** Adapts the canvases and the scale to the room that the page gives them. */
  fit(): void {
    const { heightPx, ticksPx, canvas } = this.#axis;
    const lanes = this.#chart.canvas.element;
    canvas.element.style.height = `${heightPx}px`;
    lanes.style.top = `${heightPx}px`;
    lanes.style.height = `${Math.max(0, this.scroller.clientHeight - heightPx)}px`;
    byId('cursor-time', this.#root).style.top = `${ticksPx}px`;
    this.#view.change({ scale: this.#view.shown.scale.sized(lanes.clientWidth) });
  }

  #listenToPointer(): void {
    const view = this.#view;
    const frame = byId('frame', this.#root);
    new Gestures(
      view,
      {
        canvas: this.#chart.canvas.element,
        drag: 'pan',
        scroller: this.scroller,
        clicked: (x, y) => view.change({ picked: hit(this.#chart, view.shown.scale, x, y) }),
        hovered: (x, y) => this.#hoverLanes(x, y),
      },
      frame,
    );
    new Gestures(
      view,
      {
        canvas: this.#axis.canvas.element,
        drag: 'select',
        clicked: (x, y) => {
          const event = this.#axis.phaseAt(view.shown.scale, x, y);
          if (event !== undefined) view.change({ picked: { what: 'event', event } });
        },
        hovered: (x) => this.#showCursor(x),
      },
      frame,
    );
  }

  /** Changes only the names that differ: a live cluster may have a thousand, and an event changes few. */
  #showNames({ compact }: Shown): void {
    const names = byId('names', this.#root);
    const { placedLanes } = this.#chart;
    names.classList.toggle('low', compact);
    for (const [index, { lane, heightPx }] of placedLanes.entries()) {
      const shown = (this.#names[index] ??= {
        item: names.appendChild(element('li', { class: index === 0 && 'world' })),
      });
      if (shown.name !== lane.name) {
        shown.name = shown.item.title = lane.name;
        shown.item.replaceChildren(element('span', {}, lane.name));
      }
      if (shown.heightPx !== heightPx) shown.item.style.height = `${heightPx}px`;
      shown.heightPx = heightPx;
    }
    for (const { item } of this.#names.splice(placedLanes.length)) item.remove();
  }

  /** Shows a vertical line at the mouse position, with its time. */
  #showCursor(x: number | undefined): void {
    const cursor = byId('cursor', this.#root);
    cursor.hidden = x === undefined;
    if (x === undefined) return;
    const { scale } = this.#view.shown;
    cursor.style.left = `${this.#chart.canvas.element.offsetLeft + x}px`;
    cursor.classList.toggle('flip', x > scale.widthPx - 100);
    byId('cursor-time', this.#root).textContent = this.#settings.clock.time(scale.msAt(x), Math.min(1, scale.msPerPx));
  }

  #hoverLanes(x: number | undefined, y: number): void {
    const lanes = this.#chart.canvas.element;
    const under = x === undefined ? undefined : hit(this.#chart, this.#view.shown.scale, x, y);
    this.#showCursor(x);
    lanes.classList.toggle('over', under !== undefined);
    const { left, top } = lanes.getBoundingClientRect();
    showTooltip(byId('tooltip', this.#root), under, [left + (x ?? 0), top + y], this.#settings);
  }

  /** Scrolls the lanes to the node of an event that was selected elsewhere. */
  #revealLane({ picked }: Shown): void {
    if (picked === this.#revealed) return;
    this.#revealed = picked;
    if (picked?.what !== 'event') return;
    const placed = this.#chart.placedLanes.find(({ lane }) => lane.node === picked.event.node);
    if (placed === undefined) return;
    const { scroller } = this;
    const roomPx = this.#chart.canvas.element.clientHeight;
    const { topPx, heightPx } = placed;
    if (topPx >= scroller.scrollTop && topPx + heightPx <= scroller.scrollTop + roomPx) return;
    scroller.scrollTop = topPx - (roomPx - heightPx) / 2;
  }
}

/// <reference lib="dom" />
import { View } from './chart/view.ts';
import { Controls } from './controls.ts';
import { Details } from './details.ts';
import { byId, byIdAs } from './element.ts';
import { EventList } from './event-list.ts';
import { Journey } from './journey.ts';
import { listenToKeys } from './keys.ts';
import { KindBoxes } from './kind-boxes.ts';
import { fillLegend } from './legend.ts';
import { markup } from './markup.ts';
import { Filter } from './model/filter.ts';
import type { Extent, History, Span } from './model/history.ts';
import { lanesOf } from './model/lanes.ts';
import { Scale } from './model/scale.ts';
import { Traffic } from './model/traffic.ts';
import type { Settings } from './settings.ts';
import { Stage } from './stage.ts';
import { style } from './style.ts';

/** Number of nodes above which the lanes are low at first. */
const roomyNodesMax = 10;
/** Number of message lines per pixel of width above which messages are hidden at first: they would cover the lanes. */
const linesPerPxMax = 0.4;
/** The range that a live timeline shows until the user chooses one. In a range of days, the present would stand still. */
const recentMs = 10 * 60_000;
/** A live timeline moves on by about a pixel at a time, within these intervals. */
const advanceMsMin = 50;
const advanceMsMax = 1_000;

/**
 * The chart with its controls, list of events and details, in the shadow root of an element. On wide screens it fills
 * the height of that element. It is light or dark by the `color-scheme` of the page.
 */
export class Timeline {
  readonly #settings: Settings;
  readonly #filter: Filter;
  readonly #view: View;
  readonly #closed = new AbortController();
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(host: HTMLElement, history: History, settings: Settings) {
    const root = host.shadowRoot ?? host.attachShadow({ mode: 'open' });
    // A constructed style sheet needs no exception from a content security policy, unlike a `style` element.
    const sheet = new CSSStyleSheet();
    sheet.replaceSync(style);
    root.adoptedStyleSheets = [sheet];
    root.replaceChildren(markup(settings));
    const { landmark, wording, messages = { traffic: [], trafficSliceMs: 1 } } = settings;
    const whole = Scale.whole(history, 1);
    const violation = history.events.find(({ kind }) => kind === 'violation');
    this.#settings = settings;
    this.#filter = new Filter(wording.world);
    this.#view = new View({
      history,
      lanes: lanesOf(history, wording.world),
      scale: landmark === undefined ? whole : whole.showing(landmark.fromMs, landmark.toMs),
      following: true,
      passing: history.events,
      picked: violation === undefined ? undefined : { what: 'event', event: violation },
      messages: false,
      messageType: undefined,
      compact: history.nodes.length > roomyNodesMax,
    });
    const traffic = new Traffic(messages);
    this.#assemble(root, traffic);
    const { scale } = this.#view.shown;
    const flowsAtFirst = traffic.flows(scale.fromMs, scale.toMs, scale.msPerPx, undefined).length;
    this.#view.change({ messages: !traffic.isEmpty && flowsAtFirst <= scale.widthPx * linesPerPxMax });
    if (settings.now !== undefined) this.#keepAdvancing();
  }

  /** Replaces the history by a later one. Range, filter and selection stay. */
  show(history: History): void {
    const before = this.#view.shown.history;
    // The nodes of a live cluster may become known only after the timeline has opened.
    if (before.nodes.length <= roomyNodesMax && history.nodes.length > roomyNodesMax) {
      this.#view.change({ compact: true });
    }
    this.#view.change({ history });
    this.#select();
    this.#advance();
  }

  /** Ends the timer, and all that listens outside the timeline's own elements. */
  close(): void {
    clearTimeout(this.#timer);
    this.#closed.abort();
  }

  #assemble(root: ShadowRoot, traffic: Traffic): void {
    const view = this.#view;
    const settings = this.#settings;
    const { signal } = this.#closed;
    const part = (id: string): HTMLElement => byId(id, root);
    const journey = new Journey(view, settings.now !== undefined);
    const stage = new Stage(root, view, traffic, settings);
    const controls = new Controls(root, view, journey, traffic, settings);
    const details = new Details(part('details'), view, traffic, settings);
    const listParts = { box: part('list'), rows: part('rows'), summary: part('summary'), empty: part('empty') };
    const list = new EventList(view, listParts, settings);
    const kindBoxes = new KindBoxes(part('kinds'), settings.wording, (kind, isShown) => {
      this.#filter.show(kind, isShown);
      this.#select();
    });
    const field = byIdAs('filter', HTMLInputElement, root);
    field.addEventListener('input', () => {
      this.#filter.text = field.value;
      this.#select();
    });
    fillLegend(part('legend-text'), settings);
    listenToKeys(journey, view, settings.keyScope, signal);
    view.onDraw((shown) => {
      if (signal.aborted) return;
      stage.draw(shown);
      kindBoxes.draw(shown.history.events);
      list.draw(shown);
      details.draw(shown);
      controls.draw(shown);
    });
    const sizes = new ResizeObserver(() => {
      stage.fit();
      list.resized();
    });
    sizes.observe(stage.scroller);
    sizes.observe(listParts.box);
    signal.addEventListener('abort', () => sizes.disconnect());
    document.addEventListener('pointerdown', (event) => controls.pressed(event), { signal });
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => view.redraw(), { signal });
    stage.fit();
  }

  /** Applies the filter to the events and lanes of the history. */
  #select(): void {
    const filter = this.#filter;
    const { history } = this.#view.shown;
    const passing = filter.passing(history.events);
    const isWanted = (stay: Span): boolean => filter.finds(stay);
    const lanes = filter.lanes(lanesOf(history, this.#settings.wording.world, isWanted), passing);
    this.#view.change({ passing, lanes });
  }

  #advance(): void {
    const { history, scale, following } = this.#view.shown;
    const extent: Extent = { startMs: history.startMs, endMs: Math.max(history.endMs, this.#settings.now?.() ?? 0) };
    const recent = Scale.whole(extent, scale.widthPx).showing(extent.endMs, extent.endMs + recentMs);
    if (!following) this.#view.change({ scale: scale.within(extent) });
    else this.#view.change({ scale: this.#view.isSteered ? scale.following(extent) : recent });
  }

  #keepAdvancing(): void {
    this.#advance();
    const { scale, following } = this.#view.shown;
    const delayMs = following ? Math.min(advanceMsMax, Math.max(advanceMsMin, scale.msPerPx)) : advanceMsMax;
    this.#timer = setTimeout(() => this.#keepAdvancing(), delayMs);
  }
}

/// <reference lib="dom" />
import type { History, Span, TimelineEvent } from '../model/history.ts';
import type { Lane } from '../model/lanes.ts';
import type { Scale } from '../model/scale.ts';
import type { Flow } from '../model/traffic.ts';

/** The item that the user selected. */
export type Picked =
  { what: 'event'; event: TimelineEvent } | { what: 'span'; span: Span } | { what: 'flow'; flow: Flow };

/** All state that determines what the timeline shows. */
export interface Shown {
  history: History;
  lanes: readonly Lane[];
  scale: Scale;
  /** Whether the scale moves on with the end of a history that grows. */
  following: boolean;
  /** The events that pass the filter, in order of time. */
  passing: readonly TimelineEvent[];
  picked: Picked | undefined;
  messages: boolean;
  /** The message type to show; undefined for all types. */
  messageType: string | undefined;
  /** Whether lanes are low, which shows more nodes at once but leaves no room for labels in the bars. */
  compact: boolean;
}

/** Holds the state of the timeline and lets its parts redraw, at most once per frame. */
export class View {
  #shown: Shown;
  readonly #parts: ((shown: Shown) => void)[] = [];
  #isDrawPlanned = false;
  /** Whether the user has chosen a range. */
  isSteered = false;

  constructor(shown: Shown) {
    this.#shown = shown;
  }

  get shown(): Shown {
    return this.#shown;
  }

  /** Registers a part of the timeline, which is called before the next frame after each change. */
  onDraw(draw: (shown: Shown) => void): void {
    this.#parts.push(draw);
  }

  change(part: Partial<Shown>): void {
    this.#shown = { ...this.#shown, ...part };
    this.redraw();
  }

  /** Shows the range that the user chose. The timeline follows the present if that range reaches it. */
  look(scale: Scale): void {
    this.isSteered = true;
    this.change({ scale, following: scale.showsEnd });
  }

  /** Moves the range. A move into the past ends following, also where the whole history is visible already. */
  pan(byMs: number): void {
    if (byMs === 0) return;
    const scale = this.#shown.scale.panned(byMs);
    this.isSteered = true;
    this.change({ scale, following: byMs > 0 && scale.showsEnd });
  }

  redraw(): void {
    if (this.#isDrawPlanned) return;
    this.#isDrawPlanned = true;
    requestAnimationFrame(() => {
      this.#isDrawPlanned = false;
      for (const draw of this.#parts) draw(this.#shown);
    });
  }

  /** Selects an event and scrolls to it. */
  goTo(event: TimelineEvent): void {
    const scale = this.#shown.scale.reaching(event.atMs);
    if (scale !== this.#shown.scale) this.look(scale);
    this.change({ picked: { what: 'event', event } });
  }

  /** The selected event; undefined if nothing or another kind of item is selected. */
  get pickedEvent(): TimelineEvent | undefined {
    const { picked } = this.#shown;
    return picked?.what === 'event' ? picked.event : undefined;
  }
}

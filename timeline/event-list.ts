/// <reference lib="dom" />

import { symbolOf } from './chart/symbols.ts';
import type { Shown, View } from './chart/view.ts';
import { element, icon } from './element.ts';
import type { TimelineEvent } from './model/history.ts';
import { firstFrom } from './model/lanes.ts';
import type { Settings } from './settings.ts';

const rowPx = 28;
/** Number of rows drawn above and below the visible ones, so that scrolling shows no gap. */
const rowsBeyond = 6;

const differ = (one: readonly unknown[], other: readonly unknown[]): boolean =>
  one.some((each, index) => each !== other[index]);

interface EventListParts {
  /** The scrolling element, with the role `listbox`. */
  box: HTMLElement;
  /** The element that contains the rows. Its height is that of all rows together. */
  rows: HTMLElement;
  summary: HTMLElement;
  empty: HTMLElement;
}

/** The list of events in the time range that the lanes show. Only the visible rows exist as elements. */
export class EventList {
  readonly #parts: EventListParts;
  readonly #view: View;
  readonly #settings: Settings;
  #events: readonly TimelineEvent[] = [];
  #key: readonly unknown[] = [];
  #pickedEvent: TimelineEvent | undefined;
  /** What the rows were made from. A live timeline is drawn many times between two changes of its rows. */
  #rowsKey: readonly unknown[] = [];

  constructor(view: View, parts: EventListParts, settings: Settings) {
    this.#view = view;
    this.#parts = parts;
    this.#settings = settings;
    parts.box.addEventListener('scroll', () => this.#fill());
    parts.rows.addEventListener('click', (event) => this.#clicked(event));
  }

  draw({ scale, passing, picked, history, following }: Shown): void {
    const { box } = this.#parts;
    const event = picked?.what === 'event' ? picked.event : undefined;
    const first = firstFrom(passing, scale.fromMs);
    const end = firstFrom(passing, scale.toMs);
    const key = [first, end, passing];
    if (differ(key, this.#key)) {
      const isFollowing = following && this.#settings.now !== undefined;
      const wasAtEnd = box.scrollTop + box.clientHeight >= box.scrollHeight - rowPx;
      const topEvent = this.#events[Math.floor(box.scrollTop / rowPx)];
      this.#key = key;
      this.#events = passing.slice(first, end);
      this.#summarize(passing.length, history.events.length);
      if (event !== undefined && !isFollowing) this.#reveal(event);
      else if (isFollowing && wasAtEnd && event === undefined) box.scrollTop = box.scrollHeight;
      else if (isFollowing && topEvent !== undefined) {
        // The rows that the user reads stay in place while older ones leave the range.
        box.scrollTop = Math.max(0, this.#events.indexOf(topEvent)) * rowPx + (box.scrollTop % rowPx);
      }
    }
    if (event !== this.#pickedEvent) {
      this.#pickedEvent = event;
      if (event !== undefined) this.#reveal(event);
    }
    this.#fill();
  }

  /** Keeps the selected event visible when the details beside the list change the size of the list. */
  resized(): void {
    if (this.#pickedEvent !== undefined) this.#reveal(this.#pickedEvent);
    this.#fill();
  }

  #summarize(passing: number, total: number): void {
    const { rows, summary, empty, box } = this.#parts;
    const number = (count: number): string => count.toLocaleString('en');
    const filtered = passing === total ? '' : ` · ${number(total - passing)} filtered out`;
    summary.textContent = `${number(this.#events.length)} of ${number(total)} events in view${filtered}`;
    rows.style.height = `${this.#events.length * rowPx}px`;
    empty.hidden = this.#events.length > 0;
    box.hidden = this.#events.length === 0;
  }

  #reveal(event: TimelineEvent): void {
    const { box } = this.#parts;
    const index = this.#events.indexOf(event);
    if (index === -1) return;
    const topPx = index * rowPx;
    if (topPx >= box.scrollTop && topPx + rowPx <= box.scrollTop + box.clientHeight) return;
    box.scrollTop = topPx - (box.clientHeight - rowPx) / 2;
  }

  #fill(): void {
    const { box, rows } = this.#parts;
    const first = Math.max(0, Math.floor(box.scrollTop / rowPx) - rowsBeyond);
    const end = Math.min(this.#events.length, Math.ceil((box.scrollTop + box.clientHeight) / rowPx) + rowsBeyond);
    const key = [first, end, this.#events, this.#pickedEvent];
    if (!differ(key, this.#rowsKey)) return;
    this.#rowsKey = key;
    const made: HTMLElement[] = [];
    for (let index = first; index < end; index++) {
      const event = this.#events[index];
      if (event !== undefined) made.push(this.#row(event, index));
    }
    rows.replaceChildren(...made);
    const active = this.#pickedEvent === undefined ? undefined : made.find((row) => row.ariaSelected === 'true');
    if (active === undefined) box.removeAttribute('aria-activedescendant');
    else box.setAttribute('aria-activedescendant', active.id);
  }

  #row(event: TimelineEvent, index: number): HTMLElement {
    const { path, colour, label } = symbolOf(event.kind);
    const row = element(
      'div',
      {
        class: 'row',
        role: 'option',
        id: `row-${index}`,
        'aria-selected': String(event === this.#pickedEvent),
        'aria-setsize': this.#events.length,
        'aria-posinset': index + 1,
      },
      element('span', { class: 'time' }, this.#settings.clock.time(event.atMs, 1)),
      icon(path, colour),
      element('span', { class: 'visually-hidden' }, label),
      element('span', { class: 'who' }, event.node ?? this.#settings.wording.world.toLowerCase()),
      element('span', { class: 'text' }, event.text),
    );
    row.style.top = `${index * rowPx}px`;
    return row;
  }

  /** Finds the row by position, since new events may replace its element between press and release. */
  #clicked(event: MouseEvent): void {
    const found = this.#events[Math.floor((event.clientY - this.#parts.rows.getBoundingClientRect().top) / rowPx)];
    if (found !== undefined) this.#view.goTo(found);
  }
}

/// <reference lib="dom" />
import { kinds, symbolOf } from './chart/symbols.ts';
import { element, icon } from './element.ts';
import type { EventKind, TimelineEvent } from './model/history.ts';
import type { Wording } from './settings.ts';

/** A check box for each kind of event in the history, with its symbol and the number of events. */
export class KindBoxes {
  readonly #boxes = new Map<EventKind, { label: HTMLElement; count: HTMLElement }>();
  #counted: readonly TimelineEvent[] | undefined;

  constructor(parent: HTMLElement, wording: Wording, changed: (kind: EventKind, isShown: boolean) => void) {
    for (const kind of kinds) {
      const { label: name, path, colour } = symbolOf(kind);
      const box = element('input', { type: 'checkbox', checked: true, value: kind });
      box.addEventListener('change', () => changed(kind, box.checked));
      const count = element('span', { class: 'count' });
      const title = wording.kinds[kind];
      const label = element('label', { class: 'kind', title }, box, icon(path, colour), name, ' ', count);
      this.#boxes.set(kind, { label, count });
      parent.append(label);
    }
  }

  draw(events: readonly TimelineEvent[]): void {
    if (events === this.#counted) return;
    this.#counted = events;
    const counts = new Map<EventKind, number>();
    for (const { kind } of events) counts.set(kind, (counts.get(kind) ?? 0) + 1);
    for (const [kind, { label, count }] of this.#boxes) {
      label.hidden = !counts.has(kind);
      count.textContent = (counts.get(kind) ?? 0).toLocaleString('en');
    }
  }
}

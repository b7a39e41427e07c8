/// <reference lib="dom" />
import type { Shown, View } from './chart/view.ts';
import { byId, byIdAs, element } from './element.ts';
import type { Journey } from './journey.ts';
import type { Traffic } from './model/traffic.ts';
import type { Settings } from './settings.ts';

const pageRows = 10;

/** The buttons and options of the toolbar, and the keyboard control of the event list. */
export class Controls {
  readonly #root: ShadowRoot;
  readonly #view: View;
  readonly #journey: Journey;
  readonly #settings: Settings;

  constructor(root: ShadowRoot, view: View, journey: Journey, traffic: Traffic, settings: Settings) {
    this.#root = root;
    this.#view = view;
    this.#journey = journey;
    this.#settings = settings;
    this.#buttons();
    this.#messages(traffic);
    this.#listKeys();
    const compact = byIdAs('compact', HTMLInputElement, root);
    compact.addEventListener('change', () => view.change({ compact: compact.checked }));
  }

  draw({ scale, messages, compact, passing, following }: Shown): void {
    const root = this.#root;
    const range = this.#settings.clock.range(Math.max(scale.startMs, scale.fromMs), Math.min(scale.endMs, scale.toMs));
    const output = byId('range', root);
    if (output.textContent !== range) output.textContent = range;
    byId('now', root).ariaPressed = String(following);
    byIdAs('messages', HTMLInputElement, root).checked = messages;
    byIdAs('compact', HTMLInputElement, root).checked = compact;
    for (const id of ['previous', 'next']) byIdAs(id, HTMLButtonElement, root).disabled = passing.length === 0;
  }

  /** Closes the legend after a press anywhere else on the page. */
  pressed(event: PointerEvent): void {
    const legend = byIdAs('legend', HTMLDetailsElement, this.#root);
    if (legend.open && !event.composedPath().includes(legend)) legend.open = false;
  }

  #buttons(): void {
    const journey = this.#journey;
    const { landmark } = this.#settings;
    const actions: Record<string, () => void> = {
      now: () => (this.#view.shown.following ? this.#view.change({ following: false }) : journey.toEnd()),
      whole: () => journey.whole(),
      before: () => landmark !== undefined && journey.show(landmark),
      'zoom-in': () => journey.zoomIn(),
      'zoom-out': () => journey.zoomOut(),
      previous: () => journey.step(-1),
      next: () => journey.step(1),
    };
    for (const [id, action] of Object.entries(actions)) byId(id, this.#root).addEventListener('click', action);
  }

  #messages(traffic: Traffic): void {
    const box = byIdAs('messages', HTMLInputElement, this.#root);
    const select = byIdAs('message-type', HTMLSelectElement, this.#root);
    box.disabled = select.disabled = traffic.isEmpty;
    for (const { type, sent } of traffic.types) {
      select.append(element('option', { value: type }, `${type} (${sent.toLocaleString('en')})`));
    }
    box.addEventListener('change', () => this.#view.change({ messages: box.checked }));
    // Choosing a message type also turns the display of messages on.
    select.addEventListener('change', () =>
      this.#view.change({ messages: true, messageType: select.value === '' ? undefined : select.value }),
    );
  }

  #listKeys(): void {
    const steps: Record<string, number> = { ArrowDown: 1, ArrowUp: -1, PageDown: pageRows, PageUp: -pageRows };
    byId('list', this.#root).addEventListener('keydown', (event) => {
      const by = steps[event.key];
      if (by === undefined) return;
      event.preventDefault();
      this.#journey.step(by);
    });
  }
}

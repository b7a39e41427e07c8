import type { View } from './chart/view.ts';
import type { TimelineEvent } from './model/history.ts';
import { firstFrom } from './model/lanes.ts';

/** Share of the visible range by which a key or a button pans. */
const stepShare = 0.2;
const zoomFactor = 1.6;

/** Navigation commands that buttons and keys share. */
export class Journey {
  readonly #view: View;
  readonly #isLive: boolean;

  constructor(view: View, isLive: boolean) {
    this.#view = view;
    this.#isLive = isLive;
  }

  zoomIn(): void {
    this.#zoom(zoomFactor);
  }

  zoomOut(): void {
    this.#zoom(1 / zoomFactor);
  }

  whole(): void {
    this.#view.look(this.#view.shown.scale.whole());
  }

  show({ fromMs, toMs }: { fromMs: number; toMs: number }): void {
    this.#view.look(this.#view.shown.scale.showing(fromMs, toMs));
  }

  /** Pans by a number of steps; −1 is one step to the left. */
  pan(steps: number): void {
    this.#view.pan(steps * stepShare * this.#view.shown.scale.stretchMs);
  }

  toBegin(): void {
    this.#view.pan(-this.#view.shown.scale.durationMs);
  }

  toEnd(): void {
    this.#view.pan(this.#view.shown.scale.durationMs);
  }

  /**
   * Selects the event `by` positions after the selected one, or the first or last visible event if none is selected.
   */
  step(by: number): void {
    const { passing, scale } = this.#view.shown;
    const picked = this.#view.pickedEvent;
    const at = picked === undefined ? -1 : passing.indexOf(picked);
    const last = passing.length - 1;
    const { fromMs, toMs } = scale.inner;
    const fresh = by > 0 ? firstFrom(passing, picked?.atMs ?? fromMs) : firstFrom(passing, picked?.atMs ?? toMs) - 1;
    const event = passing[Math.max(0, Math.min(last, at === -1 ? fresh : at + by))];
    if (event !== undefined) this.#view.goTo(event);
  }

  /** Centres the selected event and zooms in; selects the first visible event if none is selected. */
  focus(): void {
    const event: TimelineEvent | undefined = this.#view.pickedEvent;
    if (event === undefined) {
      this.step(1);
      return;
    }
    const { scale } = this.#view.shown;
    const halfMs = scale.stretchMs / zoomFactor / 2;
    this.show({ fromMs: event.atMs - halfMs, toMs: event.atMs + halfMs });
  }

  /** Zooms around the selected event if it is visible, else around the present while that is followed, or the centre. */
  #zoom(factor: number): void {
    const { scale, following } = this.#view.shown;
    const presentMs = this.#isLive && following ? scale.endMs : undefined;
    const atMs = this.#view.pickedEvent?.atMs;
    const aroundMs = atMs !== undefined && scale.contains(atMs) ? atMs : presentMs;
    this.#view.look(scale.zoomed(factor, aroundMs));
  }
}

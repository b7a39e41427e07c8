/// <reference lib="dom" />

import type { View } from './chart/view.ts';
import type { Journey } from './journey.ts';

/** Elements in which keys have another function already, so that shortcuts do not apply there. */
const otherUse = 'input, select, textarea, [contenteditable]';
const pressable = 'button, summary, a[href]';

/** Handles the keys that are pressed within `scope`, until `signal` ends it. */
export function listenToKeys(journey: Journey, view: View, scope: HTMLElement, signal: AbortSignal): void {
  const actions: Record<string, () => void> = {
    ArrowLeft: () => journey.pan(-1),
    ArrowRight: () => journey.pan(1),
    '+': () => journey.zoomIn(),
    '=': () => journey.zoomIn(),
    '-': () => journey.zoomOut(),
    '0': () => journey.whole(),
    Home: () => journey.toBegin(),
    End: () => journey.toEnd(),
    n: () => journey.step(1),
    p: () => journey.step(-1),
    Enter: () => journey.focus(),
    Escape: () => view.change({ picked: undefined }),
  };
  const pressed = (event: KeyboardEvent): void => {
    if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.altKey) return;
    const [target] = event.composedPath();
    const isWithin = (selector: string): boolean => target instanceof Element && target.closest(selector) !== null;
    if (isWithin(otherUse)) {
      // Outside the shadow root the field is not visible as the target, so the page would take the key for a shortcut.
      event.stopPropagation();
      return;
    }
    const action = event.key === 'Enter' && isWithin(pressable) ? undefined : actions[event.key];
    if (action === undefined) return;
    event.preventDefault();
    event.stopPropagation();
    action();
  };
  scope.addEventListener('keydown', pressed, { signal });
}

/// <reference lib="dom" />

import { kinds, symbolOf } from './chart/symbols.ts';
import { element, icon } from './element.ts';
import type { Settings } from './settings.ts';

const intro =
  'Time runs from left to right. Each lane is a node: above, the state that it is in; in the middle, what happened; ' +
  'below, its agents.';

const controls: readonly (readonly [keys: string, meaning: string])[] = [
  ['wheel, pinch, + −', 'zoom'],
  ['drag, Shift + wheel, ← →', 'move in time'],
  ['drag the time axis', 'zoom to a stretch; so does Shift + drag'],
  ['double click, 0', 'show everything'],
  ['Home  End', 'go to the beginning and to the end'],
  ['N  P', 'next and previous event'],
  ['Enter', 'closer to the event; Esc lets it go'],
];

export function fillLegend(box: HTMLElement, { wording }: Settings): void {
  const marked = kinds.flatMap((kind) => {
    const { label, path, colour } = symbolOf(kind);
    const meaning = wording.kinds[kind];
    return meaning === undefined ? [] : [entry(icon(path, colour), label, meaning)];
  });
  const drawn = wording.samples.map(([sample, name, meaning]) =>
    entry(element('span', { class: `sample ${sample}`, 'aria-hidden': 'true' }), name, meaning),
  );
  const keys = controls.map(([name, meaning]) =>
    element('div', {}, element('dt', {}, name), element('dd', {}, meaning)),
  );
  const part = (title: string, list: HTMLElement): HTMLElement =>
    element('section', {}, element('h2', {}, title), list);
  box.replaceChildren(
    element('p', {}, intro),
    part('Events', element('ul', {}, ...marked)),
    part('Bars and lines', element('ul', {}, ...drawn)),
    part('Mouse, fingers and keys', element('dl', { class: 'keys' }, ...keys)),
  );
}

function entry(sign: Element, name: string, meaning: string): HTMLElement {
  return element('li', {}, sign, element('span', {}, element('b', {}, name), `: ${meaning}`));
}

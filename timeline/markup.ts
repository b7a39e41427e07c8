/// <reference lib="dom" />
import { type Attributes, element } from './element.ts';
import type { Settings } from './settings.ts';

const button = (id: string, label: string, more: Attributes = {}): HTMLElement =>
  element('button', { type: 'button', id, ...more }, label);
const group = (...children: HTMLElement[]): HTMLElement => element('div', { class: 'group' }, ...children);
const option = (id: string, label: string, more: Attributes = {}): HTMLElement =>
  element('label', { class: 'option', ...more }, element('input', { type: 'checkbox', id }), ` ${label}`);
/** An element that the style sheet and the code know by the same name. */
const part = (tag: keyof HTMLElementTagNameMap, id: string, more: Attributes = {}, ...children: (Node | string)[]) =>
  element(tag, { id, class: id, ...more }, ...children);

function toolbar({ wording, landmark, messages, now }: Settings): HTMLElement {
  const hidden = messages === undefined;
  const allTypes = element('option', { value: '' }, 'all types');
  return part(
    'div',
    'toolbar',
    {},
    group(
      button('now', 'Now', { title: 'Follow the present (End)', hidden: now === undefined }),
      button('whole', wording.whole, { title: `${wording.whole} (0)` }),
      button('before', landmark?.button ?? '', { hidden: landmark === undefined }),
    ),
    group(
      button('zoom-out', '−', { class: 'sign', 'aria-label': 'Zoom out', title: 'Zoom out (−)' }),
      button('zoom-in', '+', { class: 'sign', 'aria-label': 'Zoom in', title: 'Zoom in (+)' }),
    ),
    group(
      button('previous', '‹ Event', { 'aria-label': 'Previous event', title: 'Previous event (P)' }),
      button('next', 'Event ›', { 'aria-label': 'Next event', title: 'Next event (N)' }),
    ),
    element(
      'div',
      { class: 'group options' },
      option('messages', 'Messages', { hidden }),
      element('select', { id: 'message-type', 'aria-label': 'Type of message', hidden }, allTypes),
      option('compact', 'Low lanes'),
      part('details', 'legend', {}, element('summary', {}, 'Legend'), part('div', 'legend-text', { tabindex: 0 })),
    ),
  );
}

function chart(): HTMLElement {
  const description = 'What happened on each node over time. The list of events says the same in words.';
  return element(
    'div',
    { class: 'chart' },
    part(
      'div',
      'scroller',
      { tabindex: 0, role: 'region', 'aria-label': 'Lanes, one for each node' },
      part('div', 'corner', {}, element('output', { id: 'range', 'aria-live': 'off' })),
      part('canvas', 'axis', { 'aria-hidden': 'true' }),
      part('ol', 'names'),
      part('canvas', 'lanes', { role: 'img', 'aria-label': description }),
    ),
    part('div', 'frame', { hidden: true }),
    part('div', 'cursor', { hidden: true }, element('span', { id: 'cursor-time' })),
  );
}

function side(): HTMLElement {
  const filter = element('input', {
    type: 'search',
    id: 'filter',
    placeholder: 'Filter: words, node, agent',
    'aria-label': 'Filter events by words',
    autocomplete: 'off',
    spellcheck: 'false',
  });
  const rows = part('div', 'rows', { role: 'presentation' });
  return element(
    'div',
    { class: 'side' },
    element(
      'section',
      { class: 'details-panel', 'aria-labelledby': 'details-title' },
      element('h2', { id: 'details-title' }, 'Details'),
      part('div', 'details', { 'aria-live': 'polite', tabindex: 0 }),
    ),
    element(
      'section',
      { class: 'events', 'aria-labelledby': 'events-title' },
      element('h2', { id: 'events-title' }, 'Events'),
      filter,
      part('fieldset', 'kinds', {}, element('legend', { class: 'visually-hidden' }, 'Kinds of events that are shown')),
      part('p', 'summary'),
      part('div', 'list', { role: 'listbox', tabindex: 0, 'aria-label': 'Events in view' }, rows),
      element('p', { class: 'hint', id: 'empty', hidden: true }, 'No event of this stretch passes the filter.'),
    ),
  );
}

/** The fixed elements of a timeline. They are not parsed from text, which a content security policy may forbid. */
export function markup(settings: Settings): HTMLElement {
  const overview = part('canvas', 'overview', { 'aria-hidden': 'true' });
  return element(
    'div',
    { class: settings.now === undefined ? 'layout' : 'layout live' },
    element('section', { class: 'timeline', 'aria-label': 'Timeline' }, toolbar(settings), overview, chart()),
    side(),
    part('div', 'tooltip', { hidden: true }, element('b'), element('span')),
    element('span', { id: 'probe', hidden: true }),
  );
}

/// <reference lib="dom" />

import { barLabel } from './chart/bars.ts';
import { symbolOf } from './chart/symbols.ts';
import type { Picked, Shown, View } from './chart/view.ts';
import { element, icon } from './element.ts';
import type { Clock } from './model/clock.ts';
import type { Span, TimelineEvent } from './model/history.ts';
import type { Flow, Traffic } from './model/traffic.ts';
import type { Fact, Settings } from './settings.ts';

/** Maximum number of events of a story that are listed. The loss of a node may move a thousand agents. */
const storyLengthMax = 40;

const count = (number: number): string => number.toLocaleString('en');

/** Shows all details of the selected item. */
export class Details {
  readonly #box: HTMLElement;
  readonly #view: View;
  readonly #traffic: Traffic;
  readonly #settings: Settings;
  #lastPicked: Picked | undefined | null = null;
  #lastProgress = 0;

  constructor(box: HTMLElement, view: View, traffic: Traffic, settings: Settings) {
    this.#box = box;
    this.#view = view;
    this.#traffic = traffic;
    this.#settings = settings;
  }

  draw({ picked, messageType }: Shown): void {
    const progress = this.#progressOf(picked);
    if (picked === this.#lastPicked && progress === this.#lastProgress) return;
    const hadFocus = this.#box.matches(':focus-within');
    if (picked !== this.#lastPicked) this.#box.scrollTop = 0;
    this.#lastPicked = picked;
    this.#lastProgress = progress;
    this.#box.replaceChildren(...this.#content(picked, messageType));
    if (hadFocus) (this.#box.querySelector<HTMLElement>('[aria-current]') ?? this.#box).focus();
  }

  /** A number that changes when more is known of the item: a story goes on, or a span ends. */
  #progressOf(picked: Picked | undefined): number {
    if (picked?.what === 'event') return this.#settings.storyOf?.(picked.event).length ?? 0;
    return picked?.what === 'span' ? picked.span.toMs : 0;
  }

  #content(picked: Picked | undefined, messageType: string | undefined): Node[] {
    const { clock } = this.#settings;
    if (picked === undefined) {
      const items = this.#traffic.isEmpty ? 'an event or a bar' : 'an event, a bar or a message';
      return [element('p', { class: 'hint' }, `Click ${items} to see all that is known of it.`)];
    }
    if (picked.what === 'event') return this.#eventContent(picked.event);
    if (picked.what === 'span') return [...spanContent(picked.span, clock), ...this.#agentButton(picked.span.agent)];
    return flowContent(picked.flow, this.#traffic.typesOf(picked.flow, messageType), clock);
  }

  #eventContent(event: TimelineEvent): Node[] {
    const { clock, wording, describe } = this.#settings;
    const { path, colour, label } = symbolOf(event.kind);
    const { facts, data = {} } = describe(event);
    const json = JSON.stringify(data, undefined, 2);
    return [
      element('h3', {}, icon(path, colour), element('span', {}, event.text)),
      ...this.#agentButton(event.agent),
      ...this.#story(event),
      factList([
        ['time', clock.exact(event.atMs)],
        ['node', event.node ?? `the whole ${wording.world.toLowerCase()}`],
        ...(event.agent === undefined ? [] : [['agent', event.agent] as const]),
        ['kind', label],
        ...facts,
      ]),
      ...(json === '{}'
        ? []
        : [element('h4', {}, 'Data'), element('pre', { tabindex: 0, 'aria-label': 'Data as JSON' }, json)]),
    ];
  }

  #story(event: TimelineEvent): Node[] {
    const story = this.#settings.storyOf?.(event) ?? [];
    if (story.length < 2) return [];
    // The first event is the cause of all others, so it is always listed.
    const from = Math.max(1, Math.min(story.indexOf(event) - storyLengthMax / 2, story.length - storyLengthMax + 1));
    const listed = [...story.slice(0, 1), ...story.slice(from, from + storyLengthMax - 1)];
    const items = listed.map((each) => {
      const { path, colour } = symbolOf(each.kind);
      const button = element(
        'button',
        { type: 'button', 'aria-current': each === event && 'true' },
        element('span', { class: 'time' }, this.#settings.clock.time(each.atMs, 1)),
        icon(path, colour),
        element('span', {}, each.text),
      );
      button.addEventListener('click', () => this.#view.goTo(each));
      return element('li', {}, button);
    });
    const part = listed.length < story.length ? `${listed.length} of ` : '';
    const lastedMs = Math.max(0, (story.at(-1)?.atMs ?? 0) - (story[0]?.atMs ?? 0));
    const title = `The story: ${part}${count(story.length)} events in ${this.#settings.clock.duration(lastedMs)}`;
    return [element('h4', {}, title), element('ol', { class: 'story' }, ...items)];
  }

  #agentButton(agent: string | undefined): Node[] {
    const { onAgent } = this.#settings;
    if (agent === undefined || onAgent === undefined) return [];
    const button = element('button', { type: 'button', class: 'open-agent' }, `Open ${agent}`);
    button.addEventListener('click', () => onAgent(agent));
    return [button];
  }
}

function factList(facts: readonly Fact[]): HTMLElement {
  const pairs = facts.flatMap(([name, value]) => [element('dt', {}, name), element('dd', {}, value)]);
  return element('dl', { class: 'facts' }, ...pairs);
}

function spanContent(span: Span, clock: Clock): Node[] {
  const isOver = Number.isFinite(span.toMs);
  const isExact = span.beganEarlier !== true;
  const content = [
    element('h3', {}, `${span.node}: ${barLabel(span)}`),
    factList([
      ['from', `${isExact ? '' : 'before '}${clock.exact(span.fromMs)}`],
      ['until', isOver ? clock.exact(span.toMs) : 'now'],
      ...(isOver && isExact ? [['lasted', clock.duration(span.toMs - span.fromMs)] as const] : []),
      ['node', span.node],
      ...(span.agent === undefined ? [] : [['agent', span.agent] as const]),
    ]),
  ];
  const hint = element('p', { class: 'hint' }, 'An agent gets a row of its own when the filter has its name.');
  return span.kind === 'crowd' ? [...content, hint] : content;
}

function flowContent(flow: Flow, types: readonly { type: string; sent: number; lost: number }[], clock: Clock): Node[] {
  const rows = types.map(({ type, sent, lost }) =>
    element(
      'tr',
      {},
      element('th', { scope: 'row' }, type),
      element('td', {}, count(sent)),
      element('td', {}, count(lost)),
    ),
  );
  const head = ['type', 'sent', 'lost'].map((name) => element('th', { scope: 'col' }, name));
  return [
    element('h3', {}, `Messages from ${flow.from} to ${flow.to}`),
    factList([
      ['from', clock.exact(flow.atMs)],
      ['until', clock.exact(flow.atMs + flow.binMs)],
      ['sent', count(flow.sent)],
      ['lost', count(flow.lost)],
    ]),
    element('table', {}, element('thead', {}, element('tr', {}, ...head)), element('tbody', {}, ...rows)),
  ];
}

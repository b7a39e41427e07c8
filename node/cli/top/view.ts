import type { Key } from 'node:readline';
import { printable } from '../output/terminal-text.ts';
import { type PaneName, paneNames, panes, titlesOf } from './panes.ts';
import type { RunsView } from './runs-view.ts';

const filterLengthMax = 200;

export interface PaneView {
  /** Title of the column that sorts the rows. */
  sort: string;
  isReversed: boolean;
  /** Number of rows above the first one that is shown. */
  offset: number;
}

/** What the user chose to see. */
export interface View {
  focus: PaneName;
  panes: Record<PaneName, PaneView>;
  /** Words that every row must have. */
  filter: string;
  mode: 'browse' | 'filter' | 'help';
  /** Set while the screen of runs takes the place of the panes. */
  runs?: RunsView | undefined;
}

/** The number of rows that a pane has and that it shows. */
export interface Extent {
  rows: number;
  shown: number;
}

/** Returns the first view. `sort` applies to each pane that has such a column, and the first of them gets the focus. */
export function firstView({ sort = '', filter = '', reverse = false, runs = false }): View {
  const sorted = paneNames.filter((pane) => titlesOf(pane).includes(sort));
  const viewOf = (pane: PaneName): PaneView => ({
    sort: sorted.includes(pane) ? sort : panes[pane].sort,
    isReversed: reverse && (sort === '' || sorted.includes(pane)),
    offset: 0,
  });
  const views = { nodes: viewOf('nodes'), agents: viewOf('agents'), events: viewOf('events') };
  return { focus: sorted[0] ?? 'nodes', panes: views, filter, mode: 'browse', runs: runs ? {} : undefined };
}

/** Whether the view needs more than the first agents: to look through them, to search them or to sort them. */
export const needsAllAgents = ({ focus, filter, panes: { agents } }: View): boolean =>
  focus === 'agents' || filter !== '' || agents.sort !== panes.agents.sort || agents.isReversed;

const turned = <T>(all: readonly T[], from: T, step: number): T =>
  all[(all.indexOf(from) + step + all.length) % all.length] ?? from;

function withFilter(view: View, filter: string, mode: View['mode']): View {
  const atTop = Object.fromEntries(paneNames.map((pane) => [pane, { ...view.panes[pane], offset: 0 }]));
  return { ...view, filter, mode, panes: atTop as View['panes'] };
}

function afterFilterKey(view: View, { name, ctrl, meta, sequence = '' }: Key): View {
  if (name === 'return' || name === 'enter') return { ...view, mode: 'browse' };
  if (name === 'escape') return withFilter(view, '', 'browse');
  if (ctrl && name === 'u') return withFilter(view, '', 'filter');
  if (name === 'backspace') return withFilter(view, [...view.filter].slice(0, -1).join(''), 'filter');
  const isText = !ctrl && !meta && printable(sequence) === sequence && view.filter.length < filterLengthMax;
  return isText ? withFilter(view, view.filter + sequence, 'filter') : view;
}

/** Applies a key. `extent` is that of the pane with the focus. */
export function afterKey(view: View, key: Key, { rows, shown }: Extent): View | 'quit' {
  if (view.mode === 'filter') return afterFilterKey(view, key);
  if (key.sequence === 'q') return 'quit';
  if (view.mode === 'help') return { ...view, mode: 'browse' };
  const { focus } = view;
  const pane = view.panes[focus];
  const changed = (change: Partial<PaneView>): View => ({
    ...view,
    panes: { ...view.panes, [focus]: { ...pane, offset: 0, ...change } },
  });
  const offsetMax = Math.max(0, rows - shown);
  const scrolled = (by: number): View =>
    changed({ offset: Math.max(0, Math.min(offsetMax, Math.min(pane.offset, offsetMax) + by)) });
  const sorted = (step: number): View => changed({ sort: turned(titlesOf(focus), pane.sort, step), isReversed: false });
  const actions: [keys: string[], action: () => View][] = [
    [['f'], () => ({ ...view, runs: view.runs ? undefined : {} })],
    [['tab'], () => ({ ...view, runs: undefined, focus: turned(paneNames, focus, key.shift ? -1 : 1) })],
    [['n'], () => ({ ...view, runs: undefined, focus: 'nodes' })],
    [['a'], () => ({ ...view, runs: undefined, focus: 'agents' })],
    [['e'], () => ({ ...view, runs: undefined, focus: 'events' })],
    [['s', 'right'], () => sorted(key.shift ? -1 : 1)],
    [['left'], () => sorted(-1)],
    [['r'], () => changed({ isReversed: !pane.isReversed })],
    [['up', 'k'], () => scrolled(-1)],
    [['down', 'j'], () => scrolled(1)],
    [['pageup'], () => scrolled(-shown)],
    [['pagedown', 'space'], () => scrolled(shown)],
    [['home'], () => scrolled(-rows)],
    [['end'], () => scrolled(rows)],
    [['/'], () => ({ ...view, mode: 'filter' })],
    [['escape'], () => withFilter(view, '', 'browse')],
    [['?', 'h'], () => ({ ...view, mode: 'help' })],
  ];
  const [, action] = actions.find(([keys]) => keys.includes(key.name ?? key.sequence ?? '')) ?? [];
  return action === undefined || key.ctrl ? view : action();
}

import { colors } from '../output/output.ts';
import { clipped, columnsOf } from '../output/terminal-text.ts';
import { clockText, durationText, type Pane, type PaneName, paneNames, panes, rateText } from './panes.ts';
import { flowListLines, runsFooter, runsLines } from './runs-frame.ts';
import { agentTotal, isUp, type RunsSnapshot, runsListedMax, type Snapshot } from './snapshot.ts';
import { selected, tableLines } from './table.ts';
import type { Extent, View } from './view.ts';

/** Formats counts by state, such as `4 active, 1 inactive`. */
function countsText(counts: Record<string, number>): string {
  const present = Object.entries(counts).filter(([, count]) => count > 0);
  const inOrder = present.sort(([a], [b]) => (a < b ? -1 : 1));
  return inOrder.map(([state, count]) => `${count} ${state}`).join(', ') || 'none';
}

function headline({ at_ms: atMs, source, problem, leader }: Snapshot, width: number): string {
  const time = `${clockText(atMs)} UTC`;
  if (problem !== null) return colors.red(clipped(`Not updated since ${time}, still trying: ${problem}`, width));
  if (leader === null) return colors.red(clipped(`${time}  No leader: ${source.name} hears no majority`, width));
  const term = leader.term === null ? '' : ` in term ${leader.term}`;
  return clipped(`${time}  ${leader.name} leads${term}  (asking ${source.name})`, width);
}

function trafficText({ traffic, nodes }: Snapshot): string {
  if (traffic === null) return 'not measured';
  const { answered_per_s: answered, failed_per_s: failed, p50_ms: median, p99_ms: tail } = traffic;
  const latency = median === null || tail === null ? '' : `  p50 ${durationText(median)}  p99 ${durationText(tail)}`;
  const up = nodes.filter(isUp).length;
  const part = traffic.nodes < up ? `  (at ${traffic.nodes} of ${up} nodes)` : '';
  return `${rateText(answered)}/s ok, ${rateText(failed)}/s failed${latency}${part}`;
}

function runsText({ runs, approvals, more_approvals: more, silent_agents: silent }: RunsSnapshot): string {
  const unfinished = runs.filter(({ ended_at: ended }) => ended === null).length;
  const count = `${unfinished}${unfinished >= runsListedMax ? '+' : ''} unfinished`;
  const missing = silent.length === 0 ? '' : `; no answer from ${silent.join(', ')}`;
  return `Runs (f):  ${count}, ${approvals.length}${more ? '+' : ''} waiting for a person${missing}`;
}

/** Formats the lines above the panes. */
export function summaryLines(snapshot: Snapshot, width: number): string[] {
  const { nodes, agent_counts: agents, tasks, traffic, flows } = snapshot;
  if (snapshot.problem !== null)
    return [headline(snapshot, width), colors.yellow(clipped('Nodes, agents and tasks: unknown', width))];
  const states: Record<string, number> = {};
  for (const { status } of nodes) states[status] = (states[status] ?? 0) + 1;
  const age = snapshot.leader === null ? ' (as last decided)' : '';
  const isWell = (states['active'] ?? 0) === nodes.length && (agents['active'] ?? 0) === agentTotal(snapshot);
  const line = (text: string, isFine: boolean): string => (isFine ? String : colors.yellow)(clipped(text, width));
  return [
    headline(snapshot, width),
    line(`Nodes: ${countsText(states)}   Agents: ${countsText(agents)}${age}`, isWell),
    line(`Tasks in:  ${trafficText(snapshot)}`, !traffic?.failed_per_s),
    line(`Tasks run: ${rateText(tasks.run_per_s)}/s, ${tasks.waiting} waiting`, true),
    ...(flows ? [line(runsText(flows), flows.approvals.length + flows.silent_agents.length === 0)] : []),
  ];
}

export interface Size {
  columns: number;
  rows: number;
}

/** Lines of a pane beside its rows: its heading and the titles of its columns. */
const paneHeadLines = 2;
/** Number of events in the plain report. */
const reportEventsMax = 20;

const keysText = 'tab pane  s sort  r reverse  / filter  ↑↓ scroll  ? help  q quit';

export const helpText = `Keys
  tab, n, a, e     go to the next pane, or to nodes, agents, events
  s, ←, →, r       sort by another column; reverse the order
  /, esc           show only rows with all of these words; show all again
  ↑, ↓, page up, page down, home, end   scroll
  f                show the runs of flows, with the steps of the chosen one
  y, x             there: approve or reject; enter confirms
  q, ctrl-c        quit

Figures
  in/s, p50, p99   tasks that clients sent to a node, and the time until their
                   answers, over the last 5 s; from the node's metrics
  run/s, wait      tasks that a node's agents run, also messages and timers,
                   and tasks that wait; from the node's last load report
  cpu, mem, lag    share of one core, resident memory, delay of the event loop
  holders, state   replicas of an agent's state, up and wanted; its size`;

/** The rows of a snapshot that pass the filter, in the order of the view. */
export function rowsOf(snapshot: Snapshot, { panes: views, filter }: View): Pick<Snapshot, PaneName> {
  return {
    nodes: selected(panes.nodes, snapshot.nodes, views.nodes, filter),
    agents: selected(panes.agents, snapshot.agents, views.agents, filter),
    // Of events with the same time, the one that came last is the newest.
    events: selected(panes.events, snapshot.events.toReversed(), views.events, filter),
  };
}

type Rows = ReturnType<typeof rowsOf>;

function headingOf(name: PaneName, snapshot: Snapshot, view: View, range: { from: number; to: number; of: number }) {
  const { from, to, of } = range;
  const part = to - from < of ? `${from + 1}-${to} of ${of}` : String(of);
  const matching = view.filter.trim() === '' ? '' : ` with "${view.filter}"`;
  const isCut = name === 'agents' && !snapshot.agents_complete;
  const cut = isCut ? ` (the first ${snapshot.agents.length} of ${agentTotal(snapshot)} by name were read)` : '';
  return `${name.toUpperCase()} ${part}${matching}${cut}`;
}

const tableOf = (name: PaneName, rows: readonly unknown[], view: View, width: number): string[] =>
  tableLines(panes[name] as Pane<unknown>, rows, view.panes[name], width);

/** Shares the lines among the panes. The one with the focus gets three for each one of the others, while it has rows. */
function rowsShown(rows: Rows, focus: PaneName, lines: number): Map<PaneName, number> {
  const names = lines >= paneNames.length * (paneHeadLines + 1) ? paneNames : [focus];
  const shown = new Map(names.map((name) => [name, 0]));
  const turns = [focus, ...names.filter((name) => name !== focus), focus, focus];
  for (let left = lines - names.length * paneHeadLines, before = 0; left > 0 && left !== before;) {
    before = left;
    for (const name of turns) {
      const count = shown.get(name) ?? 0;
      if (left === 0 || count >= rows[name].length) continue;
      shown.set(name, count + 1);
      left -= 1;
    }
  }
  return shown;
}

function footerOf({ mode, filter, runs }: View): string {
  if (mode === 'help') return 'any key goes back  q quit';
  if (mode === 'filter') return `filter: ${filter}█  enter keeps it  esc clears it`;
  if (runs !== undefined) return runsFooter(runs);
  return filter === '' ? keysText : keysText.replace('/ filter', '/ filter  esc all');
}

/** Draws one screen: exactly `size.rows` lines, none wider than `size.columns`. */
export function frameOf(snapshot: Snapshot, view: View, size: Size): { lines: string[]; extent: Extent } {
  const width = size.columns;
  const bar = (text: string): string => {
    const cut = clipped(text, width);
    return colors.inverse(cut + ' '.repeat(width - columnsOf(cut)));
  };
  const lines = summaryLines(snapshot, width);
  const rows = rowsOf(snapshot, view);
  const shown = rowsShown(rows, view.focus, size.rows - lines.length - 1);
  if (view.mode === 'help') lines.push('', ...helpText.split('\n').map((line) => clipped(line, width)));
  else if (view.runs) lines.push(...runsLines(snapshot, view.runs, view.filter, width, size.rows - lines.length - 1));
  for (const [name, count] of view.mode === 'help' || view.runs ? [] : shown) {
    const all = rows[name];
    const from = Math.min(view.panes[name].offset, all.length - count);
    const heading = headingOf(name, snapshot, view, { from, to: from + count, of: all.length });
    // The mark shows the focus where there are no colours.
    lines.push(name === view.focus ? bar(`> ${heading}`) : colors.cyan(clipped(`  ${heading}`, width)));
    lines.push(...tableOf(name, all.slice(from, from + count), view, width));
  }
  const above = Array.from({ length: size.rows - 1 }, (_, at) => lines[at] ?? '');
  const extent = { rows: rows[view.focus].length, shown: shown.get(view.focus) ?? 0 };
  return { lines: [...above, bar(footerOf(view))], extent };
}

/** Formats a snapshot as plain text, with all nodes and agents and the first events. */
export function reportOf(snapshot: Snapshot, view: View, width: number): string {
  const rows = rowsOf(snapshot, view);
  const tables = paneNames.flatMap((name) => {
    const shown = name === 'events' ? rows.events.slice(0, reportEventsMax) : rows[name];
    const heading = headingOf(name, snapshot, view, { from: 0, to: shown.length, of: rows[name].length });
    return ['', clipped(heading, width), ...tableOf(name, shown, view, width)];
  });
  const room = { width, rowsMax: Number.POSITIVE_INFINITY, cursor: -1 };
  const runs = snapshot.flows ? ['', ...flowListLines(snapshot, view.filter, room)] : [];
  return [...summaryLines(snapshot, width), ...(view.runs ? [] : tables), ...runs].join('\n');
}

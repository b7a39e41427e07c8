import {
  chartLines,
  runHeadline,
  runNote,
  runSpanMs,
  spanText,
  spentText,
  statusTones,
  valueText,
} from '../../features/flows/cli/run-text.ts';
import type { ApprovalAnswer, RunAnswer } from '../../features/flows/http/run-json.ts';
import { colors } from '../output/output.ts';
import { clipped, wrapped } from '../output/terminal-text.ts';
import type { Pane } from './panes.ts';
import type { Picked } from './runs-reader.ts';
import { cursorIn, type RunsView } from './runs-view.ts';
import type { RunsSnapshot, Snapshot } from './snapshot.ts';
import { selected, tableLines } from './table.ts';

/** The order is that of the reader: approvals from the oldest, then unfinished runs, then the others. */
const unsorted = { sort: '', isReversed: false, offset: 0 };
const chartColumnsMin = 60;
const detailsLinesMax = 4;

const approvalsPane = (nowMs: number): Pane<ApprovalAnswer> => ({
  sort: '',
  columns: [
    { title: 'flow', text: ({ flow }) => flow },
    { title: 'run', text: ({ run }) => run },
    { title: 'waited', text: ({ asked_at: at }) => spanText(nowMs - Date.parse(at)), number: () => 0 },
    { title: 'id', text: ({ id }) => id, from: 120 },
    { title: 'question', text: ({ question }) => question },
  ],
});

const runsPane = (nowMs: number): Pane<RunAnswer> => ({
  sort: '',
  columns: [
    { title: 'flow', text: ({ flow }) => flow },
    { title: 'run', text: ({ id }) => id },
    { title: 'status', text: ({ status }) => status, rank: () => 0, tone: ({ status }) => statusTones[status] },
    { title: 'took', text: (run) => spanText(runSpanMs(run, nowMs)), number: () => 0 },
    { title: 'tokens', text: ({ usage }) => String(usage.tokens || '-'), number: () => 0 },
    { title: 'usd', text: ({ usage }) => spentText(usage) || '-', number: () => 0 },
    { title: 'at', text: runNote },
  ],
});

/** The approvals and runs that pass the filter. */
export const flowRowsOf = ({ flows, at_ms: nowMs }: Snapshot, filter: string) => ({
  approvals: selected(approvalsPane(nowMs), flows?.approvals ?? [], unsorted, filter),
  runs: selected(runsPane(nowMs), flows?.runs ?? [], unsorted, filter),
});

/** The rows through which the cursor moves. */
export function pickableRows(snapshot: Snapshot, filter: string): Picked[] {
  const { approvals, runs } = flowRowsOf(snapshot, filter);
  return [...approvals.map((approval) => ({ approval })), ...runs.map((run) => ({ run }))];
}

interface Room {
  width: number;
  rowsMax: number;
  /** The row with the cursor; another number if this table does not have it. */
  cursor: number;
}

function listLines<Row>(title: string, pane: Pane<Row>, rows: readonly Row[], { width, rowsMax, cursor }: Room) {
  const from = cursor < rows.length ? Math.max(0, cursor - rowsMax + 1) : 0;
  const shown = rows.slice(from, from + rowsMax);
  const part = shown.length < rows.length ? `${from + 1}-${from + shown.length} of ` : '';
  const lines = tableLines(pane, shown, unsorted, width - 2);
  return [
    colors.cyan(clipped(`  ${title} ${part}${rows.length}`, width)),
    ...lines.map((line, at) => (at > 0 && from + at - 1 === cursor ? colors.bold(`> ${line}`) : line && `  ${line}`)),
  ].map((line) => (width > 2 ? line : ''));
}

/** The tables of approvals and runs, with at most `rowsMax` rows together. */
export function flowListLines(snapshot: Snapshot, filter: string, { width, rowsMax, cursor }: Room): string[] {
  const { approvals, runs } = flowRowsOf(snapshot, filter);
  const first = { width, rowsMax: Math.min(approvals.length, Math.ceil(rowsMax / 2)), cursor };
  const second = { width, rowsMax: Math.max(1, rowsMax - first.rowsMax), cursor: cursor - approvals.length };
  return [
    ...(approvals.length === 0
      ? []
      : listLines('WAITING FOR A PERSON', approvalsPane(snapshot.at_ms), approvals, first)),
    ...listLines('RUNS', runsPane(snapshot.at_ms), runs, second),
  ];
}

/** The question and the chart of the row under the cursor, once they are read. Of a long chart, the end is shown. */
function pickedLines({ chart, approval }: RunsSnapshot, picked: Picked, width: number, linesMax: number): string[] {
  const [type, id] = picked.run ? [picked.run.type, picked.run.id] : [picked.approval.type, picked.approval.run];
  if (chart?.type !== type || chart.id !== id) return [];
  const head = [colors.cyan(clipped(`  ${runHeadline(chart)}`, width))];
  if (approval !== undefined && approval.id === picked.approval?.id) {
    const details = valueText(approval.details, 2 * width * detailsLinesMax).replace(/^(null|\{\})$/, '');
    const lines = wrapped(clipped(`${approval.question} ${details}`, width * detailsLinesMax), width);
    const kept = [...lines.slice(0, detailsLinesMax - 1), lines.slice(detailsLinesMax - 1).join(' ')].filter(Boolean);
    head.push(...kept.map((line) => colors.yellow(clipped(line, width))));
  }
  if (width < chartColumnsMin || chart.rows.length === 0) return head;
  const [titles = '', ...rows] = chartLines(chart, width);
  const room = Math.max(1, linesMax - head.length - 1);
  if (rows.length <= room) return [...head, titles, ...rows];
  return [...head, titles, `… ${rows.length - room + 1} earlier`, ...rows.slice(rows.length - room + 1)];
}

/** The screen of runs below the summary. */
export function runsLines(
  snapshot: Snapshot,
  view: RunsView,
  filter: string,
  width: number,
  linesMax: number,
): string[] {
  if (snapshot.flows === undefined) return ['', clipped('No flows are deployed.', width)];
  const rows = pickableRows(snapshot, filter);
  const cursor = cursorIn(rows, view);
  const lists = flowListLines(snapshot, filter, {
    width,
    rowsMax: Math.max(2, Math.floor((linesMax - 4) * 0.3)),
    cursor,
  });
  const picked = rows[cursor];
  return picked ? [...lists, ...pickedLines(snapshot.flows, picked, width, linesMax - lists.length)] : lists;
}

export function runsFooter({ asked, outcome }: RunsView): string {
  if (asked === undefined) return outcome ?? '↑↓ choose  y approve  x reject  / filter  f back  ? help  q quit';
  const { run, question } = asked.approval;
  return `Enter ${asked.approved ? 'APPROVES' : 'REJECTS'}, any other key does not: ${run}: ${question}`;
}

import { colors } from '../../../cli/output/output.ts';
import { clipped, columnsOf, printable, printableJson } from '../../../cli/output/terminal-text.ts';
import type { ChartRow, RunChartAnswer } from '../http/run-chart.ts';
import type { RunAnswer, RunEventAnswer } from '../http/run-json.ts';

export const statusTones = {
  queued: 'gray',
  running: 'green',
  waiting: 'yellow',
  cancelling: 'yellow',
  succeeded: 'green',
  failed: 'red',
  cancelled: 'gray',
} as const satisfies Record<RunAnswer['status'], string>;

export function spanText(ms: number): string {
  if (ms < 999.5) return `${Math.max(0, Math.round(ms))}ms`;
  if (ms < 120_000) return `${(ms / 1_000).toFixed(ms < 9_950 ? 1 : 0)}s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)}m`;
  return ms < 172_800_000 ? `${Math.round(ms / 3_600_000)}h` : `${Math.round(ms / 86_400_000)}d`;
}

const usdText = (usd: number): string => (usd > 0 && usd < 0.0001 ? '<$0.0001' : `$${usd.toFixed(usd < 1 ? 4 : 2)}`);

type Cost = { usd: number | null; priced_usd?: number; unpriced_calls?: number };

/** Empty if nothing was spent. */
export function spentText({ usd, priced_usd: priced, unpriced_calls: unpriced }: Cost): string {
  if (unpriced === undefined) return usd ? usdText(usd) : '';
  return priced ? `${usdText(priced)} + unknown` : 'unknown';
}

/** Of a usage or a budget. Empty if nothing was used. */
export function costText(cost: Cost & { tokens: number | null }): string {
  const spent = spentText(cost);
  return [cost.tokens && `${cost.tokens} tokens`, spent === 'unknown' ? 'cost unknown' : spent]
    .filter(Boolean)
    .join(', ');
}

/** The beginning of a user's JSON. It may have megabytes, whose width would take seconds to measure. */
export function valueText(value: unknown, lengthMax: number): string {
  const text = printableJson(value);
  return text.length <= lengthMax ? text : `${text.slice(0, lengthMax).toWellFormed()}… (--json prints all)`;
}

/** A time in UTC, as `conclave events` writes it. */
export const momentText = (at: string): string => at.slice(0, 19).replace('T', ' ');

export const delayText = ({ name, at, due_at: due, error }: Extract<RunEventAnswer, { type: 'delayed' }>): string =>
  `step ${name} is tried again in ${spanText(Date.parse(due) - Date.parse(at))}, after ${error.name}: ${error.message}`;

export const runSpanMs = (
  { started_at: started, ended_at: ended, halted_ms: haltedMs }: RunAnswer,
  nowMs: number,
): number => (ended === null ? nowMs : Date.parse(ended)) - Date.parse(started) - haltedMs;

/** What a run does, or why it has failed. */
export const runNote = ({ current, error }: RunAnswer): string =>
  error?.message ?? (current === null ? '' : `${current.kind} ${current.name}`);

function verdictText({ approved, by, comment }: NonNullable<ChartRow['answer']>): string {
  if (by === null) return 'timed out';
  return `${approved ? 'approved' : 'rejected'} by ${by}${comment === null ? '' : `: ${comment}`}`;
}

function rowNote({ kind, state, error, due_at: due, child, answer }: ChartRow): string {
  if (answer !== null) return verdictText(answer);
  const until = due === null ? '' : ` until ${momentText(due)}`;
  if (state === 'dropped') return 'dropped';
  if (state !== 'waiting') return error?.message ?? (child === null ? '' : `run ${child.run}`);
  if (kind === 'approval') return `waits for a person${until}`;
  if (child !== null) return `waits for the run ${child.run}`;
  return `waits${until}${error === null ? '' : ` after: ${error.message}`}`;
}

const rowTones = {
  working: 'cyan',
  waiting: 'yellow',
  done: 'green',
  rejected: 'red',
  failed: 'red',
  dropped: 'gray',
} as const;
const isWork = ({ kind }: ChartRow): boolean => kind === 'step' || kind === 'stream';

/** The signs differ, too, for a terminal without colours. */
function barOf(row: ChartRow, columns: number): string {
  const first = Math.min(columns - 1, Math.floor(row.from * columns));
  const length = Math.max(1, Math.round(row.to * columns) - first);
  const body = isWork(row) ? '█' : row.kind === 'call' ? '━' : '┈';
  const end = { working: '▶', waiting: '▷', done: body, rejected: '✗', failed: '✗', dropped: '╴' }[row.state];
  const bar = colors[rowTones[row.state]](body.repeat(length - 1) + end);
  return ' '.repeat(first) + bar + ' '.repeat(columns - first - length);
}

/** `~` marks the stretches that are shortened. */
function axisOf({ shortened }: RunChartAnswer, columns: number): string {
  const isShort = (at: number): boolean => shortened.some(({ from, to }) => at >= from && at <= to);
  return Array.from({ length: columns }, (_, at) => (isShort((at + 0.5) / columns) ? '~' : '─')).join('');
}

const nameOf = ({ depth, kind, name }: ChartRow): string =>
  `${'  '.repeat(Math.min(depth, 6))}${kind === 'step' || kind === name ? '' : `${kind} `}${name}`;

const figures: readonly [title: string, text: (row: ChartRow) => string][] = [
  ['TOOK', (row) => spanText(row.duration_ms)],
  ['TRIES', (row) => (isWork(row) ? String(row.tries) : '')],
  ['TOKENS', ({ usage }) => String(usage.tokens || '')],
  ['USD', ({ usage }) => spentText(usage)],
];

/** The titles, and one line for each row, of at most `width` columns if that is 60 or more. */
export function chartLines(chart: RunChartAnswer, width: number): string[] {
  const { rows } = chart;
  const widest = (texts: string[]): number => Math.max(...texts.map((text) => columnsOf(printable(text))));
  const shown = figures
    .filter(([, text]) => rows.some((row) => text(row) !== ''))
    .map(([title, text]) => ({ title, text, columns: widest([title, ...rows.map(text)]) }));
  const room = Math.min(width, 160) - shown.reduce((sum, { columns }) => sum + columns + 2, 0);
  const nameColumns = Math.max(4, Math.min(widest(['STEP', ...rows.map(nameOf)]), Math.floor(room * 0.35)));
  const barColumns = Math.max(4, Math.min(40, Math.floor((room - nameColumns) * 0.45)));
  const noteColumns = width - (Math.min(width, 160) - room) - nameColumns - barColumns - 4;
  const lineOf = (name: string, bar: string, texts: string[], note: string): string => {
    const cut = clipped(name, nameColumns);
    const numbers = shown.map(({ columns }, at) => (texts[at] ?? '').padStart(columns));
    const cells = [cut + ' '.repeat(nameColumns - columnsOf(cut)), bar, ...numbers, clipped(note, noteColumns)];
    return cells.join('  ').trimEnd();
  };
  const titles = shown.map(({ title }) => title);
  const textsOf = (row: ChartRow): string[] => shown.map(({ text }) => text(row));
  return [
    colors.bold(lineOf('STEP', axisOf(chart, barColumns), titles, '')),
    ...rows.map((row) => lineOf(nameOf(row), barOf(row, barColumns), textsOf(row), rowNote(row))),
  ];
}

/** One line about a run, without colours. */
export function runHeadline(chart: RunChartAnswer): string {
  const { flow, id, status, ended_at: ended, duration_ms: ms, usage, budget } = chart;
  const cost = [costText(usage), budget && `budget ${costText(budget)}`].filter(Boolean).join('; ');
  return `${flow} ${id}: ${status}${ended === null ? `, ${spanText(ms)} so far` : ` after ${spanText(ms)}`}${cost && `; ${cost}`}`;
}

/** The path of a run below `/api/v1`, or of a part of it such as `/cancel`. */
export const runPath = (flow: string, run: string, part = ''): string =>
  `/flows/${encodeURIComponent(flow)}/runs/${encodeURIComponent(run)}${part}`;

import { roleOf } from '../output/cluster-table.ts';
import { bytesText } from '../output/output.ts';
import type { AgentRow, EventRow, NodeRow } from './snapshot.ts';

export type Tone = 'green' | 'yellow' | 'red' | 'gray';

export interface Column<Row> {
  /** Also the name for `--sort`. */
  title: string;
  text(row: Row): string;
  /** Makes the column one of numbers, which are aligned right and sorted from the largest. */
  number?(row: Row): number | null | undefined;
  /** Sorts a column of texts by urgency instead, from the largest. */
  rank?(row: Row): number;
  tone?(row: Row): Tone | undefined;
  /** The column is shown from this width of the terminal on, or when the rows are sorted by it. */
  from?: number;
}

/** The last column of a pane takes the remaining width. */
export interface Pane<Row> {
  columns: readonly Column<Row>[];
  /** Title of the column that sorts the rows at first. */
  sort: string;
}

export const rateText = (perS: number): string =>
  perS >= 10_000 ? `${Math.round(perS / 1_000)}k` : perS > 0 && perS < 9.95 ? perS.toFixed(1) : perS.toFixed(0);

export const durationText = (ms: number): string =>
  ms >= 999.5 ? `${(ms / 1_000).toFixed(1)}s` : `${ms.toFixed(ms < 9.95 ? 1 : 0)}ms`;

/** Formats a time in UTC, as `conclave events` does. */
export const clockText = (atMs: number): string => new Date(atMs).toISOString().slice(11, 19);

function figure<Row>(
  title: string,
  number: (row: Row) => number | null | undefined,
  format: (value: number) => string = String,
  from = 0,
): Column<Row> {
  const text = (row: Row): string => {
    const value = number(row);
    return value === null || value === undefined ? '-' : format(value);
  };
  return { title, number, text, from };
}

function nodeStatus({ status, membership, health, stale }: NodeRow): string {
  if (stale) return 'unknown';
  if (status === 'inactive' && (membership === 'dead' || membership === 'left')) return membership;
  return status === 'active' && health?.degraded_since_ms ? 'degraded' : status;
}

function agentStatus({ status, stuck, migration, host_up: isHostUp }: AgentRow): string {
  if (stuck && status !== 'unknown') return 'stuck';
  if (status !== 'active') return status;
  if (!isHostUp) return 'host_down';
  return migration ? 'moving' : status;
}

function statusColumn<Row>(text: (row: Row) => string): Column<Row> {
  const rank = (row: Row): number =>
    text(row) === 'active'
      ? 0
      : ['inactive', 'dead', 'stuck', 'host_down', 'crash_looping'].includes(text(row))
        ? 2
        : 1;
  return { title: 'status', text, rank, tone: (row) => (['green', 'yellow', 'red'] as const)[rank(row)] };
}

const percentText = (share: number): string => `${Math.round(share * 100)}%`;
const megabytesText = (bytes: number): string => `${Math.round(bytes / 2 ** 20)}M`;

const nodes: Pane<NodeRow> = {
  sort: 'status',
  columns: [
    { title: 'name', text: ({ name }) => name },
    statusColumn(nodeStatus),
    { title: 'role', text: roleOf, tone: ({ leader, stale }) => (leader && !stale ? 'green' : undefined) },
    { title: 'site', text: ({ site }) => site, from: 100 },
    figure('agents', ({ agents }) => agents),
    figure('cpu', ({ load }) => load?.cpu, percentText),
    figure('mem', ({ load }) => load?.memory_bytes, megabytesText),
    figure('run/s', ({ load }) => load?.tasks_per_s, rateText),
    figure('wait', ({ load }) => load?.queue_depth),
    figure('in/s', ({ traffic }) => traffic && traffic.answered_per_s + traffic.failed_per_s, rateText),
    figure('p50', ({ traffic }) => traffic?.p50_ms, durationText, 110),
    figure('p99', ({ traffic }) => traffic?.p99_ms, durationText),
    figure('lag', ({ load }) => load?.loop_delay_ms, durationText, 110),
    figure('health', ({ health }) => health?.score, String, 120),
    { title: 'why', text: ({ exit, health, drain }) => exit?.reason ?? drain?.waits_for[0] ?? health?.reason ?? '' },
  ],
};

function agentReason({ stuck, crash_loop: loop, migration, reason }: AgentRow): string {
  if (stuck) return `holders are missing: ${stuck.missing.map(({ name }) => name).join(', ')}`;
  if (loop) return `failed ${loop.failures} times: ${loop.reason}`;
  return migration ? `${migration.phase} ${migration.target_name ?? ''}` : reason;
}

const agents: Pane<AgentRow> = {
  sort: 'status',
  columns: [
    { title: 'name', text: ({ id }) => id },
    statusColumn(agentStatus),
    { title: 'type', text: ({ type }) => type },
    { title: 'node', text: ({ host_name: host }) => host ?? '-' },
    {
      title: 'holders',
      text: ({ holders_up: up, holders_wanted: wanted }) => `${up}/${wanted}`,
      number: ({ holders_up: up }) => up,
      tone: ({ holders_up: up, holders_wanted: wanted }) => (up < wanted ? 'yellow' : undefined),
    },
    figure('state', ({ state_bytes: bytes }) => bytes, bytesText),
    figure('disk', ({ stored_bytes: bytes }) => bytes, bytesText, 100),
    figure('epoch', ({ epoch }) => epoch, String, 100),
    figure('version', ({ version }) => version, String, 110),
    { title: 'why', text: agentReason },
  ],
};

const levelRank = ({ level }: EventRow): number => ['info', 'warn', 'error'].indexOf(level);

const events: Pane<EventRow> = {
  sort: 'time',
  columns: [
    { title: 'time', text: ({ at_ms: atMs }) => (atMs ? clockText(atMs) : '-'), rank: ({ at_ms: atMs }) => atMs ?? 0 },
    {
      title: 'level',
      text: ({ level }) => level,
      rank: levelRank,
      tone: (event) => (['gray', 'yellow', 'red'] as const)[levelRank(event)],
    },
    { title: 'kind', text: ({ kind }) => kind, from: 100 },
    { title: 'event', text: ({ text }) => text },
  ],
};

export const panes = { nodes, agents, events };
export type PaneName = keyof typeof panes;
export const paneNames = Object.keys(panes) as PaneName[];

export const titlesOf = (pane: PaneName): string[] => panes[pane].columns.map(({ title }) => title);

import type { History, Span, TimelineEvent } from './history.ts';

/** A span and its row within the lane. Spans that overlap in time get different rows. */
export interface Bar {
  span: Span;
  row: number;
}

/** The states, agents and events of one node, or of the whole world. */
export interface Lane {
  /** Absent for the whole world. */
  node: string | undefined;
  name: string;
  joinedMs: number;
  states: Bar[];
  stateRows: number;
  agents: Bar[];
  agentRows: number;
}

/** Heights of the rows of a lane, in px. A lane shows, from top to bottom, states, event symbols and agents. */
export interface Density {
  stateRowPx: number;
  symbolsRowPx: number;
  agentRowPx: number;
  paddingPx: number;
  laneHeightPxMin: number;
}

export const roomy: Density = { stateRowPx: 16, symbolsRowPx: 17, agentRowPx: 16, paddingPx: 4, laneHeightPxMin: 36 };
export const compact: Density = { stateRowPx: 7, symbolsRowPx: 13, agentRowPx: 6, paddingPx: 3, laneHeightPxMin: 22 };

/** A lane and its position, in px below the top of the first lane. */
export interface PlacedLane {
  lane: Lane;
  topPx: number;
  heightPx: number;
  statesPx: number;
  symbolsPx: number;
  agentsPx: number;
}

/** Maximum number of rows, so that a lane does not get too high for the screen. */
const rowsMax = 12;

interface Stack {
  bars: Bar[];
  rows: number;
  /** The spans for which no row was free. */
  rest: Span[];
}

const byStart = (a: Span, b: Span): number => a.fromMs - b.fromMs;

/** Puts each span into the first free row from `firstRow` up to, but not including, `endRow`. */
function stack(spans: readonly Span[], firstRow: number, endRow: number): Stack {
  const endsMs: number[] = [];
  const bars: Bar[] = [];
  const rest: Span[] = [];
  for (const span of spans.toSorted(byStart)) {
    let row = 0;
    while (row < endsMs.length && (endsMs[row] ?? 0) > span.fromMs) row += 1;
    if (firstRow + row >= endRow) rest.push(span);
    else {
      endsMs[row] = span.toMs;
      bars.push({ span, row: firstRow + row });
    }
  }
  return { bars, rows: firstRow + endsMs.length, rest };
}

/** One span for each stretch in which the number of these stays does not change. */
function crowdOf(stays: readonly Span[], node: string): Span[] {
  const changes = new Map<number, number>();
  for (const { fromMs, toMs } of stays) {
    changes.set(fromMs, (changes.get(fromMs) ?? 0) + 1);
    changes.set(toMs, (changes.get(toMs) ?? 0) - 1);
  }
  const times = [...changes.keys()].sort((a, b) => a - b);
  const crowd: Span[] = [];
  let count = 0;
  for (const [index, fromMs] of times.entries()) {
    count += changes.get(fromMs) ?? 0;
    if (count > 0) crowd.push({ fromMs, toMs: times[index + 1] ?? fromMs, kind: 'crowd', node, text: String(count) });
  }
  return crowd;
}

/** Gives the agents' bars on a node their rows. In a full lane, filtered agents come first; the last row counts the rest. */
function stackAgents(stays: readonly Span[], node: string, isWanted: (stay: Span) => boolean): Stack {
  const all = stack(stays, 0, rowsMax);
  if (all.rest.length === 0) return all;
  const { wanted = [], others = [] } = Object.groupBy(stays, (stay) => (isWanted(stay) ? 'wanted' : 'others'));
  const first = stack(wanted, 0, rowsMax - 1);
  const second = stack(others, first.rows, rowsMax - 1);
  const crowd = crowdOf([...first.rest, ...second.rest], node).map((span) => ({ span, row: rowsMax - 1 }));
  const bars = [...first.bars, ...second.bars, ...crowd].sort((a, b) => byStart(a.span, b.span));
  return { bars, rows: rowsMax, rest: [] };
}

/**
 * Returns the lane for all nodes together, named `worldName`, followed by one lane per node. `isWanted` selects the
 * agents that keep a row of their own on a node with more agents than rows.
 */
export function lanesOf(history: History, worldName: string, isWanted: (stay: Span) => boolean = () => false): Lane[] {
  const joined = new Map(history.nodes.map(({ id, joinedMs }) => [id, joinedMs]));
  const spans = Map.groupBy(history.spans, ({ node }) => node);
  for (const node of spans.keys()) if (!joined.has(node)) joined.set(node, history.startMs);
  for (const { node } of history.events) if (node !== undefined && !joined.has(node)) joined.set(node, history.startMs);
  const empty = { states: [], stateRows: 0, agents: [], agentRows: 0 };
  const lanes: Lane[] = [{ node: undefined, name: worldName, joinedMs: history.startMs, ...empty }];
  for (const [node, joinedMs] of joined) {
    const own = spans.get(node) ?? [];
    const { stays = [], others = [] } = Object.groupBy(own, ({ kind }) =>
      kind === 'agent' || kind === 'away' ? 'stays' : 'others',
    );
    const states = stack(others, 0, rowsMax);
    const agents = stackAgents(stays, node, isWanted);
    const rows = { stateRows: states.rows, agentRows: agents.rows };
    lanes.push({ node, name: node, joinedMs, states: states.bars, agents: agents.bars, ...rows });
  }
  return lanes;
}

/** Maximum extra height of a lane when there is room left, in px. */
const sparePxMax = 28;

/** Arranges the lanes from top to bottom. If they need less than `roomPx`, each gets some extra height. */
export function place(lanes: readonly Lane[], density: Density, roomPx: number): PlacedLane[] {
  const { stateRowPx, symbolsRowPx, agentRowPx, paddingPx, laneHeightPxMin } = density;
  const sized = lanes.map((lane) => {
    const rowsPx = lane.stateRows * stateRowPx + symbolsRowPx + lane.agentRows * agentRowPx;
    const isNode = lane.node !== undefined;
    return { lane, isNode, rowsPx, leastPx: Math.max(isNode ? laneHeightPxMin : 0, rowsPx + 2 * paddingPx) };
  });
  const leastPx = sized.reduce((sum, each) => sum + each.leastPx, 0);
  const sparePx = Math.max(0, Math.min(sparePxMax, Math.floor((roomPx - leastPx) / Math.max(1, lanes.length - 1))));
  let topPx = 0;
  return sized.map(({ lane, isNode, rowsPx, leastPx: ownPx }) => {
    const heightPx = ownPx + (isNode ? sparePx : 0);
    const statesPx = topPx + (heightPx - rowsPx) / 2;
    const symbolsPx = statesPx + lane.stateRows * stateRowPx;
    const placed = { lane, topPx, heightPx, statesPx, symbolsPx, agentsPx: symbolsPx + symbolsRowPx };
    topPx += heightPx;
    return placed;
  });
}

/** Index of the first event at `atMs` or later. The events must be in order of time. */
export function firstFrom(events: readonly { atMs: number }[], atMs: number): number {
  let low = 0;
  let high = events.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((events[middle]?.atMs ?? 0) < atMs) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Groups events by node. Events of the whole world are under `undefined`. */
export function byNode(events: readonly TimelineEvent[]): Map<string | undefined, TimelineEvent[]> {
  return Map.groupBy(events, ({ node }) => node);
}

import type { Span, TimelineEvent } from '../model/history.ts';
import { type Bar, firstFrom } from '../model/lanes.ts';
import type { Scale } from '../model/scale.ts';
import type { Chart } from './chart.ts';
import { distancePx } from './flow-lines.ts';
import { symbolOf } from './symbols.ts';
import type { Picked } from './view.ts';

/** Maximum distance between a click and the symbol that it selects, in px. */
const reachPx = 9;
const lineReachPx = 4;
/**
 * Advantage of symbols in a higher layer, in px per layer: of two symbols at nearly the same distance, the upper one is
 * selected.
 */
const layerBonusPx = 1.5;

/** The event whose symbol is nearest to `x`. The events must be in order of time. */
export function nearestEvent(events: readonly TimelineEvent[], scale: Scale, x: number): TimelineEvent | undefined {
  let best: TimelineEvent | undefined;
  let bestPx = reachPx;
  for (let i = firstFrom(events, scale.msAt(x - reachPx)); i < events.length; i++) {
    const event = events[i] as TimelineEvent;
    const offPx = scale.xOf(event.atMs) - x;
    if (offPx > reachPx) break;
    const distance = Math.abs(offPx) - symbolOf(event.kind).layer * layerBonusPx;
    if (distance < bestPx) {
      best = event;
      bestPx = distance;
    }
  }
  return best;
}

/** The bar that was drawn last at this position, which is above the others. */
function barAt(bars: readonly Bar[], row: number, scale: Scale, x: number): Span | undefined {
  return bars.findLast(
    ({ span, row: own }) =>
      own === row && x >= scale.xOf(span.fromMs) - 1 && x <= scale.xOf(Math.min(span.toMs, scale.endMs)) + 1,
  )?.span;
}

/** The item at a position of the canvas. Marks take precedence over bars, and bars over messages. */
export function hit(chart: Chart, scale: Scale, x: number, y: number): Picked | undefined {
  const heightPx = y + chart.offsetPx;
  const placed = chart.placedLanes.find(({ topPx, heightPx: own }) => heightPx >= topPx && heightPx < topPx + own);
  if (placed !== undefined) {
    const { stateRowPx, agentRowPx } = chart.density;
    const { lane, symbolsPx, agentsPx, statesPx } = placed;
    const inMarks = heightPx >= symbolsPx - 1 && heightPx < agentsPx + 1;
    const isBare = lane.states.length + lane.agents.length === 0;
    const event = inMarks || isBare ? nearestEvent(chart.eventsOf(lane), scale, x) : undefined;
    if (event !== undefined) return { what: 'event', event };
    const span =
      heightPx < symbolsPx
        ? barAt(lane.states, Math.floor((heightPx - statesPx) / stateRowPx), scale, x)
        : barAt(lane.agents, Math.floor((heightPx - agentsPx) / agentRowPx), scale, x);
    if (span !== undefined) return { what: 'span', span };
  }
  let nearest: Picked | undefined;
  let nearestPx = lineReachPx;
  for (const line of chart.lines) {
    const distance = distancePx(line, x, y);
    if (distance < nearestPx) {
      nearestPx = distance;
      nearest = { what: 'flow', flow: line.flow };
    }
  }
  return nearest;
}

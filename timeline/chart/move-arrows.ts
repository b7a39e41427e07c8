/// <reference lib="dom" />
import type { Move, Span } from '../model/history.ts';
import type { Density, PlacedLane } from '../model/lanes.ts';
import type { Canvas } from './canvas.ts';
import { addArrow } from './flow-lines.ts';
import type { Palette } from './palette.ts';
import type { Shown } from './view.ts';

/** Maximum number of arrows; the newest are drawn. More arrows would hide the lanes. */
const arrowsMax = 60;

/** The positions of the lanes, and how far they are scrolled. */
export interface Layout {
  byNode: ReadonlyMap<string | undefined, PlacedLane>;
  density: Density;
  offsetPx: number;
}

/** Vertical centre of a stay's bar on the canvas. A stay without a row of its own is part of the last row. */
function heightOf(stay: Span, { lane, agentsPx }: PlacedLane, { density, offsetPx }: Layout): number {
  const row = lane.agents.find(({ span }) => span === stay)?.row ?? lane.agentRows - 1;
  return agentsPx - offsetPx + (row + 0.5) * density.agentRowPx - 1;
}

/** Draws an arrow from the end of an agent's stay to the start of its next one; only those of `agent`, if given. */
export function drawMoves(canvas: Canvas, palette: Palette, layout: Layout, shown: Shown, agent?: string): void {
  const { pen, heightPx } = canvas;
  const { scale, history } = shown;
  const isInSight = (placed: PlacedLane): boolean =>
    placed.topPx < layout.offsetPx + heightPx && placed.topPx + placed.heightPx > layout.offsetPx;
  pen.lineWidth = 1.5;
  let drawn = 0;
  for (let index = history.moves.length - 1; index >= 0 && drawn < arrowsMax; index--) {
    const { from, to } = history.moves[index] as Move;
    if (to.fromMs < scale.fromMs || from.toMs > scale.toMs || (agent !== undefined && to.agent !== agent)) continue;
    const source = layout.byNode.get(from.node);
    const target = layout.byNode.get(to.node);
    if (source === undefined || target === undefined || !(isInSight(source) || isInSight(target))) continue;
    const line = {
      x1: scale.xOf(from.toMs),
      y1: heightOf(from, source, layout),
      x2: scale.xOf(to.fromMs),
      y2: heightOf(to, target, layout),
    };
    pen.strokeStyle = pen.fillStyle = palette.agent(to.colour ?? 0);
    pen.beginPath();
    pen.moveTo(line.x1, line.y1);
    pen.lineTo(line.x2, line.y2);
    addArrow(pen, line);
    pen.stroke();
    pen.fill();
    drawn += 1;
  }
}

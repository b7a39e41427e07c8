import { linkTo } from '../client/address.ts';
import type { Plan } from '../client/answers.ts';
import { nodeName } from '../client/nodes.ts';
import { countText, numberText } from '../parts/format.ts';
import { type Column, LongTable } from '../parts/long-table.tsx';
import { Status } from '../parts/marks.tsx';

type PlannedNode = Plan['nodes'][number];

const gainOf = ({ before, after }: PlannedNode): number => (after?.agents ?? 0) - before.agents;

/** The agents of a node as a bar: those that stay, and those that come or go. `most` fills the bar. */
function ChangeBar({ node, most }: { node: PlannedNode; most: number }) {
  const gain = gainOf(node);
  const widthOf = (agents: number) => ({ width: `${(agents / most) * 100}%` });
  return (
    <span class="change-bar" role="img" aria-label={`${numberText(Math.abs(gain))} ${gain < 0 ? 'fewer' : 'more'}`}>
      <span class="stay" style={widthOf(node.before.agents + Math.min(0, gain))} />
      <span class={gain < 0 ? 'go' : 'come'} style={widthOf(Math.abs(gain))} />
    </span>
  );
}

/** The nodes before and after, the largest changes first. */
export function PlannedNodes({ plan: { nodes } }: { plan: Plan }) {
  const most = Math.max(1, ...nodes.map(({ before, after }) => Math.max(before.agents, after?.agents ?? 0)));
  const weightOf = (node: PlannedNode): number => (node.after === null ? 2 * most : Math.abs(gainOf(node)));
  const arrow = (before: number, after: number | undefined, unit = ''): string =>
    `${numberText(before)} → ${after === undefined ? 'lost' : numberText(after) + unit}`;
  const columns: Column<PlannedNode>[] = [
    { title: 'Node', widthPx: 120, cell: ({ name }) => name },
    { title: 'Change', cell: (node) => <ChangeBar node={node} most={most} /> },
    { title: 'Agents', widthPx: 116, isNumber: true, cell: ({ before, after }) => arrow(before.agents, after?.agents) },
    {
      title: 'Full',
      widthPx: 116,
      fromPx: 500,
      isNumber: true,
      cell: ({ before, after }) => (after === null ? '–' : arrow(before.full, after.full, ' %')),
    },
  ];
  const rows = nodes.toSorted((a, b) => weightOf(b) - weightOf(a));
  return (
    <section class="card stack tight" aria-label="Nodes before and after">
      <div class="row">
        <h2>Nodes</h2>
        <p class="last legend">
          <span class="stay" /> stay <span class="come" /> come <span class="go" /> go
        </p>
      </div>
      <LongTable label="Nodes" columns={columns} rows={rows} linkOf={({ id }) => linkTo('cluster', id)} />
    </section>
  );
}

type Fate = Plan['unplaced'][number] & { to_name?: string | null };

const fateColumns: readonly Column<Fate>[] = [
  { title: 'Agent', widthPx: 140, cell: ({ agent }) => agent },
  { title: 'From', widthPx: 96, cell: ({ from, from_name: name }) => name ?? (from === null ? 'new' : nodeName(from)) },
  { title: 'To', widthPx: 110, cell: ({ to_name: name }) => name ?? <Status tone="warn">no node</Status> },
  {
    title: 'Why',
    fromPx: 500,
    cell: ({ reason }) => (
      <span class="muted" title={reason}>
        {reason}
      </span>
    ),
  },
];

const reasonsShownMax = 3;

/** The agents of a lost remote site, with the places at which they could start anew. */
const fatesAt = ({ site, agents }: NonNullable<Plan['remote_site']>): Fate[] =>
  agents.map(({ agent, to_name: node, to_site: other, reason }) => ({
    agent: `${site}:${agent}`,
    from: site,
    from_name: site,
    to_name: node ?? (other && `site ${other}`),
    reason: reason ?? 'starts anew, without its state',
  }));

/** Where each agent would go; those without a node come first, with their reasons in full. */
export function PlannedMoves({ plan: { moves, unplaced, remote_site: loss } }: { plan: Plan }) {
  const rows: Fate[] = loss
    ? fatesAt(loss)
    : [...unplaced, ...moves.map((move) => ({ ...move, to_name: move.to_name ?? move.to }))];
  if (rows.length === 0) return null;
  const reasons = [...Map.groupBy(unplaced, ({ reason }) => reason)].slice(0, reasonsShownMax);
  return (
    <section class="card stack tight" aria-label="Agents that are affected">
      <h2>Agents</h2>
      {reasons.map(([reason, alike]) => (
        <p key={reason} class="note warn">
          {countText(alike.length, 'agent')}: {reason}
        </p>
      ))}
      <LongTable label="Agents" columns={fateColumns} rows={rows} linkOf={({ agent }) => linkTo('agents', agent)} />
    </section>
  );
}

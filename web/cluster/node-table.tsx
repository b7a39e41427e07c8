import { address, linkTo } from '../client/address.ts';
import type { ClusterNode } from '../client/answers.ts';
import { lost } from '../client/connection.ts';
import { matcherOf, Search } from '../parts/fields.tsx';
import { bytesText, countText, numberText } from '../parts/format.ts';
import { type Column, LongTable } from '../parts/long-table.tsx';
import { Meter } from '../parts/marks.tsx';
import { agentsOn, loadOf, NodeStatus, nodeStateOf, roleOf } from './node-status.tsx';

const inOrder = new Intl.Collator('en', { numeric: true }).compare;

type Load = NonNullable<ClusterNode['load']>;

function loadColumn(
  title: string,
  widthPx: number,
  fromPx: number,
  show: (load: Load) => ReturnType<Column<Load>['cell']>,
) {
  const cell = (node: ClusterNode) => {
    const load = loadOf(node);
    return load === null ? '–' : show(load);
  };
  return { title, widthPx, fromPx, isNumber: true, cell };
}

const Health = ({ node: { reachable, health }, isBrief }: { node: ClusterNode; isBrief?: boolean }) =>
  reachable && health !== null && lost.value === undefined ? (
    <>
      {Math.round(health.score)} {!isBrief && <span class="muted">{health.reason}</span>}
    </>
  ) : (
    '–'
  );

const columns: readonly Column<ClusterNode>[] = [
  { title: 'Node', cell: ({ name }) => name },
  { title: 'State', widthPx: 120, cell: (node) => <NodeStatus node={node} /> },
  { title: 'Role', widthPx: 78, cell: (node) => <span class={roleOf(node)}>{roleOf(node) || '–'}</span> },
  { title: 'Machine', widthPx: 120, fromPx: 620, cell: ({ machine }) => <span class="muted">{machine || '–'}</span> },
  { title: 'Health', widthPx: 340, fromPx: 1_080, cell: (node) => <Health node={node} /> },
  { title: 'Health', widthPx: 68, fromPx: 700, belowPx: 1_080, cell: (node) => <Health node={node} isBrief /> },
  { title: 'Agents', widthPx: 72, isNumber: true, cell: (node) => numberText(agentsOn(node)) },
  loadColumn('CPU', 130, 500, ({ cpu }) => <Meter share={cpu}>{Math.round(cpu * 100)} %</Meter>),
  loadColumn('Memory', 92, 800, ({ memory_bytes: bytes }) => bytesText(bytes)),
  loadColumn('Tasks/s', 76, 1_160, ({ tasks_per_s: rate }) => numberText(rate)),
  loadColumn('Queue', 76, 1_240, ({ queue_depth: depth }) => numberText(depth)),
];

/** The nodes by site, each site under a heading, and by machine. */
function rowsOf(nodes: readonly ClusterNode[]): (ClusterNode | string)[] {
  const sorted = nodes.toSorted((a, b) => inOrder(a.site, b.site) || inOrder(a.machine, b.machine));
  return [...Map.groupBy(sorted, ({ site }) => site)].flatMap(([site, here]) => {
    const machines = new Set(here.map(({ id, machine }) => machine || id)).size;
    return [`Site ${site}: ${countText(here.length, 'node')} on ${countText(machines, 'machine')}`, ...here];
  });
}

export function NodeTable({ nodes }: { nodes: readonly ClusterNode[] }) {
  const { item, query } = address.value;
  const matches = matcherOf(query.q);
  const found = nodes.filter((node) =>
    matches(`${node.name} ${node.site} ${node.machine} ${nodeStateOf(node)[0]} ${roleOf(node)}`),
  );
  return (
    <section class="card stack tight" aria-label="List of nodes">
      <div class="row nodes-head">
        <h2>Nodes</h2>
        <Search label="Search nodes" />
      </div>
      {found.length === 0 ? (
        <p class="empty">No node matches.</p>
      ) : (
        <LongTable
          key={query.q}
          label="Nodes"
          columns={columns}
          rows={rowsOf(found)}
          linkOf={({ id }) => linkTo('cluster', id, query)}
          isPicked={({ id }) => id === item}
        />
      )}
    </section>
  );
}

import { useMemo } from 'preact/hooks';
import { address, linkTo } from '../client/address.ts';
import { agents, agentsMax } from '../client/agents.ts';
import type { AgentSummary } from '../client/answers.ts';
import { isCurrent } from '../client/connection.ts';
import { nodeName, nodes } from '../client/nodes.ts';
import { Choice, matcherOf, Search } from '../parts/fields.tsx';
import { countText, numberText } from '../parts/format.ts';
import { type Column, LongTable } from '../parts/long-table.tsx';
import { AgentDetails } from './agent-details.tsx';
import { AgentStatus, stateOf } from './agent-status.tsx';

const hostOf = ({ host }: AgentSummary): string => (host === null ? '' : nodeName(host));

const columns: readonly Column<AgentSummary>[] = [
  { title: 'Agent', cell: ({ id }) => id },
  { title: 'State', widthPx: 132, cell: (agent) => <AgentStatus agent={agent} /> },
  { title: 'Node', widthPx: 96, cell: (agent) => hostOf(agent) || '–' },
  { title: 'Type', widthPx: 140, fromPx: 520, cell: ({ type }) => type },
  {
    title: 'Why it does not answer',
    widthPx: 560,
    fromPx: 1_100,
    cell: ({ reason }) => <span class="muted">{reason}</span>,
  },
];

const containerColumn: Column<AgentSummary> = {
  title: 'Container',
  widthPx: 140,
  fromPx: 660,
  cell: (agent) => agent.container_name ?? '–',
};
const withContainers = columns.toSpliced(3, 0, containerColumn);

/** The values that occur, each with its number of agents. */
function optionsOf(all: readonly AgentSummary[], valueOf: (agent: AgentSummary) => string): [string, string][] {
  const counts = new Map<string, number>();
  for (const agent of all) counts.set(valueOf(agent), (counts.get(valueOf(agent)) ?? 0) + 1);
  return [...counts].sort().map(([value, count]) => [value, `${value} (${numberText(count)})`]);
}

function Filters() {
  const all = agents.value;
  const types = useMemo(() => optionsOf(all ?? [], ({ type }) => type), [all]);
  const states = useMemo(() => optionsOf(all ?? [], stateOf), [all, nodes.value, isCurrent.value]);
  return (
    <div class="row">
      <Search label="Search agents" />
      <Choice name="type" label="Type" none="All types" options={types} />
      <Choice name="state" label="State" none="All states" options={states} />
      <Choice
        name="node"
        label="Node"
        none="All nodes"
        options={nodes.value?.map(({ id, name }) => [id, name]) ?? []}
      />
    </div>
  );
}

function matching(all: readonly AgentSummary[], { q, type, state, node }: Record<string, string>): AgentSummary[] {
  const matches = matcherOf(q);
  return all.filter(
    (agent) =>
      (!type || agent.type === type) &&
      (!state || stateOf(agent) === state) &&
      (!node || agent.host === node) &&
      (!q || matches(`${agent.id} ${agent.type} ${stateOf(agent)} ${hostOf(agent)} ${agent.container_name ?? ''}`)),
  );
}

/** All agents, and the details of the one that the address names. */
export function AgentsView() {
  const { item, query } = address.value;
  const all = agents.value;
  const rows = matching(all ?? [], query);
  const share = rows.length === all?.length ? '' : `${numberText(rows.length)} of `;
  return (
    <div class="split fills">
      <section class="card stack" aria-label="List of agents">
        <h2 aria-live="polite">{all === undefined ? 'Loading…' : share + countText(all.length, 'agent')}</h2>
        <Filters />
        {all?.length === agentsMax && (
          <p class="note warn">
            The list ends after {numberText(agentsMax)} agents. Open another one by adding its name to the address:{' '}
            <code>#/agents/name</code>.
          </p>
        )}
        {all?.length === 0 && (
          <p class="empty">
            The cluster has no agents. <code>npx conclave deploy examples/trading</code> deploys one.
          </p>
        )}
        {rows.length === 0 && share !== '' && (
          <p class="empty">
            No agent matches. <a href={linkTo('agents', item)}>Show all</a>
          </p>
        )}
        {rows.length > 0 && (
          <LongTable
            key={[query.q, query.type, query.state, query.node].join()}
            label="Agents"
            columns={all?.some((agent) => agent.container_name !== undefined) ? withContainers : columns}
            rows={rows}
            linkOf={({ id }) => linkTo('agents', id, query)}
            isPicked={({ id }) => id === item}
          />
        )}
      </section>
      {item !== undefined && <AgentDetails id={item} />}
    </div>
  );
}

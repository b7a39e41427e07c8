import './cluster.css';
import { address } from '../client/address.ts';
import { agents } from '../client/agents.ts';
import type { ClusterNode } from '../client/answers.ts';
import { lost } from '../client/connection.ts';
import { events } from '../client/events.ts';
import { nodes, nodesById, notReady } from '../client/nodes.ts';
import { numberText, shareText, timeText } from '../parts/format.ts';
import { Status } from '../parts/marks.tsx';
import { NodeDetails } from './node-details.tsx';
import { loadOf } from './node-status.tsx';
import { NodeTable } from './node-table.tsx';
import { ProblemList } from './problem-list.tsx';

const warningsShownMax = 6;

function activeText(): string {
  // Without a majority the log stands still, and its status of an agent may be long untrue.
  if (notReady.value !== undefined) return 'unknown';
  if (agents.value === undefined) return '…';
  const isUp = (host: string | null): boolean => nodesById.value.get(host ?? '')?.reachable !== false;
  return shareText(agents.value, ({ status, host }) => status === 'active' && isUp(host));
}

function Totals({ all }: { all: readonly ClusterNode[] }) {
  const members = all.filter(({ membership }) => membership !== 'left');
  const totals = {
    Leader: (notReady.value === undefined && members.find(({ leader }) => leader)?.name) || 'none',
    'Voters up': shareText(
      members.filter(({ voter }) => voter),
      ({ reachable }) => reachable,
    ),
    'Nodes up': shareText(members, ({ reachable }) => reachable),
    'Agents active': activeText(),
    'Tasks a second': numberText(members.reduce((sum, node) => sum + (loadOf(node)?.tasks_per_s ?? 0), 0)),
  };
  return (
    <dl class="card totals">
      {Object.entries(totals).map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{lost.value === undefined ? value : 'unknown'}</dd>
        </div>
      ))}
    </dl>
  );
}

function Warnings() {
  const latest = events.value.filter(({ level }) => level !== 'info').slice(-warningsShownMax);
  if (latest.length === 0) return null;
  return (
    <section class="card stack tight" aria-label="Latest warnings">
      <div class="row">
        <h2>Latest warnings</h2>
        <a class="last" href="#/time">
          All events
        </a>
      </div>
      <ul>
        {latest
          .sort((a, b) => (b.at_ms ?? 0) - (a.at_ms ?? 0))
          .map(({ index, at_ms: atMs, level, kind, text }) => (
            <li key={`${index} ${atMs} ${text}`} class="item warning">
              <span class="muted">{atMs === null ? '' : timeText(atMs)}</span>
              <Status tone={level === 'error' ? 'bad' : 'warn'}>{kind}</Status>
              <span class="cause">{text}</span>
            </li>
          ))}
      </ul>
    </section>
  );
}

/** What is wrong, and the nodes. */
export function ClusterView() {
  const { item } = address.value;
  const all = nodes.value ?? [];
  return (
    <div class="split">
      <div class="stack">
        <ProblemList />
        <Totals all={all} />
        <NodeTable nodes={all} />
        <Warnings />
      </div>
      {item !== undefined && <NodeDetails wanted={item} />}
    </div>
  );
}

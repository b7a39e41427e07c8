import { address, linkTo } from '../client/address.ts';
import type { Home, RemoteSite } from '../client/answers.ts';
import { home, sites } from '../client/sites.ts';
import { bytesText, countText, namesText, numberText, plainText, shareText, timeText } from '../parts/format.ts';
import { type Column, LongTable } from '../parts/long-table.tsx';
import { Facts, WithCode } from '../parts/marks.tsx';
import { SiteDetails } from './site-details.tsx';
import { allowanceFacts, LineStatus } from './site-status.tsx';

const agentsShownMax = 12;

const figure = (title: string, fromPx: number, cell: (site: RemoteSite) => string): Column<RemoteSite> => ({
  title,
  widthPx: 96,
  fromPx,
  isNumber: true,
  cell,
});

const columns: readonly Column<RemoteSite>[] = [
  { title: 'Site', cell: ({ site }) => site },
  { title: 'Line', widthPx: 224, cell: (site) => <LineStatus line={site} /> },
  figure('Nodes up', 620, ({ state, nodes }) =>
    state === 'autonomous' ? 'unknown' : shareText(nodes, ({ alive }) => alive === true),
  ),
  figure('Agents', 420, ({ state, agents }) =>
    state === 'autonomous' ? 'unknown' : shareText(agents, ({ status }) => status === 'active'),
  ),
  figure('Waiting', 520, ({ intents_pending: pending }) => countText(pending, 'intent')),
  figure('CPU', 740, ({ load }) => (load ? `${Math.round(load.cpu * 100)} %` : '–')),
  figure('Memory', 840, ({ load }) => (load ? bytesText(load.memory_bytes) : '–')),
  figure('Tasks/s', 940, ({ load }) => (load ? numberText(load.tasks_per_s) : '–')),
];

function HomeCard({ own }: { own: Home }) {
  const { site, cluster, state, since_ms: sinceMs, agents, last_error: lastError } = own;
  return (
    <section class="card stack" aria-label="Home">
      <div class="row">
        <h2>This cluster is the site {site}</h2>
        <LineStatus line={own} />
      </div>
      <Facts
        facts={{
          Home: <code>{plainText(cluster)}</code>,
          'Connected since': state === 'connected' && sinceMs !== null && timeText(sinceMs),
          'Last error': lastError && plainText(lastError),
          'Agents of home': namesText(agents, agentsShownMax) || 'none',
          Intents: `${numberText(own.intents)} applied or refused`,
          'Events for home': own.events_waiting > 0 && `${numberText(own.events_waiting)} wait`,
          ...allowanceFacts(own.allow),
        }}
      />
      <p class="muted">
        <WithCode text="`conclave site allow` changes what home may do." />
      </p>
    </section>
  );
}

/** The home of this cluster, and its remote sites. */
export function SitesView() {
  const { item } = address.value;
  if (sites.value === undefined) return <p class="empty">Loading…</p>;
  return (
    <div class="split">
      <div class="stack">
        {home.value && <HomeCard own={home.value} />}
        {sites.value.length > 0 && (
          <section class="card stack tight" aria-label="List of remote sites">
            <h2>Remote sites</h2>
            <LongTable
              label="Remote sites"
              columns={columns}
              rows={sites.value}
              linkOf={({ site }) => linkTo('sites', site)}
              isPicked={({ site }) => site === item}
            />
          </section>
        )}
        {sites.value.length === 0 && home.value === undefined && (
          <p class="card empty">
            <WithCode text="This cluster has no remote sites. `conclave site invite` invites another cluster as one." />
          </p>
        )}
      </div>
      {item !== undefined && <SiteDetails name={item} />}
    </div>
  );
}

import './app.css';
import type { ComponentType } from 'preact';
import { useEffect, useErrorBoundary } from 'preact/hooks';
import { AgentsView } from './agents/agents-view.tsx';
import { ApiView } from './api-document/api-view.tsx';
import { address, linkTo } from './client/address.ts';
import { caller } from './client/caller.ts';
import { lost } from './client/connection.ts';
import { nodeName, nodes, notReady, self } from './client/nodes.ts';
import { logOut, token } from './client/token.ts';
import { ClusterView } from './cluster/cluster-view.tsx';
import { problemCount } from './cluster/problem-list.tsx';
import { ConnectionLost } from './connection-lost.tsx';
import { LogIn } from './log-in.tsx';
import { ActionDialogs } from './parts/action.tsx';
import { timeText } from './parts/format.ts';
import { Status, Tabs } from './parts/marks.tsx';
import { RunsView } from './runs/runs-view.tsx';
import { SitesView } from './sites/sites-view.tsx';
import { LiveTimeView } from './time/live-time-view.tsx';
import { WhatIfView } from './what-if/what-if-view.tsx';

interface View {
  name: string;
  title: string;
  Content: ComponentType;
  /** Needs no token. */
  isOpen?: boolean;
}

const views: readonly [View, ...View[]] = [
  { name: 'cluster', title: 'Cluster', Content: ClusterView },
  { name: 'time', title: 'Time', Content: LiveTimeView },
  { name: 'agents', title: 'Agents', Content: AgentsView },
  { name: 'runs', title: 'Runs', Content: RunsView },
  { name: 'sites', title: 'Sites', Content: SitesView },
  { name: 'what-if', title: 'What if', Content: WhatIfView },
  { name: 'api', title: 'API', Content: ApiView, isOpen: true },
];

function Liveness() {
  if (lost.value !== undefined) return <Status tone="bad">unknown since {timeText(lost.value.sinceMs)}</Status>;
  if (notReady.value !== undefined) return <Status tone="bad">no majority</Status>;
  return <Status tone="good">live from {nodeName(self.value)}</Status>;
}

function Session() {
  if (caller.value === undefined || nodes.value === undefined) return null;
  const { name, role, rights, expires_ms: expiresMs } = caller.value;
  return (
    <div class="row last session">
      <Liveness />
      <span class="muted caller">
        {name}, role {[role, ...rights].join(' + ')}, until {timeText(expiresMs).slice(0, -3)}
      </span>
      <button type="button" onClick={() => logOut()}>
        Log out
      </button>
    </div>
  );
}

function MajorityLost() {
  if (notReady.value === undefined || nodes.value === undefined || lost.value !== undefined) return null;
  return (
    <p class="note bad" role="alert">
      <strong>{nodeName(self.value)} hears no leader with a majority.</strong> The page shows the last known state, and
      offers no actions. <a href={linkTo('cluster')}>See what to do</a>
    </p>
  );
}

/** A view, or what it waits for. An error in one view leaves the others usable. */
function Shown({ view: { Content, isOpen } }: { view: View }) {
  const [error] = useErrorBoundary((thrown) => console.error(thrown));
  if (error) return <p class="note bad">This view failed: {String(error)}. Load the page again.</p>;
  if (isOpen) return <Content />;
  if (token.value === undefined) return <LogIn />;
  return nodes.value === undefined ? <p class="empty">Loading…</p> : <Content />;
}

/** Names the view, for screen readers and in the browser's tab. */
function Title({ view }: { view: View }) {
  const count = problemCount.value;
  useEffect(() => {
    document.title = `${count > 0 ? `(${count}) ` : ''}${view.title} · Conclave`;
  }, [count, view]);
  return <h1 class="visually-hidden">{view.title}</h1>;
}

/** The whole page. */
export function App() {
  const view = views.find(({ name }) => name === address.value.view) ?? views[0];
  const tabs = views.map(({ name, title }) => ({ title, link: linkTo(name), isCurrent: name === view.name }));
  return (
    <>
      <header class="row top">
        <span class="brand">
          <img src="icon.svg" alt="" width={20} height={20} />
          Conclave
        </span>
        <Tabs label="Views" tabs={tabs} />
        <Session />
      </header>
      <main class="stack">
        <Title view={view} />
        <ConnectionLost />
        <MajorityLost />
        <Shown key={view.name} view={view} />
        {token.value !== undefined && <ActionDialogs />}
      </main>
    </>
  );
}

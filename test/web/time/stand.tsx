/// <reference lib="dom" />
// Runs in the browser: shows the view Time alone, for a cluster that the test scripts through `window.stand`.
import '../../../web/parts/theme.css';
import '../../../web/parts/base.css';
import { render } from 'preact';
import { TimeView } from '../../../web/time/time-view.tsx';
import { ScriptedCluster } from './scripted-cluster.ts';

export class Stand {
  readonly opened: string[] = [];
  cluster = new ScriptedCluster(0);

  /** Begins a cluster whose first event was five minutes ago. */
  found(nodes: number, agents: number): void {
    this.cluster = new ScriptedCluster(nodes, Date.now() - 300_000);
    this.cluster.deploy(...Array.from({ length: agents }, (_, at) => `agent-${at + 1}`));
    this.show();
  }

  show(): void {
    const { nodes, events } = this.cluster;
    this.cluster.atMs = Math.max(this.cluster.atMs, Date.now());
    render(
      <main>
        <h1>Time</h1>
        <TimeView nodes={nodes} events={[...events]} onAgent={(id) => this.opened.push(id)} />
      </main>,
      document.body,
    );
  }
}

Object.assign(window, { stand: new Stand() });

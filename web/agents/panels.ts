import type { ComponentType } from 'preact';
import type { Agent } from '../client/answers.ts';
import { nodeName, nodesById, notReady } from '../client/nodes.ts';
import { HistoryPanel } from './history-panel.tsx';
import { MailboxPanel } from './mailbox-panel.tsx';
import { OutputPanel } from './output-panel.tsx';
import { PlacementPanel } from './placement-panel.tsx';
import { RowsPanel } from './rows-panel.tsx';
import { StatePanel } from './state-panel.tsx';
import { TasksPanel } from './tasks-panel.tsx';

/** A tab in the details of an agent. */
interface Panel {
  /** Name in the address. */
  name: string;
  title: string;
  /** `agent`: the agent's id. Headings in a panel begin at `h3`. */
  Content: ComponentType<{ agent: string }>;
  /** Why the panel's request would only wait; undefined if it can be answered. */
  obstacleOf(agent: Agent): string | undefined;
}

const atLeader = (): string | undefined =>
  notReady.value === undefined ? undefined : 'Only a leader can explain a placement, and this node hears none.';

function atHost({ id, status, host, partition, site }: Agent): string | undefined {
  // An agent at a remote site has no host here. Home passes the request on, or says at once why it cannot.
  if (site && status !== 'pending') return undefined;
  if (status === 'pending' || host === null)
    return `${id} runs nowhere, so no node can answer this. Placement says why.`;
  // A branch may answer, also on another node than the host.
  if (notReady.value !== undefined && partition === 'autonomous') return undefined;
  if (nodesById.value.get(host)?.reachable === false) {
    return `Only the host of ${id} can answer this, and ${nodeName(host)} cannot be reached.`;
  }
  return notReady.value === undefined ? undefined : `${id} is fenced: it answers only while its node hears a majority.`;
}

export const panels: readonly Panel[] = [
  // The first one is shown when the address names none.
  { name: 'placement', title: 'Placement', Content: PlacementPanel, obstacleOf: atLeader },
  { name: 'tasks', title: 'Tasks', Content: TasksPanel, obstacleOf: atHost },
  { name: 'state', title: 'State', Content: StatePanel, obstacleOf: atHost },
  { name: 'rows', title: 'Rows', Content: RowsPanel, obstacleOf: atHost },
  { name: 'history', title: 'History', Content: HistoryPanel, obstacleOf: atHost },
  { name: 'output', title: 'Output', Content: OutputPanel, obstacleOf: atHost },
  { name: 'mailbox', title: 'Messages and timers', Content: MailboxPanel, obstacleOf: atHost },
];

import type { ComponentType } from 'preact';
import { HistoryPanel } from './history-panel.tsx';
import { MailboxPanel } from './mailbox-panel.tsx';
import { OutputPanel } from './output-panel.tsx';
import { PlacementPanel } from './placement-panel.tsx';
import { StatePanel } from './state-panel.tsx';
import { TasksPanel } from './tasks-panel.tsx';

/** A tab in the details of an agent. */
interface Panel {
  /** Name in the address. */
  name: string;
  title: string;
  /** `agent`: the agent's id. Headings in a panel begin at `h3`. */
  Content: ComponentType<{ agent: string }>;
}

export const panels: readonly Panel[] = [
  // The first one is shown when the address names none.
  { name: 'placement', title: 'Placement', Content: PlacementPanel },
  { name: 'tasks', title: 'Tasks', Content: TasksPanel },
  { name: 'state', title: 'State', Content: StatePanel },
  { name: 'history', title: 'History', Content: HistoryPanel },
  { name: 'output', title: 'Output', Content: OutputPanel },
  { name: 'mailbox', title: 'Messages and timers', Content: MailboxPanel },
];

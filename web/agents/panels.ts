import type { ComponentType } from 'preact';
import { StatePanel } from './state-panel.tsx';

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
  { name: 'state', title: 'State', Content: StatePanel },
];

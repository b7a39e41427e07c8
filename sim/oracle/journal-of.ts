import { Journal } from '../../node/features/flows/journal/journal.ts';

/** The journal that a restart of the agent would make of this state. */
export function journalOf(agent: string, state: Uint8Array): Journal {
  const journal = new Journal({ agent, type: '', nowMs: () => 0 });
  journal.restore(state);
  journal.endRestore();
  return journal;
}

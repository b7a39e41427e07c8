import type { Report } from '../../node/kernel/interface/effect.ts';

/** The kinds of reports that change whether a member can take agents. */
export const memberChanges: ReadonlySet<string> = new Set([
  'memberJoined',
  'memberDead',
  'memberLeft',
  'memberRemoved',
  'drainBegun',
  'drainUndone',
]);

/** The agents that the entry of a report deletes, or replaces by restored ones. */
export function deletedBy({ kind, details }: Report): string[] {
  const { agent, replaced = [] } = details as { agent: string; replaced?: string[] };
  return kind === 'agentDeleted' ? [agent] : kind === 'agentsRestoring' ? replaced : [];
}

import { decodeConfiguration } from '../../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../../consensus/entry.ts';
import { commandsOf } from './appliers/join-apply.ts';
import { applyOnce, type Decided } from './apply-once.ts';
import type { ClusterState } from './cluster-state.ts';
import { decodeCommand } from './command.ts';

/**
 * Applies the next entry of the log outside of a running node, and returns what its commands decided. The audit lists
 * and the webhook get no events.
 */
export function replayEntry(state: ClusterState, { index, kind, data, reason }: Entry): Decided[] {
  state.raftIndex = index;
  if (kind === entryKinds.configuration) state.configure(decodeConfiguration(data)?.voters ?? [], state.index);
  if (kind !== entryKinds.command) return [];
  const decided: Decided[] = [];
  for (const command of commandsOf(state, decodeCommand(data)))
    decided.push(applyOnce(state, command, state.index, reason));
  return decided;
}

import { decodeConfiguration } from '../../consensus/configuration.ts';
import { type Entry, entryKinds } from '../../consensus/entry.ts';
import type { RequesterLine } from '../kernel/model/requester.ts';
import { firstLogVersion } from '../kernel/model/settings.ts';
import { applyOnce, type Decided } from '../kernel/state/apply-once.ts';
import type { ClusterState } from '../kernel/state/cluster-state.ts';
import { type Command, decodeCommand } from '../kernel/state/command.ts';
import { commandsOf } from '../kernel/state/member-apply.ts';
import { type Apply, rules } from './log-rules.ts';

/**
 * Applies a command from the log by the rules of the program that wrote it, so that an old log leads to the state that the
 * old program had. The entries themselves are never rewritten. The rules depend only on the command and on the state before
 * it, so all nodes agree, whichever entries were committed, compacted or still missing when each of them was migrated.
 *
 * A node could not replay its log into a new snapshot at the start, since it does not know which entries are committed.
 */
export function applyStored(state: ClusterState, command: Command, index: number, requester?: RequesterLine): Decided {
  const apply: Apply = (adapted) => applyOnce(state, adapted, index, requester);
  // A binary encoding has no format, and its commands have the same rules in all releases.
  if (state.modules.commands.get(command.kind)?.codec !== undefined) return apply(command);
  if (command.format !== undefined) {
    state.logVersion = Math.max(state.logVersion, firstLogVersion);
    return apply(command);
  }
  // No old command follows a present one, so this is the first command of an old log.
  if (state.logVersion >= firstLogVersion) state.logVersion = 1;
  const inForce = rules.filter(({ below }) => state.logVersion < below);
  return inForce.reduce<Apply>((next, rule) => (adapted) => rule.apply(state, adapted, next), apply)(command);
}

/**
 * Applies the next entry of the log outside of a running node, and returns what its commands decided. The audit lists
 * and the webhook get no events.
 */
export function replayEntry(state: ClusterState, { index, kind, data, reason }: Entry): Decided[] {
  state.raftIndex = index;
  if (kind === entryKinds.configuration) state.configure(decodeConfiguration(data)?.voters ?? [], state.index);
  if (kind !== entryKinds.command) return [];
  const decided: Decided[] = [];
  for (const command of commandsOf(state, decodeCommand(data, state.modules)))
    decided.push(applyStored(state, command, state.index, reason));
  return decided;
}

import type { Decisions } from '../log/decisions.ts';
import type { LogUpgrade } from '../membership/log-upgrade.ts';
import { logVersionFor } from '../model/settings.ts';
import { codeIn } from '../placement/type-room.ts';
import type { Draft } from '../state-machine/command.ts';
import { versionWith } from '../state-machine/type-version.ts';

type Log = Pick<Decisions, 'state' | 'proposedDrafts'>;

/**
 * To be called before a command is proposed. Raises the version of the log if the command may deploy code that its type
 * still keeps: below that version the code gets a second number, and the numbers decide between `migrate` and `rollback`.
 * Other deployments still allow a downgrade of the nodes. While a member is too old, the version stays as it is.
 */
export function keepVersionNumber(log: Log, logUpgrade: Pick<LogUpgrade, 'raiseUnasked'>, draft: Draft): void {
  const { type, source, isDeployed } = codeIn(draft) ?? {};
  if (log.state.logVersion >= logVersionFor.keptVersions || !isDeployed || source === undefined) return;
  if (type !== undefined && mayReturnTo(log, type, source)) logUpgrade.raiseUnasked('keptVersions');
}

/** Whether the type may keep this source beside its present one, once all proposed commands are applied. */
function mayReturnTo(log: Log, name: string, source: string): boolean {
  const type = log.state.types.get(name);
  let isKept = type !== undefined && versionWith(type, (code) => code.source === source) !== undefined;
  let isPresent = type?.source === source;
  // Other code than the present one is refused during a rollout.
  let isRefused = type?.rollout !== undefined;
  for (const draft of log.proposedDrafts()) {
    if (draft.kind === 'rolloutEnd' && draft.type === name) [isPresent, isRefused] = [false, false];
    const code = codeIn(draft);
    if (code?.type !== name || code.source === undefined) continue;
    isKept ||= code.source === source;
    if (code.isDeployed) isPresent = code.source === source;
  }
  return isKept && !isPresent && !isRefused;
}

import type { Decisions } from '../../../kernel/log/decisions.ts';
import { abandonedAgents } from './pause-apply.ts';

/** Deletions that are on their way to the log at a time. */
const inFlightMax = 64;

/** Deletes the agents of an abandoned restore, and then the rest of it. A new leader goes on with what is left. */
export function clearAbandonedRestore(log: Decisions): void {
  const { restore } = log.state;
  if (!restore?.isAbandoned) return;
  const agents = abandonedAgents(log.state).take(inFlightMax).toArray();
  for (const { id: agent } of agents) log.proposeOnce('abandon', agent, { kind: 'agentDelete', agent });
  if (agents.length === 0) log.proposeOnce('abandon', '', { kind: 'restoreForget', id: restore.id });
}

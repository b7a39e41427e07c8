import { agentPriorityDefault, limits } from '../../kernel/model/settings.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';

/** An agent's priority, 0 to 9; agents of higher priority are placed first. */
export const priorityOf = ({ priority }: Pick<AgentRecord, 'priority'>): number => priority ?? agentPriorityDefault;

/** Agents of the highest priority first, and among equals the oldest, as in the state. */
export function byPriority(agents: Iterable<AgentRecord>): AgentRecord[] {
  const levels: AgentRecord[][] = Array.from({ length: limits.agentPriorityMax + 1 }, () => []);
  for (const agent of agents) levels[priorityOf(agent)]?.push(agent);
  return levels.reverse().flat();
}

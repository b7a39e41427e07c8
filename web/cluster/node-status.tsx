import { agentCounts } from '../client/agents.ts';
import type { ClusterNode } from '../client/answers.ts';
import { lost } from '../client/connection.ts';
import { Status, type Tone } from '../parts/marks.tsx';

export function nodeStateOf({ membership, reachable, drain, health }: ClusterNode): readonly [string, Tone] {
  if (membership === 'left') return ['left', 'plain'];
  if (lost.value !== undefined) return ['unknown', 'warn'];
  if (membership === 'dead') return ['dead', 'bad'];
  if (!reachable) return ['unreachable', 'warn'];
  if (drain !== null) return [drain.done ? 'drained' : 'draining', 'plain'];
  return typeof health?.degraded_since_ms === 'number' ? ['degraded', 'warn'] : ['active', 'good'];
}

export function NodeStatus({ node }: { node: ClusterNode }) {
  const [word, tone] = nodeStateOf(node);
  return <Status tone={tone}>{word}</Status>;
}

export const roleOf = ({ leader, voter }: ClusterNode): string => (leader ? 'leader' : voter ? 'voter' : '');

/** The list of agents follows every event, so its count is newer than that in the node's own row. */
export const agentsOn = ({ id, agents }: ClusterNode): number =>
  agentCounts.value === undefined ? agents : (agentCounts.value.get(id) ?? 0);

/** The last load report of a node that does not answer is out of date. */
export const loadOf = ({ reachable, load }: ClusterNode): ClusterNode['load'] =>
  reachable && lost.value === undefined ? load : null;

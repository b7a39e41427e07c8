import type { AgentSummary } from '../client/answers.ts';
import { lost } from '../client/connection.ts';
import { nodesById, notReady } from '../client/nodes.ts';
import { Status, type Tone } from '../parts/marks.tsx';

type Observed = Pick<AgentSummary, 'status' | 'host' | 'stuck' | 'moving'>;

/** The states by which the page sorts agents: the API's `status`, refined by `stuck`, `moving` and the nodes. */
export const agentTones = {
  active: 'good',
  moving: 'plain',
  recovering: 'warn',
  pending: 'warn',
  paused: 'warn',
  unknown: 'warn',
  'host down': 'bad',
  'crash looping': 'bad',
  stuck: 'bad',
} as const satisfies Record<string, Tone>;

export function stateOf({ status, host, stuck, moving }: Observed): keyof typeof agentTones {
  if (lost.value !== undefined) return 'unknown';
  if (stuck) return 'stuck';
  if (status === 'pending' || status === 'paused') return status;
  if (nodesById.value.get(host ?? '')?.reachable === false) return 'host down';
  // Without a majority the log stands still, and its status of an agent may be long untrue.
  if (notReady.value !== undefined) return 'unknown';
  if (status === 'crash_looping') return 'crash looping';
  return moving ? 'moving' : status;
}

export const AgentStatus = ({ agent }: { agent: Observed }) => (
  <Status tone={agentTones[stateOf(agent)]}>{stateOf(agent)}</Status>
);

import type { AgentSummary } from '../client/answers.ts';
import { Status, type Tone } from '../parts/marks.tsx';

type Observed = Pick<AgentSummary, 'status' | 'stuck' | 'moving'>;

/** The states by which the page sorts agents: the API's `status`, refined by `stuck` and `moving`. */
export const agentTones = {
  active: 'good',
  moving: 'plain',
  recovering: 'warn',
  pending: 'warn',
  'crash looping': 'bad',
  stuck: 'bad',
} as const satisfies Record<string, Tone>;

export function stateOf({ status, stuck, moving }: Observed): keyof typeof agentTones {
  if (stuck) return 'stuck';
  if (status === 'crash_looping') return 'crash looping';
  return moving && status !== 'pending' ? 'moving' : status;
}

export const AgentStatus = ({ agent }: { agent: Observed }) => (
  <Status tone={agentTones[stateOf(agent)]}>{stateOf(agent)}</Status>
);

import { majorityOf } from '../../../consensus/quorum.ts';
import { type Quorum, recoveryQuorumOf } from '../../kernel/model/quorum.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { restoredAtIndexOf } from '../model/agent-loss.ts';

type Sealed = Pick<AgentRecord, 'active' | 'loss' | 'wentOnAt'>;

/**
 * How many holders of the last active epoch the next epoch has to seal. After a recovery of the cluster, these holders
 * may be the rest of a larger set: two of four that acknowledged together need not have the same state, so both are
 * sealed.
 */
export const sealingOf = (agent: Sealed): Quorum =>
  (agent.active?.epoch ?? 0) < (restoredAtIndexOf(agent) ?? 0) ? majorityOf : recoveryQuorumOf;

/**
 * Whether enough holders are available to recover the agent without an operator. An agent that never answered needs
 * none.
 */
export function hasRecoveryQuorum(agent: Sealed, isThere: (node: NodeId) => boolean): boolean {
  const holders = agent.active?.holders ?? [];
  return holders.length === 0 || holders.filter(isThere).length >= sealingOf(agent)(holders.length);
}

import { whySilent } from '../../agents/registry/availability.ts';
import type { Operation } from '../interface/operation.ts';
import { type ConclaveError, errors } from '../model/errors.ts';
import type { ClusterState } from '../state/cluster-state.ts';
import type { Does } from './operation-table.ts';

interface Overdue {
  operation: Operation;
  does: Does;
  ttlMs: number;
  /** How often the operation was sent to a node. */
  tries: number;
  /** Whether this node itself sends the task to its host, or waits until there is one. */
  isToHost: boolean;
  /** Whether earlier tasks of the same key are still ahead. */
  isBehind: boolean;
  /** Whether the operation is a user's task that no node has sent yet, and that no other request waits for. */
  isUnsentTask: boolean;
}

/** What the entry node knew of the cluster; an empty text means nothing. */
interface Knowing {
  cluster: string;
  leader: string;
  isMember: boolean;
}

/**
 * The error for a request whose time is up. A request that was never passed to a node has failed, and so has a read;
 * the outcome of all others is unknown.
 */
export function whyOverdue(
  overdue: Overdue,
  state: ClusterState,
  { cluster, leader, isMember }: Knowing,
): ConclaveError {
  const { operation, does, ttlMs, tries, isToHost, isBehind, isUnsentTask } = overdue;
  if (operation.type === 'task') {
    const why = whySilent(state, operation.agent);
    const what = `Task "${operation.task}" of agent "${operation.agent}"`;
    if (isToHost && isUnsentTask)
      return errors.agentNotReady({ agent: operation.agent, ...(why !== undefined && { why }) });
    const awaitsCreation = tries > 0 && why !== undefined && !state.agents.has(operation.agent);
    if (isToHost || awaitsCreation) return errors.deadlineExceeded({ what, ttlMs, ...(why !== undefined && { why }) });
  }
  // A node that knows no cluster has never sent anything to a leader.
  if (tries === 0 && cluster === '') return errors.notMember({});
  if (tries === 0 && does === 'changesLog' && leader !== '' && !isMember) return errors.notMember({});
  const isForAgent = does === 'readsAgent' || does === 'changesAgent';
  if (isForAgent && (tries === 0 ? leader !== '' : does === 'readsAgent')) {
    const { agent } = operation as Operation & { agent: string };
    const why = isBehind ? 'earlier tasks of the same key are not done yet' : whySilent(state, agent);
    return errors.agentNotReady({ agent, ...(why !== undefined && { why }) });
  }
  // For a read, a leader that does not answer, or that no majority confirms, counts as no leader.
  if (tries === 0 || does === 'readsState') return errors.leaderUnknown({});
  return outcomeUnknown(overdue);
}

/**
 * The error for an unknown outcome. A request with an id that its user chose can be sent again; for all others, the
 * user has to look at the cluster.
 */
export function outcomeUnknown({
  operation,
  does,
  ttlMs,
}: Pick<Overdue, 'operation' | 'does' | 'ttlMs'>): ConclaveError {
  const { type } = operation;
  const hasId = 'request' in operation ? operation.request !== undefined : does !== 'changesLog';
  if (!hasId) return errors.outcomeUnknown({ what: `${type} command` });
  return errors.deadlineExceeded({ what: `The request to ${type}`, ttlMs });
}

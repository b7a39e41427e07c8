import { nodeCodeSource } from '../../../agents/model/node-code.ts';
import { kindOf } from '../../../agents/model/task.ts';
import { hasRecoveryQuorum } from '../../../agents/registry/recovery.ts';
import type { Operation } from '../../../kernel/interface/operation.ts';
import type { Decisions } from '../../../kernel/log/decisions.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { limits } from '../../../kernel/model/settings.ts';
import { whyNoRoomForAgent } from '../../../kernel/state/cluster-limits.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import { blobsType, shardOf } from '../../model/flows/blob-shards.ts';

/**
 * Has the leader create the missing shard that a node writes to, so that a cluster without blobs has none. Returns the
 * answer to the task, which is then sent again; undefined if the operation creates no shard here.
 */
export function createShard(operation: Operation, { decisions }: { decisions: Decisions }): ConclaveError | undefined {
  if (operation.type !== 'task' || kindOf(operation.task).type !== 'command') return undefined;
  const { agent } = operation;
  if (shardOf(agent) === undefined || !decisions.mayLead()) return undefined;
  const { state } = decisions;
  // The request is sent again and again, and each refused command would stay in the log.
  if (!state.isNameTaken(agent) && whyNoRoomForAgent(state, blobsType) === undefined) {
    decisions.proposeOnce('shardCreate', agent, {
      kind: 'agentsCreate',
      agentType: blobsType,
      source: state.types.has(blobsType) ? undefined : nodeCodeSource('blobs', {}),
      name: agent,
      base: agent,
      count: 1,
      strategy: 'least_loaded',
      capabilities: [],
      holders: 3,
      // Other agents need their code from it, so it is placed first and never preempted.
      priority: limits.agentPriorityMax,
    });
  }
  return errors.agentNotReady({ agent });
}

/** Users may delete a shard only when most of its holders are missing. Undefined for any other agent. */
export function whyShardStays(state: ClusterState, agent: string): ConclaveError | undefined {
  const shard = shardOf(agent) === undefined ? undefined : state.agents.get(agent);
  if (shard === undefined || !hasRecoveryQuorum(shard, (node) => state.isAlive(node))) return undefined;
  const reason = `agent: "${agent}" keeps the cluster's blobs, and can be deleted only while it is stuck`;
  return errors.bodyMalformed({ reason });
}

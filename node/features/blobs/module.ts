import { Type } from 'typebox';
import { blobOfSource, largeCodeOf } from '../../agents/model/blob-references.ts';
import { nodeCodeSource } from '../../agents/model/node-code.ts';
import { kindOf } from '../../agents/model/task.ts';
import { hasRecoveryQuorum } from '../../agents/registry/recovery.ts';
import { createSystemAgent } from '../../agents/requests/system-agents.ts';
import type { Operation } from '../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { Module } from '../../kernel/module.ts';
import { defineOperation } from '../../kernel/operation.ts';
import { refuseInLog } from '../../kernel/rpc/conclusion.ts';
import { Id, list, text } from '../../kernel/schema.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { blobsType, isOfBlobs, shardOf } from './protocol.ts';
import { blobErrors } from './shard-client.ts';

/**
 * Has the leader create the missing shard that a node writes to, so that a cluster without blobs has none. Undefined
 * if the operation creates no shard here.
 */
function createShard(log: ReplicatedLog, agent: string, operation: Operation): ConclaveError | undefined {
  const isWrite = operation.type === 'task' && kindOf(operation.task).type === 'command';
  if (!isWrite || shardOf(agent) === undefined || !log.mayLead()) return undefined;
  // Other agents need their code from it, so it is placed first and never preempted.
  const priority = limits.agentPriorityMax;
  return createSystemAgent(log, { agent, agentType: blobsType, source: nodeCodeSource('blobs', {}), priority });
}

/** Users may delete a shard only when most of its replicas are missing. Undefined for any other agent. */
function whyUndeletable(state: ClusterState, agent: string): ConclaveError | undefined {
  const shard = shardOf(agent) === undefined ? undefined : state.agents.get(agent);
  if (shard === undefined || !hasRecoveryQuorum(shard, (node) => state.isAlive(node))) return undefined;
  const reason = `agent: "${agent}" keeps the cluster's blobs, and can be deleted only while it is stuck`;
  return errors.bodyMalformed({ reason });
}

/** The roots of the garbage collection: the blobs of all kept versions of types, and the agents that refer to further ones. */
export function blobRoots({ types, agents, modules }: ClusterState): { blobs: string[]; agents: string[] } {
  const all = [...types.values()];
  const versions = all.flatMap((type) => [type, ...(type.others ?? [])]);
  const referring = all.filter(({ source }) => modules.nodeCodeIn(source)?.refersToBlobs);
  return {
    blobs: versions.flatMap(({ source }) => blobOfSource(source) ?? []),
    agents: referring.flatMap(({ type }) => agents.ofType(type).map(({ id }) => id)).sort(),
  };
}

/** The large code of the present versions of the types that have agents. */
export function largeCodeInUse({ types, agents }: ClusterState): string[] {
  return [...types.values()].flatMap(({ type, source }) => {
    const blob = largeCodeOf(source);
    return blob !== undefined && agents.hasType(type) ? [blob] : [];
  });
}

const declared = {
  name: 'blobs',
  title: 'Types',
  errors: blobErrors,
  operations: {
    blobRoots: defineOperation({
      kind: 'query',
      runsOn: 'self',
      input: {},
      output: Type.Object({ blobs: list(text()), agents: list(Id) }),
    }),
  },
};

/**
 * Keeps large code by its SHA-256, beside the log. A shard is an agent whose rows are its blobs
 * (docs/design/flows.md).
 */
export const blobs: Module<typeof declared> = {
  ...declared,
  systemType: {
    name: blobsType,
    owns: isOfBlobs,
    whyReserved: `"${blobsType}" and its agents keep the cluster's blobs, and the nodes manage them`,
    whyPinned: "it keeps this cluster's blobs",
    isStorage: true,
  },
  nodeCode: {},
  start: ({ log }) => ({
    handle: { blobRoots: () => blobRoots(log.state) },
    createOnUse: (agent, operation) => createShard(log, agent, operation),
    intercept: {
      delete({ agent }, by, done) {
        const error = whyUndeletable(log.state, agent);
        if (error !== undefined) refuseInLog(log, error, by, done);
        return error !== undefined;
      },
    },
  }),
};

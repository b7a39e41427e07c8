import { type NodeCode, nodeCodeOf, nodeCodes } from '../../../agents/model/node-code.ts';
import { isAnswering } from '../../../agents/registry/agent-silence.ts';
import { isInert } from '../../../agents/registry/pauses.ts';
import { type Origin, restoreLimits } from '../../../features/backup/restore/restore.ts';
import type { NodeCodeType } from '../../../kernel/interface/flow-operations.ts';
import { type Check, checkConsistency } from '../../../kernel/interface/operation-check.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';

export const checkNodeCodeTypes: Check = (f) => (nodeCodes.includes(f.code as NodeCode) ? checkConsistency(f) : 'code');

/** A full list of earlier incarnations may have lost its first entries. */
const firstCreatedOf = ({ formerly }: Origin): number =>
  formerly.length < restoreLimits.formerlyMax ? (formerly[0] ?? 0) : 0;

/** The types that run this part of the node's program. All nodes list the agents of a type in the same order. */
export function nodeCodeTypes(state: ClusterState, code: NodeCode): NodeCodeType[] {
  const types = [...state.types.values()].filter(({ source }) => nodeCodeOf(source) === code);
  return types.map(({ type, source }) => ({
    type,
    source,
    agents: state.agents
      .ofType(type)
      .map((agent) => ({
        id: agent.id,
        created: agent.created,
        ...(agent.origin && { firstCreated: firstCreatedOf(agent.origin) }),
        ...(state.closedAgents.has(agent.id) && { isClosed: true as const }),
        ...(isInert(agent) && { isInert: true as const }),
        host: isAnswering(state, agent) ? agent.placement?.host : undefined,
      }))
      .sort((a, b) => a.created - b.created || (a.id < b.id ? -1 : 1)),
  }));
}

import { limits } from '../../kernel/model/settings.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { typesBeyondLimit } from '../model/system-types.ts';
import { oldestUnused } from './type-version.ts';

/** The number of agents that the cluster has at most, with the deleted ones that are not gone yet. */
export const agentsMaxOf = ({ quotas }: ClusterState): number => quotas.agentsMax ?? limits.agentsMax;

/** The number of agent types that the cluster keeps at most, once it has the `wanted` ones. */
export function typesMaxOf({ quotas, types }: ClusterState, ...wanted: string[]): number {
  const beyond = typesBeyondLimit().filter((type) => types.has(type) || wanted.includes(type));
  return (quotas.typesMax ?? limits.typesMax) + beyond.length;
}

/** The number of agents that may still be created. */
export const capacityForAgents = (state: ClusterState): number =>
  agentsMaxOf(state) - state.agents.size - state.deletedAgents.size;

/** The limit for which the log would refuse one more agent of a type; undefined when there is room. */
export function whyNoCapacityForAgent(state: ClusterState, type: string): string | undefined {
  if (capacityForAgents(state) < 1) return `the cluster has reached its limit of ${agentsMaxOf(state)} agents`;
  const hasCapacity =
    state.types.has(type) || state.types.size < typesMaxOf(state, type) || oldestUnused(state) !== undefined;
  return hasCapacity ? undefined : 'the cluster has reached its limit of agent types';
}

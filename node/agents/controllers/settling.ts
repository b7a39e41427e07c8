import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { HolderBoard } from './holder-board.ts';

/**
 * Says what a node that has started still has to receive before another node may be stopped; undefined when it has
 * settled. Only the leader can tell. Agents that wait for something else, such as a dead node or a correction of their
 * code, do not count: a readiness probe that depended on them would take healthy nodes out of service. The text
 * names no agent, as it is shown without a token.
 */
export function whyUnsettled(state: ClusterState, holders: HolderBoard, node: NodeId): string | undefined {
  if (!state.isAlive(node)) return 'it is no living member';
  for (const agent of state.agents.values()) {
    const why = whyWaits(state, holders, node, agent);
    if (why !== undefined) return `an agent ${why}`;
  }
  return undefined;
}

function whyWaits(state: ClusterState, holders: HolderBoard, node: NodeId, agent: AgentRecord): string | undefined {
  const { placement, active, crashLoop, gaveWay } = agent;
  if (placement === undefined || active === undefined || !state.stands(placement)) return undefined;
  if (crashLoop !== undefined || gaveWay !== undefined || holders.stuck(agent) !== undefined) return undefined;
  if (!placement.holders.includes(node)) {
    const living = placement.holders.filter((holder) => state.isAlive(holder)).length;
    return living < agent.holdersWanted && !state.isDraining(node) ? 'lacks a replica' : undefined;
  }
  if (active.epoch !== placement.epoch) return 'is being recovered';
  const isCopied = holders.lacking(agent).some((holder) => holder.node === node && !holder.isFull);
  return isCopied ? 'is being copied to this node' : undefined;
}

import { limits } from '../../kernel/model/settings.ts';
import { whyNoRoomForAgent } from '../../kernel/state/cluster-limits.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/member-name.ts';
import { isPaused, whyPaused } from './pauses.ts';
import { hasRecoveryQuorum } from './recovery.ts';

/** Whether the agent's latest placement became active, and its host has not died or restarted since. */
export const isActive = (state: ClusterState, { placement, active }: AgentRecord): boolean =>
  placement !== undefined && active?.epoch === placement.epoch && state.stands(placement);

/** Whether the agent is on no node: it is new, was preempted, or its host is gone and no other node can take it. */
export const isPending = (state: ClusterState, { placement, gaveWay, decision }: AgentRecord): boolean =>
  placement === undefined ||
  gaveWay !== undefined ||
  (decision !== undefined && decision.node === undefined && !state.stands(placement));

/** Whether the agent should answer tasks now, according to the log. */
export const isAnswering = (state: ClusterState, agent: AgentRecord): boolean =>
  agent.crashLoop === undefined && agent.sealedFor === undefined && !isPaused(state, agent) && isActive(state, agent);

/** Whether the agent cannot start until one of its missing holders is back. */
const isStuck = (state: ClusterState, agent: AgentRecord): boolean =>
  !isActive(state, agent) && agent.active !== undefined && !hasRecoveryQuorum(agent, (node) => state.isAlive(node));

/** Whether the agent is active, or lacks neither a node nor holders to become so. */
export const canBecomeActive = (state: ClusterState, agent: AgentRecord): boolean =>
  agent.placement !== undefined && agent.gaveWay === undefined && !isStuck(state, agent);

/**
 * Why an agent answers no tasks now, according to the log; undefined when it should answer. The text has no full stop
 * and at most `limits.reasonLengthMax` characters.
 */
export function whySilent(state: ClusterState, id: string): string | undefined {
  return reasonOf(state, id)?.slice(0, limits.reasonLengthMax);
}

function whyNotCreated(state: ClusterState, id: string): string | undefined {
  const type = state.modules.systemTypeOf(id);
  return type && (state.pause.whyIncomplete() ?? whyNoRoomForAgent(state, type.name));
}

function reasonOf(state: ClusterState, id: string): string | undefined {
  const agent = state.agents.get(id);
  if (agent === undefined) return whyNotCreated(state, id);
  const { active, crashLoop, reason } = agent;
  if (active !== undefined && isStuck(state, agent)) {
    const missing = active.holders.filter((node) => !state.isAlive(node));
    const names = missing.map((node) => nameOf(state, node)).join(', ');
    return `it is stuck, because most of its holders are missing (${names}), and continues when one is back; see "conclave agent ${id}"`;
  }
  if (agent.sealedFor !== undefined) return 'it is moving between home and a site';
  if (crashLoop !== undefined) return `it has failed ${crashLoop.failures} times in a row: ${crashLoop.reason}`;
  if (isActive(state, agent) || active === undefined) {
    const paused = whyPaused(state, agent);
    if (paused !== undefined || active !== undefined) return paused;
  }
  return isPending(state, agent) ? `it has no node: ${reason}` : `it is being recovered: ${reason}`;
}

import { limits } from '../../kernel/model/settings.ts';
import type { Gate } from '../../kernel/registry.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import { whyNoCapacityForAgent } from './cluster-limits.ts';
import { hasRecoveryQuorum } from './recovery.ts';

/** True from the begin of a whole restore until it is resumed or abandoned. The cluster creates no other agents meanwhile. */
export const isClusterPaused = ({ pause }: ClusterState): boolean => pause.whyPaused() !== undefined;

/** Whether a restored agent waits for its resumption. Storage agents never do: reads of paused agents depend on them. */
export const isPaused = (state: ClusterState, { id, pause }: AgentRecord): boolean =>
  (pause !== undefined || isClusterPaused(state)) && !state.modules.systemTypeOf(id)?.isStorage;

/** A paused copy is not addressed by its type or its topics, so the original's cluster behaves as without the copy. */
export const isInert = ({ pause }: AgentRecord): boolean => pause === 'copy';

/** Why the restored cluster is paused, and how to continue; undefined if it is not paused. */
export const whyClusterPaused = ({ pause }: ClusterState): string | undefined => pause.whyPaused();

/**
 * Why none of the agent's code may run, and how to continue; undefined if the code may run. Such an agent is placed and
 * replicated, and its state can be read. It takes no step, and its timers and messages wait.
 *
 * Appliers must use `isPaused`: logs of earlier releases have entries about agents that ran without their secrets.
 */
export function whyPaused(state: ClusterState, agent: AgentRecord): string | undefined {
  if (isPaused(state, agent))
    return (
      whyClusterPaused(state) ??
      `it is paused after its restore: "conclave restore --resume --agent ${agent.id}" lets it run`
    );
  for (const gate of gatesOf(state)) {
    const reason = gate.whyWaiting(state, agent);
    if (reason !== undefined) return reason;
  }
  return undefined;
}

const gatesOf = ({ modules }: ClusterState) => modules.gates as readonly Gate<ClusterState, AgentRecord>[];

/** The parts of the state, besides an agent's record, whose replacement may change the answer of `whyPaused`. */
export const pauseInputs = (state: ClusterState): unknown[] => [
  whyClusterPaused(state),
  ...gatesOf(state).flatMap((gate) => gate.inputs(state)),
];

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

/** Whether the agent cannot start until one of its missing replicas is back. */
const isStuck = (state: ClusterState, agent: AgentRecord): boolean =>
  !isActive(state, agent) && agent.active !== undefined && !hasRecoveryQuorum(agent, (node) => state.isAlive(node));

/** Whether the agent is active, or lacks neither a node nor replicas to become so. */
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
  return type && (state.pause.whyIncomplete() ?? whyNoCapacityForAgent(state, type.name));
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

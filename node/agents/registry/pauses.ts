import type { Gate } from '../../kernel/registry.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';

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

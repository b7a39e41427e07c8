import { type ConclaveError, errors } from '../../kernel/model/errors.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Command, CommandKind } from '../../kernel/state/command.ts';
import { findDuplicateRequest } from '../model/duplicate-requests.ts';
import { agentErrors } from '../model/errors.ts';
import type { PlanCommand, PlannedMove, PlanToApply } from '../model/plan.ts';

/** Commands that outdate plans, since they change the available nodes, the agents or where the agents are. */
const outdating: ReadonlySet<CommandKind> = new Set<CommandKind>([
  'memberJoin',
  'memberDead',
  'memberLeft',
  'memberRemove',
  'drainBegin',
  'drainUndo',
  'agentsCreate',
  'agentsRestore',
  'agentPlace',
  'agentsSeat',
  'groupAdopt',
  'agentDelete',
  'agentRecover',
  'migrationBegin',
  'migrationFail',
  'migrationCancel',
  'planApply',
  'clusterRecovered',
]);

/** Why a plan that was made for a log index may not be carried out any more; undefined when it may. */
export function whyOutdated(state: ClusterState, version: number | undefined): ConclaveError | undefined {
  const { placedIndex } = state;
  if (version === undefined || placedIndex <= version) return undefined;
  return agentErrors.planOutdated({ version, index: placedIndex });
}

/** Records the moves of a plan. Returns an error, and changes nothing, if the plan cannot be carried out. */
export function takePlan(state: ClusterState, plan: PlanToApply, drains: boolean): ConclaveError | undefined {
  const { version, moves } = plan;
  const before = findDuplicateRequest(state.requests, plan);
  // A repeated request takes effect once.
  if (before !== undefined) return before.error;
  const outdated = whyOutdated(state, version);
  if (outdated !== undefined) return outdated;
  const planned: [string, PlannedMove][] = [];
  for (const { agent, to } of moves) {
    const from = state.agents.get(agent)?.placement?.host;
    if (from === undefined) return agentErrors.agentUnknown({ agent });
    if (!state.members.has(to)) return errors.nodeUnknown({ node: to });
    planned.push([agent, { from, to, drains }]);
  }
  // The new plan replaces what an earlier plan left undone.
  state.plannedMoves.clear();
  for (const [agent, move] of planned) state.plannedMoves.set(agent, move);
  state.rememberRequest(plan, []);
  return undefined;
}

export const planAppliers = {
  planApply(state: ClusterState, plan: PlanCommand): Applied {
    const { version, moves } = plan;
    if (moves.length === 0) return refuse('the plan moves nothing');
    const error = takePlan(state, plan, false);
    if (error !== undefined) return { ok: false, error };
    const count = `${moves.length} ${moves.length === 1 ? 'agent is' : 'agents are'}`;
    return accepted('planApplied', `${count} to move as planned at index ${version}`, { version, moves: moves.length });
  },
};

/**
 * Called after each command: records whether it outdates plans, and drops planned moves that are no longer possible.
 */
export function notePlans(state: ClusterState, command: Command, index: number, applied: Applied): void {
  // A planned move is not retried once it has begun or was refused, unless another decision about the agent came
  // first.
  const isOver = applied.ok || applied.error.code !== 'agentBusyMoving';
  if (command.kind === 'migrationBegin' && isOver) state.plannedMoves.delete(command.agent);
  if (!applied.ok || !outdating.has(command.kind)) return;
  state.placedIndex = index;
  for (const [agent, move] of state.plannedMoves) if (!stands(state, agent, move)) state.plannedMoves.delete(agent);
}

const stands = (state: ClusterState, agent: string, { from, to, drains }: PlannedMove): boolean =>
  state.agents.get(agent)?.placement?.host === from &&
  state.isAlive(to) &&
  !state.isDraining(to) &&
  (!drains || state.isDraining(from));

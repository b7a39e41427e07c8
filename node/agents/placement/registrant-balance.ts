import { Planner } from '../../../strategies/planner/planner.ts';
import { type Move, type MoveCost, planRebalance, type RebalanceRules } from '../../../strategies/planner/rebalance.ts';
import { Scales } from '../../../strategies/planner/scales.ts';
import type { Registrant } from '../../features/registrants/registrant.ts';
import { registrantCandidate, registrantProfile } from '../../features/registrants/remote-placement.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import { registrantNeedOf } from '../model/remote-spec.ts';

const activeIn = ({ registrants }: ClusterState): Registrant[] =>
  [...registrants.values()].filter(({ state }) => state === 'active');

/** The active registrants by their reservations in the log. */
export const registrantScales = (state: ClusterState, among: readonly Registrant[] = activeIn(state)): Scales =>
  new Scales(among.map((each) => registrantCandidate(each, state.reservations.onRegistrant(each.id))));

const isPreferred = 'are in their preferred container';

/**
 * Plans the moves that even out remote agents over the active registrants, by the rules that apply to nodes. An unhealthy
 * registrant is left out: it keeps its agents and gets no others.
 */
export function planRegistrantMoves(
  state: ClusterState,
  isHealthy: (registrant: string) => boolean,
  costs: () => (agent: string) => MoveCost,
  rules: RebalanceRules,
): Move[] {
  const healthy = activeIn(state).filter(({ id }) => isHealthy(id));
  if (healthy.length < 2 || registrantScales(state, healthy).isWithin(rules.startAt)) return [];
  const planner = new Planner();
  const preferring = new Set<string>();
  for (const registrant of healthy) {
    planner.setNode(registrantProfile(registrant));
    for (const { id, type, remote, migration } of state.agents.named(
      state.reservations.onRegistrant(registrant.id).agentIds,
    )) {
      // An agent that is being moved counts only in its next registrant.
      if (remote === undefined || (migration?.registrant ?? registrant.id) !== registrant.id) continue;
      planner.reserve(id, registrant.id, registrantNeedOf(type, remote));
      if ([registrant.id, registrant.name].includes(remote.preferredContainer ?? '')) preferring.add(id);
    }
  }
  const costOf = costs();
  const stays = { costS: 0, stays: { why: isPreferred, counted: isPreferred } };
  return planRebalance(planner, (agent) => (preferring.has(agent) ? stays : costOf(agent)), rules).moves;
}

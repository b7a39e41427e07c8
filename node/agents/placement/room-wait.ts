import { whyInfeasible } from '../../../strategies/feasibility.ts';
import type { Need } from '../../../strategies/need.ts';
import { Usage } from '../../../strategies/usage.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { needOf } from '../model/constraints.ts';
import { waitsForOthers } from '../registry/group-apply.ts';
import { candidateOf } from '../registry/reservations.ts';
import { isStranded } from './placement.ts';

/**
 * Counts the agents that wait for room: no member has room for them, and an empty node like one of the living members
 * would have. More nodes do not help an agent that needs a capability which no member has, is larger than any node, is
 * bound to one node, or runs in a registrant. Only the replicated state counts, so all nodes find the same number.
 */
export function countWaitingForRoom(state: ClusterState): number {
  const waiting = withoutNode(state).filter(({ remote }) => remote === undefined);
  if (waiting.length === 0) return 0;
  const members = state.alive();
  const present = members.map((member) => candidateOf(member, state.reservations.on(member.node)));
  const added = members.map(({ profile }) => candidateOf({ node: '', profile: { ...profile, name: '' } }, new Usage()));
  const fits = new Map<Need, { now: boolean; onAdded: boolean }>();
  return waiting.filter((agent) => {
    const need = needOf(agent);
    const takes = (candidate: (typeof present)[number]): boolean => whyInfeasible(candidate, need) === undefined;
    const fit = fits.get(need) ?? { now: present.some(takes), onAdded: added.some(takes) };
    fits.set(need, fit);
    // Room for one agent of a set that is placed together is not enough.
    return fit.onAdded && (!fit.now || waitsForOthers(agent));
  }).length;
}

/** The agents for which the leader has found no node. */
function withoutNode(state: ClusterState): AgentRecord[] {
  const { agents } = state;
  const lostHosts = [...agents.countsByHost.keys()].filter((node) => !state.isAlive(node));
  return [...new Set([...agents.unsettled(), ...agents.on(lostHosts)])].filter((agent) => {
    const { placement, gaveWay, decision } = agent;
    if (decision === undefined || decision.node !== undefined) return false;
    return placement === undefined || gaveWay !== undefined || isStranded(state, agent);
  });
}

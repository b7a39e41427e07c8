import { Planner } from '../../../strategies/planner/planner.ts';
import type { NodeProfile } from '../../../strategies/planner/slot.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import type { ClusterState, Member } from '../../kernel/state/cluster-state.ts';
import { offerOf } from '../../kernel/state/offer.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { needAt, type Placed, placesOf } from '../registry/reservations.ts';
import { loadOf } from './placement.ts';

/** A node without the agents on it, as this node sees it. */
export function profileSeen(
  { node, profile, drain }: Member,
  loads: LoadBoard,
  silent: boolean,
  degraded = false,
): NodeProfile {
  const { name, site, machine, capabilities, agentsMax } = profile;
  return {
    node,
    name,
    site,
    machine,
    capabilities,
    agentsMax,
    draining: drain !== undefined,
    silent,
    degraded,
    ...offerOf(profile),
    ...loadOf(loads, node),
  };
}

/** Suffix for the target of a move; no agent's name contains it. */
const targetMark = '>';

/**
 * The name of an agent's reservation on a node. A planner knows one node for each name, and an agent that is being
 * moved has two.
 */
export const nameAt = ({ id, placement }: Placed, node: NodeId): string =>
  placement === undefined || placement.host === node ? id : `${id}${targetMark}`;

export function reserve(planner: Planner, agent: Placed): void {
  for (const node of placesOf(agent)) planner.reserve(nameAt(agent, node), node, needAt(agent, node));
}

export function release(planner: Planner, agent: Placed): void {
  for (const node of placesOf(agent)) planner.release(nameAt(agent, node));
}

/**
 * Creates a separate planner with the living nodes and all reservations in the log, to try out changes without an
 * effect on anything else. The time that this takes grows with the number of agents.
 */
export function plannerInputOf(
  state: ClusterState,
  loads: LoadBoard,
  isSilent: (node: NodeId) => boolean = () => false,
): Planner {
  const planner = new Planner();
  for (const member of state.alive()) planner.setNode(profileSeen(member, loads, isSilent(member.node)));
  for (const agent of state.agents.values()) reserve(planner, agent);
  return planner;
}

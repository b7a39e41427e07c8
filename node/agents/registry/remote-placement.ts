import type { Candidate } from '../../../strategies/candidate.ts';
import { whyInfeasible } from '../../../strategies/feasibility.ts';
import { reasonText } from '../../../strategies/reason.ts';
import type { AgentSpec } from '../../agents/model/agent-spec.ts';
import { withUsage } from '../../agents/registry/reservations.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { type PlacementTarget, type RemoteSpec, remoteNeedOf, remoteSpecOf } from '../model/placement-target.ts';

/** The name of a target for people; its id if the log no longer knows it. */
export const targetName = (state: ClusterState, id: string): string => state.placementTargets.get(id)?.name ?? id;

/** A target as the strategies see it, with the agents that have reservations there. */
export const targetCandidate = ({ placementTargets, reservations }: ClusterState, target: PlacementTarget): Candidate =>
  withUsage({ ...placementTargets.profileOf(target), agents: 0, holdsState: false }, reservations.onTarget(target.id));

/** Why a target cannot take an agent with these requirements, according to the log; undefined when it can. */
export function whyUnfit(state: ClusterState, agent: AgentRecord, wanted: RemoteSpec, target: PlacementTarget) {
  const { reservations } = state;
  const reason = reservations.supposing({ without: [agent] }, () =>
    whyInfeasible(targetCandidate(state, target), remoteNeedOf(agent.type, wanted)),
  );
  return reason && reasonText(reason);
}

/**
 * Why an agent may not run in a target with that host at this log index; undefined when it may. `wanted`: its
 * requirements there.
 */
export function whyNotInTarget(
  state: ClusterState,
  agent: AgentRecord,
  wanted: RemoteSpec | undefined,
  { host, registrant: id }: { host: NodeId; registrant?: string | undefined },
): string | undefined {
  if (wanted === undefined) return id === undefined ? undefined : 'only remote agents run in containers that register';
  const target = state.placementTargets.get(id ?? '');
  if (target === undefined) return 'its container is not registered';
  const { name, via } = target;
  if (target.state !== 'active') return `container ${name} is ${target.state}`;
  if (!via.includes(host)) return `${nameOf(state, host)} does not reach container ${name}`;
  const { placement, gaveWay } = agent;
  const isThere = placement?.registrant === id && placement?.lost === undefined && gaveWay === undefined;
  const unfit = isThere && wanted === agent.remote ? undefined : whyUnfit(state, agent, wanted, target);
  return unfit && `container ${name} ${unfit}`;
}

/** Why agents with this declaration cannot be remote; undefined when they can. */
export function whyNotRemote({ together, preempts, partition }: AgentSpec): string | undefined {
  if (partition === 'autonomous') return 'remote agents cannot be autonomous: leases of containers need a majority';
  return together === true || preempts === true
    ? 'remote agents cannot be placed together and cannot preempt others'
    : undefined;
}

/** The programs of two protocols do not understand each other's states, so an agent keeps the first one that ran it. */
export function withProtocol(state: ClusterState, { remote, placement }: AgentRecord): Pick<AgentRecord, 'remote'> {
  if (remote === undefined || remote.protocol !== undefined) return {};
  const protocol = state.placementTargets.get(placement?.registrant ?? '')?.protocol;
  return { remote: remoteSpecOf({ ...remote, protocol }) };
}

import { filters, whyInfeasible } from '../../../strategies/feasibility.ts';
import { reasonText } from '../../../strategies/reason.ts';
import { limits } from '../../kernel/model/settings.ts';
import { type Applied, accepted, refuse } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import {
  type AgentSpec,
  agentSpecOf,
  type GroupCommand,
  type GroupCondition,
  type GroupMark,
  type GroupRecord,
  type GroupSpec,
} from '../model/agent-spec.ts';
import { neededCapabilities } from '../model/agent-type.ts';
import type { Clearance } from '../model/branch.ts';
import { needOf } from '../model/constraints.ts';
import { agentErrors } from '../model/errors.ts';
import type { HostNeeds } from '../model/migration.ts';
import { remoteNeeds } from '../model/placement-target.ts';
import { whyUnfit } from './remote-placement.ts';
import { candidateOf } from './reservations.ts';
import { codeIn, versionOf } from './type-version.ts';

type GroupCommandOf<K extends GroupCommand['kind']> = Extract<GroupCommand, { kind: K }>;

const unknown = (group: string): Applied => ({ ok: false, error: agentErrors.groupUnknown({ group }) });

/** The part of a group's declaration that its agents adopt when it changes, as text to compare. */
function needsText(spec: AgentSpec): string {
  const { agentType: _, partition: _partition, together: _together, ...needs } = agentSpecOf(spec);
  return JSON.stringify(needs);
}

/** The fields of an agent's record once the agent has adopted what its group needs. */
export function needsFor(
  state: ClusterState,
  agent: AgentRecord,
  group: GroupRecord,
): Partial<AgentRecord> & HostNeeds {
  const { strategy, constraints, holders: holdersWanted, topics = [], priority, preempts } = group;
  const capabilities = neededCapabilities(group.capabilities, codeIn(state, agent.type, versionOf(agent)) ?? {});
  const mark = { name: group.group, since: group.since };
  const remote = agent.remote && remoteNeeds({ ...agent.remote, capabilities, constraints });
  return { strategy, capabilities, constraints, ...remote, holdersWanted, topics, priority, preempts, group: mark };
}

/** An outdated agent as it will be with the current needs of its group; undefined for all other agents. */
export function withNewNeeds(state: ClusterState, agent: AgentRecord): AgentRecord | undefined {
  const group = state.groups.get(agent.group?.name ?? '');
  if (group === undefined || group.since === agent.group?.since) return undefined;
  return { ...agent, ...needsFor(state, agent, group) };
}

/**
 * What a move on behalf of the agent's group requires of its target, or why that is not known; undefined for all other
 * moves. The agent adopts the other needs of the group by `groupAdopt` once it is there.
 */
export function needsOnMove(
  state: ClusterState,
  agent: AgentRecord,
  since: number | undefined,
): HostNeeds | string | undefined {
  if (since === undefined) return undefined;
  const group = state.groups.get(agent.group?.name ?? '');
  if (group?.since !== since) return changedMeanwhile;
  const { capabilities, constraints, remote } = needsFor(state, agent, group);
  return { capabilities, constraints, ...(remote && { remote }) };
}

const changedMeanwhile = 'its group was changed meanwhile';

/** Why an agent cannot adopt the needs of its group on its current host; undefined when it can. */
export function whyNotHere(state: ClusterState, agent: AgentRecord, group: GroupRecord) {
  const { placement, migration, gaveWay } = agent;
  if (migration !== undefined) return 'is on its way to another node';
  const { remote } = needsFor(state, agent, group);
  if (remote !== undefined) {
    const registrant =
      placement?.lost === undefined ? state.placementTargets.get(placement?.registrant ?? '') : undefined;
    const unfit = registrant && whyUnfit(state, agent, remote, registrant);
    return unfit && `runs it in a container that ${unfit}`;
  }
  const host = gaveWay === undefined && placement ? state.members.get(placement.host) : undefined;
  if (host === undefined) return undefined;
  // The agent is going to leave a host that is lost; until then no port there may be counted twice.
  const isAsked = (code: string): boolean => (host.membership === 'alive' ? code !== 'draining' : code === 'port');
  const among = filters.filter(({ code }) => isAsked(code));
  const need = needOf({ ...agent, ...needsFor(state, agent, group) });
  const reason = state.reservations.without(agent, () =>
    whyInfeasible(candidateOf(host, state.reservations.on(host.node)), need, among),
  );
  return reason && reasonText(reason);
}

/** Why a group may not be reduced to so few agents; undefined when it may. A repeated command is accepted. */
function whyNotFewer({ group, replicas: known }: GroupRecord, replicas: number, ifReplicas = known) {
  if (known === ifReplicas || replicas >= known) return undefined;
  return { ok: false as const, error: agentErrors.groupChanged({ group, ifReplicas, replicas: known }) };
}

/** Why the declaration of a group is refused; undefined when it is valid. */
export function whyNotGroup(state: ClusterState, spec: GroupSpec & GroupCondition): Applied | undefined {
  const { group, agentType, replicas, partition, ifReplicas } = spec;
  const known = state.groups.get(group);
  if (known === undefined) {
    return state.groups.size < limits.groupsMax ? undefined : refuse('the cluster has reached its limit of groups');
  }
  const changed = whyNotFewer(known, replicas, ifReplicas);
  if (changed !== undefined) return changed;
  const isSame = known.agentType === agentType && (known.partition ?? 'fenced') === (partition ?? 'fenced');
  if (isSame || state.agents.countOfGroup(group) === 0) return undefined;
  const has = `${known.agentType}, ${known.partition ?? 'fenced'}`;
  return refuse(`the agents of group ${group} are ${has}, which cannot change; use another group for the others`);
}

/** Why agents may not be created for a group at this log index; undefined when they may, or belong to no group. */
export function whyNotGrow(state: ClusterState, mark: GroupMark | undefined, count: number): Applied | undefined {
  if (mark === undefined) return undefined;
  const group = state.groups.get(mark.name);
  if (group === undefined) return unknown(mark.name);
  if (group.since !== mark.since) return refuse(`group ${mark.name} was changed meanwhile`);
  const length = state.agents.countOfGroup(mark.name);
  if (length + count <= group.replicas) return undefined;
  return refuse(`group ${mark.name} should have ${group.replicas} agents, and has ${length}`);
}

/** Why an agent may not be deleted as surplus of its group; undefined when it may, or when a user deletes it. */
export function whyNotShrink(state: ClusterState, agent: AgentRecord, surplusOf: string | undefined) {
  if (surplusOf === undefined) return undefined;
  const group = state.groups.get(surplusOf);
  const isTooMany = agent.group?.name === surplusOf && state.agents.countOfGroup(surplusOf) > (group?.replicas ?? 0);
  return isTooMany ? undefined : refuse(`group ${surplusOf} no longer has too many agents`);
}

/**
 * The agents that a group loses when it is scaled down to `replicas`. Those that are already surplus belong to an earlier
 * deletion.
 */
export function beyond(state: ClusterState, group: string, replicas: number, ifReplicas?: number): AgentRecord[] {
  const known = state.groups.get(group)?.replicas ?? 0;
  const shrinks = replicas < known && (ifReplicas ?? known) === known;
  return shrinks ? state.agents.ofGroup(group).slice(replicas, known) : [];
}

/** See `NodeCode.retires`. */
export const retires = ({ groups, types, modules }: ClusterState, group: string): boolean =>
  modules.nodeCodeIn(types.get(groups.get(group)?.agentType ?? '')?.source)?.retires === true;

type Resizing = Pick<GroupSpec, 'group' | 'replicas'> & { cleared?: Clearance | undefined };

/**
 * Takes the agents that a group is about to lose out of it, if they retire. A command without a clearance is forced, and
 * leaves them to be deleted. Returns the end of the event's text.
 */
function retireSurplus(state: ClusterState, { group, replicas, cleared }: Resizing, index: number): string {
  const surplus = cleared !== undefined && retires(state, group) ? beyond(state, group, replicas) : [];
  for (const agent of surplus)
    state.changeAgent(agent, { group: undefined, topics: undefined, together: undefined, retiredAt: index });
  if (surplus.length === 0) return '';
  const who = surplus.length === 1 ? `${surplus[0]?.id} retires` : `${surplus.length} agents retire`;
  return `; ${who}, and will be deleted when empty`;
}

/** Removes a deleted group together with its last agent. */
export function forgetGroup(state: ClusterState, { group }: AgentRecord): void {
  const known = state.groups.get(group?.name ?? '');
  if (known?.isLeaving === true && state.agents.countOfGroup(known.group) === 0) state.groups.delete(known.group);
}

/** Applies the commands about groups. Deterministic, like `apply`. */
export const groupAppliers = {
  groupScale(state: ClusterState, command: GroupCommandOf<'groupScale'> & Resizing, index: number): Applied {
    const { group, replicas, ifReplicas } = command;
    const known = state.groups.get(group);
    if (known === undefined || known.isLeaving === true) return unknown(group);
    const changed = whyNotFewer(known, replicas, ifReplicas);
    if (changed !== undefined) return changed;
    const retiring = retireSurplus(state, command, index);
    state.groups.set(group, { ...known, replicas });
    return accepted('groupSet', `group ${group} should have ${replicas} agents, not ${known.replicas}${retiring}`, {
      group,
      replicas,
    });
  },

  groupDelete(state: ClusterState, { group, ifReplicas }: GroupCommandOf<'groupDelete'>): Applied {
    const known = state.groups.get(group);
    if (known === undefined) return unknown(group);
    const changed = whyNotFewer(known, 0, ifReplicas);
    if (changed !== undefined) return changed;
    const agents = state.agents.countOfGroup(group);
    if (agents === 0) state.groups.delete(group);
    else state.groups.set(group, { ...known, replicas: 0, isLeaving: true });
    return accepted('groupDeleted', `group ${group} is deleted, with its ${agents} agents`, { group, agents });
  },

  groupAdopt(state: ClusterState, { agent: id, since }: GroupCommandOf<'groupAdopt'>): Applied {
    const agent = state.agents.get(id);
    const group = state.groups.get(agent?.group?.name ?? '');
    if (agent === undefined || group?.since !== since) return refuse(changedMeanwhile);
    const why = whyNotHere(state, agent, group);
    if (why !== undefined) return refuse(`its host ${why}`);
    // The reservation was made for the agent's previous requirements.
    const seat = agent.placement === undefined ? { seat: undefined } : {};
    state.changeAgent(agent, { ...needsFor(state, agent, group), ...seat });
    return accepted(
      'agentAdopted',
      `${id} has the requirements of group ${group.group}`,
      { agent: id, group: group.group },
      [id],
    );
  },

  agentsSeat(state: ClusterState, { seats }: GroupCommandOf<'agentsSeat'>): Applied {
    const before = seats.flatMap(({ agent }) => state.agents.get(agent) ?? []);
    const areTogether = before.some(({ together }) => together === true);
    // Reservations are released first, since other agents of the same command may need the capacity.
    for (const agent of before) if (agent.seat !== undefined) state.changeAgent(agent, { seat: undefined });
    const reserved: string[] = [];
    for (const seat of seats) {
      const agent = state.agents.get(seat.agent);
      const why = agent === undefined ? 'there is no such agent' : whyNotReserved(state, agent, seat);
      if (why !== undefined && areTogether) {
        for (const each of before) state.changeAgent(each, {});
        return refuse(`${seat.agent} has no room: ${why}`);
      }
      if (agent === undefined || why !== undefined || seat.node === '') continue;
      state.changeAgent(agent, { seat: seat.node });
      reserved.push(agent.id);
    }
    const isFor = `room is reserved for ${reserved.length} agents`;
    const text = reserved.length > 0 ? isFor : `room is no longer reserved for ${seats.length} waiting agents`;
    const concerned = seats.map(({ agent }) => agent);
    return accepted('agentsSeated', text, { agents: reserved }, concerned);
  },
};

function whyNotReserved(state: ClusterState, agent: AgentRecord, { node, boot }: { node: string; boot: number }) {
  if (agent.placement !== undefined) return 'it is placed';
  if (node === '') return undefined;
  const member = state.members.get(node);
  if (member?.membership !== 'alive' || member.boot !== boot) return 'the node is not alive';
  const reason = state.reservations.whyNot(member, agent);
  return reason && `the node ${reasonText(reason)}`;
}

/** Whether the agent waits until there is capacity for all agents that were created with it. */
export const waitsForOthers = ({ together, placement, seat, arrival }: AgentRecord): boolean =>
  together === true && placement === undefined && seat === undefined && arrival === undefined;

/** Creates or changes a group as declared; its type is defined by now. */
export function setGroup(state: ClusterState, spec: GroupSpec & Resizing, index: number): Applied {
  const { group, agentType, replicas, together } = spec;
  const known = state.groups.get(group);
  const isSame = known !== undefined && known.agentType === agentType && needsText(known) === needsText(spec);
  const retiring = retireSurplus(state, spec, index);
  state.groups.set(group, { ...agentSpecOf(spec), group, replicas, since: isSame ? known.since : index });
  for (const agent of state.agents.ofGroup(group)) {
    const isSameWay = (agent.together === true) === (together === true);
    if (agent.placement === undefined && !isSameWay)
      state.changeAgent(agent, { together: together === true ? true : undefined, seat: undefined });
  }
  const text = `group ${group} should have ${replicas} agents of type ${agentType}${retiring}`;
  return accepted('groupSet', text, { group, type: agentType, replicas });
}

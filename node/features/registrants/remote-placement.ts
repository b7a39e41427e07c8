import type { Amounts, Candidate } from '../../../strategies/candidate.ts';
import { whyInfeasible } from '../../../strategies/feasibility.ts';
import type { NodeProfile } from '../../../strategies/planner/slot.ts';
import { reasonText } from '../../../strategies/reason.ts';
import type { Usage } from '../../../strategies/usage.ts';
import type { AgentSpec } from '../../agents/model/agent-spec.ts';
import { protocolCapability, type RemoteSpec, registrantNeedOf, remoteSpecOf } from '../../agents/model/remote-spec.ts';
import { withUsage } from '../../agents/registry/reservations.ts';
import type { Applied } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/member-name.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { Registrant } from './registrant.ts';
import { sizeCapabilities } from './registrant.ts';

/** The room of a registrant that names none. */
const agentsMaxDefault = 1_000;
/** Prefix of the capabilities by which a registrant names the only agent types that it serves. */
const typePrefix = 'type:';

/** The name of a registrant for people; its id if the log no longer knows it. */
export const registrantName = (state: ClusterState, id: string): string => state.registrants.get(id)?.name ?? id;

/** Converts the resources of a registration to the units of nodes: thousandths of a core, and MB. */
function capacityOf(resources: Registrant['resources']): Amounts {
  const { agents: _, cpu_count: cores, memory_limit: bytes, ...others } = resources;
  const all = { ...others, ...(cores && { cpu: cores * 1_000 }), ...(bytes && { memory: bytes / 1e6 }) };
  const whole = Object.entries(all).map(([name, amount]) => [name, Math.floor(amount)] as const);
  return Object.fromEntries(whole.filter(([, amount]) => amount > 0));
}

/** A registrant as the strategies see it, from the log alone. The texts in its metadata are its labels and its site. */
export function registrantProfile(registrant: Registrant): NodeProfile {
  const { id, name, protocol, capabilities, resources, metadata } = registrant;
  const texts = Object.entries(metadata).filter((entry): entry is [string, string] => typeof entry[1] === 'string');
  const labels = Object.fromEntries(texts);
  const size = protocol === 'earlier' ? sizeCapabilities('=', resources['cpu_count'], resources['memory_limit']) : [];
  return {
    node: id,
    name,
    site: labels['site'] ?? '',
    capabilities: [...capabilities, protocolCapability(protocol), ...size],
    dedicated: capabilities.filter((each) => each.startsWith(typePrefix)).map((each) => each.slice(typePrefix.length)),
    labels,
    capacity: capacityOf(resources),
    agentsMax: Math.floor(resources['agents'] ?? agentsMaxDefault),
    draining: false,
    cpu: 0,
  };
}

/** The same with the agents in it. */
export const registrantCandidate = (registrant: Registrant, usage: Usage): Candidate =>
  withUsage({ ...registrantProfile(registrant), agents: 0, holdsState: false }, usage);

/** Why a registrant cannot take an agent with these requirements, according to the log; undefined when it can. */
export function whyUnfit(state: ClusterState, agent: AgentRecord, wanted: RemoteSpec, registrant: Registrant) {
  const { reservations } = state;
  const reason = reservations.supposing({ without: [agent] }, () =>
    whyInfeasible(
      registrantCandidate(registrant, reservations.onRegistrant(registrant.id)),
      registrantNeedOf(agent.type, wanted),
    ),
  );
  return reason && reasonText(reason);
}

/**
 * Why an agent may not run in a registrant with that host at this log index; undefined when it may. `wanted`: its
 * requirements there.
 */
export function whyNotRegistrant(
  state: ClusterState,
  agent: AgentRecord,
  wanted: RemoteSpec | undefined,
  { host, registrant: id }: { host: NodeId; registrant?: string | undefined },
): string | undefined {
  if (wanted === undefined) return id === undefined ? undefined : 'only remote agents run in containers that register';
  const registrant = state.registrants.get(id ?? '');
  if (registrant === undefined) return 'its container is not registered';
  const { name, via } = registrant;
  if (registrant.state !== 'active') return `container ${name} is ${registrant.state}`;
  if (!via.includes(host)) return `${nameOf(state, host)} does not reach container ${name}`;
  const { placement, gaveWay } = agent;
  const isThere = placement?.registrant === id && placement?.lost === undefined && gaveWay === undefined;
  const unfit = isThere && wanted === agent.remote ? undefined : whyUnfit(state, agent, wanted, registrant);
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
  const protocol = state.registrants.get(placement?.registrant ?? '')?.protocol;
  return { remote: remoteSpecOf({ ...remote, protocol }) };
}

function whyLost(state: ClusterState, before: Registrant, host: NodeId): string | undefined {
  const now = state.registrants.get(before.id);
  const its = `its container ${before.name}`;
  if (now === undefined) return `${its} deregistered`;
  if (now.state === 'inactive') return `${its} became inactive`;
  if (now.secret !== before.secret || now.protocol !== before.protocol) return `${its} registered again`;
  return now.via.includes(host) ? undefined : `its host ${nameOf(state, host)} no longer reaches ${its}`;
}

/** Ends the placements that a change of a registrant has made void, and returns their agents. */
function evictFrom(state: ClusterState, before: Registrant): string[] {
  const evicted: string[] = [];
  for (const agent of state.agents.named(state.reservations.onRegistrant(before.id).agentIds)) {
    const { placement } = agent;
    const lost = placement?.registrant === before.id ? whyLost(state, before, placement.host) : undefined;
    if (placement === undefined || lost === undefined) continue;
    state.changeAgent(agent, { placement: { ...placement, lost } });
    evicted.push(agent.id);
  }
  return evicted;
}

/**
 * Applies a command about registrants, and takes the agents out of those that it has closed. Their hosts stop calling
 * such a registrant when they apply the same entry, and the leader places the agents again.
 */
export function evicting(state: ClusterState, apply: () => Applied): Applied {
  const before = [...state.registrants.values()];
  const applied = apply();
  if (!applied.ok) return applied;
  const changed = before.filter((registrant) => state.registrants.get(registrant.id) !== registrant);
  const agents = changed.flatMap((registrant) => evictFrom(state, registrant));
  return agents.length === 0 ? applied : { ...applied, details: { ...applied.details, agents }, agents };
}

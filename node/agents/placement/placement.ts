import { majorityOf } from '../../../consensus/quorum.ts';
import type { Candidate } from '../../../strategies/candidate.ts';
import { needsEngine } from '../../../strategies/capability.ts';
import { whyInfeasible } from '../../../strategies/feasibility.ts';
import { mixOf } from '../../../strategies/mix.ts';
import type { Need } from '../../../strategies/need.ts';
import type { Ask } from '../../../strategies/planner/planner.ts';
import { choose } from '../../../strategies/planner/ranking.ts';
import { strategies, strategyHere } from '../../../strategies/registry.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import { Usage } from '../../../strategies/usage.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import { neighboursOf, type Ring } from '../../kernel/membership/overlay.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState, Member } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { needOf } from '../model/constraints.ts';
import { waitsForOthers } from '../registry/group-apply.ts';
import { candidateOf, withUsage } from '../registry/reservations.ts';

/** The fields of an agent that a placement decision needs. An agent that is only considered has no placement yet. */
export type AgentToPlace = Pick<AgentRecord, 'id' | 'type' | 'strategy' | 'capabilities' | 'holdersWanted'> &
  Partial<Pick<AgentRecord, 'constraints' | 'placement' | 'active' | 'migration' | 'remote'>>;

/** The nodes that have an agent's state, or so much of it that a start there copies little. */
export function statesOf({ active, migration }: AgentToPlace): NodeId[] {
  const holders = [...(active?.holders ?? [])];
  // If the host dies now, the prepared target already has most of the state.
  if (migration?.preparedBytes !== undefined) holders.push(migration.target);
  return holders;
}

/** Members as candidates for a strategy, with their reservations in the log and their last reported load. */
export function candidatesFor(
  state: ClusterState,
  loads: LoadBoard,
  agent: AgentToPlace,
  members = state.alive(),
): Candidate[] {
  const holders = statesOf(agent);
  return members.map((member) => ({
    ...candidateOf(member, state.reservations.on(member.node)),
    ...loadOf(loads, member.node),
    holdsState: holders.includes(member.node),
  }));
}

/** The part of a candidate that comes from load gossip. */
export const loadOf = (loads: LoadBoard, node: NodeId): Pick<Candidate, 'cpu' | 'measured' | 'engineDown'> => ({
  cpu: loads.of(node)?.cpu ?? 0,
  engineDown: loads.of(node)?.engineDown,
  measured: { agents: loads.of(node)?.agents ?? 0, ageMs: loads.ageMs(node) },
});

/** Whether the agent runs in a container, and the container engine of the node, by default its host, does not answer. */
export const lacksEngine = (
  loads: LoadBoard,
  { capabilities, placement }: Pick<AgentRecord, 'capabilities' | 'placement'>,
  node = placement?.host,
): boolean => loads.of(node ?? '')?.engineDown === true && needsEngine(capabilities);

/** The request to the planner for a node of the agent. */
export const askOf = (agent: AgentToPlace, turn: number): Ask => ({
  agent: agent.id,
  need: needOf(agent),
  strategy: strategyHere(agent.strategy),
  turn,
  holders: statesOf(agent),
});

/** Chooses a host among the candidates. */
export function decide(agent: AgentToPlace, candidates: Candidate[], turn: number, need = needOf(agent)): Decision {
  const mix = mixOf(strategyHere(agent.strategy), strategies);
  if (mix === undefined) throw new Error('there is no strategy at all');
  return choose(mix, { ...need, agent: agent.id, turn }, candidates);
}

export const undecided = ({ strategy, placement }: AgentToPlace): Decision => ({
  strategy,
  node: placement?.host,
  ranked: [],
  rejected: [],
});

/** Whether a living node could take the agent if other agents left that node. */
export const mayHaveCapacity = (state: ClusterState, agent: AgentToPlace): boolean =>
  state.alive().some((member) => {
    const usage = state.reservations.on(member.node);
    const { byType, agentIds } = usage;
    const left = withUsage(candidateOf(member, usage), { agents: 0, used: {}, portsUsed: new Set(), byType, agentIds });
    return whyInfeasible(left, needOf(agent)) === undefined;
  });

/**
 * Shortens a decision for the log. Every node receives, stores and reports it, so a list of all nodes would make the cost
 * of a placement grow with the square of their number.
 */
export function brief(decision: Decision): Decision {
  const { containers } = decision;
  return containers === undefined ? shortened(decision) : { ...shortened(decision), containers: shortened(containers) };
}

function shortened(decision: Decision): Decision {
  const { ranked, rejected } = decision;
  const most = limits.explainedMax;
  const omitted = { ranked: Math.max(0, ranked.length - most), rejected: Math.max(0, rejected.length - most) };
  if (omitted.ranked + omitted.rejected === 0) return decision;
  const kept = ranked.slice(0, most);
  const chosen = ranked.find(({ node }) => node === decision.node);
  if (chosen !== undefined && !kept.includes(chosen)) kept.splice(-1, 1, chosen);
  return { ...decision, ranked: kept, rejected: rejected.slice(0, most), omitted };
}

/** The same decision with another node than the best, and the reason for that node. */
export function instead(decision: Decision, node: NodeId, reason: string): Decision {
  if (node === decision.node) return decision;
  const withReason = (why: string): string => (why === '' ? reason : `${reason}; ${why}`);
  const ranked = decision.ranked.map((one) => (one.node === node ? { ...one, why: withReason(one.why) } : one));
  return { ...decision, node, ranked };
}

/** Whether the agent's host is gone and no node can take the agent, so that it waits for one. */
export const isStranded = (state: ClusterState, { placement, decision }: AgentRecord): boolean =>
  placement !== undefined && decision !== undefined && decision.node === undefined && !state.stands(placement);

/**
 * Chooses the nodes for an agent's replicas. The host comes first; the others are ranked by being on another site, on
 * another machine, having the state already, and holding the fewest states. A small cluster yields fewer than wanted.
 *
 * A draining node stays only if it has the state and no node can replace it. `unfit` nodes, which are full or cut off
 * from the host, are a last resort. `silent` nodes get no new replica, but keep theirs if there is no other node, since
 * the host may still reach them. They are dropped like dead nodes if the last placement never became active and the
 * next one would need them for its quorum too. With `ring`, the host's neighbours are preferred, unless other nodes
 * would cover more sites or machines.
 *
 * A host is connected to its neighbours anyway, and fewer combinations of lost disks then lose a state (Cidon et al.,
 * Copysets, 2013). In exchange, a few nodes copy all the states of a dead one.
 */
export function chooseReplicas(
  state: ClusterState,
  agent: AgentToPlace,
  host: NodeId,
  stateCounts: StateCounts,
  troubled: TroubledNodes = {},
  ring?: ReplicaRing,
): NodeId[] {
  const { holders: present = [], learners = [] } = agent.placement ?? {};
  const before = [...present, ...learners, ...(agent.active?.holders ?? [])];
  const answers = (node: NodeId): boolean => node === host || troubled.silent?.has(node) !== true;
  const keeping = (nodes: readonly NodeId[]): NodeId[] => {
    const choice = { host, wanted: agent.holdersWanted, before: new Set(nodes), stateCounts, ...troubled };
    const near = ring && replicasNearby(state, choice, ring);
    return near ?? replicasAmong(state, choice, state.members.keys());
  };
  const holders = keeping(before);
  const isActive = agent.active?.epoch === agent.placement?.epoch;
  if (isActive || holders.filter(answers).length >= majorityOf(holders.length)) return holders;
  return keeping(before.filter(answers));
}

/** The number of agents whose state each node holds. */
export type StateCounts = Pick<ReadonlyMap<NodeId, number>, 'get'>;

interface TroubledNodes {
  unfit?: ReadonlySet<NodeId>;
  silent?: ReadonlySet<NodeId>;
}

/** The members of a large cluster that take replicas, and the number of sites and machines that they are on. */
export interface ReplicaRing {
  nodes: Ring;
  spread: Spread;
}

interface ReplicaChoice extends TroubledNodes {
  host: NodeId;
  wanted: number;
  /** The replicas so far that may stay. */
  before: ReadonlySet<NodeId>;
  stateCounts: StateCounts;
}

/** Number of neighbours that are tried first: those to which the host is connected anyway, since it watches them. */
const nearestCount = 4;

/**
 * Searches a growing neighbourhood of the host, so that a host needs few connections for all its agents and the choice
 * costs the same in any cluster. Undefined when only all members together may have the best ones.
 */
function replicasNearby(state: ClusterState, choice: ReplicaChoice, ring: ReplicaRing): NodeId[] | undefined {
  const { host, wanted, before, unfit, silent } = choice;
  const isWell = (node: NodeId): boolean => node === host || !(unfit?.has(node) || silent?.has(node));
  for (let count = nearestCount; count < ring.nodes.length; count *= 4) {
    const holders = replicasAmong(state, choice, new Set([...before, ...neighboursOf(ring.nodes, host, count)]));
    const isEnough = holders.filter((node) => node === host || !state.isDraining(node)).length >= wanted;
    if (!isEnough || !holders.every(isWell)) continue;
    if (!couldBeFurtherApart(new Places(state, holders).spread, ring.spread, wanted)) return holders;
  }
  return undefined;
}

function replicasAmong(state: ClusterState, choice: ReplicaChoice, nodes: Iterable<NodeId>): NodeId[] {
  const { host, wanted, before, stateCounts, unfit, silent } = choice;
  const holders = [host];
  const rest: ReplicaCandidate[] = [];
  for (const node of nodes) {
    const member = state.members.get(node);
    if (member?.membership !== 'alive' || node === host || member.drain !== undefined) continue;
    const isKept = before.has(node);
    const isSilent = silent?.has(node) === true;
    if (isSilent && !isKept) continue;
    const isLast = isSilent || unfit?.has(node) === true;
    rest.push({ node, place: placeOf(member), isKept, isLast, states: stateCounts.get(node) ?? 0 });
  }
  const places = new Places(state, holders);
  while (holders.length < wanted && rest.length > 0) {
    const { node } = takeBestReplica(rest, places);
    holders.push(node);
    places.add(node);
  }
  const there = [...before].filter((node) => node !== host && state.isAlive(node) && state.isDraining(node));
  return [...holders, ...there.slice(0, drainingKept(holders.length, there.length, wanted))];
}

interface ReplicaCandidate {
  node: NodeId;
  place: Place;
  /** The node has the state already. */
  isKept: boolean;
  /** The node is chosen only when there is no other. */
  isLast: boolean;
  /** Number of states that the node holds. */
  states: number;
}

const isPreferred = (a: ReplicaCandidate, b: ReplicaCandidate): boolean =>
  (Number(b.isKept) - Number(a.isKept) || a.states - b.states || (a.node < b.node ? -1 : 1)) < 0;

/** Removes the best candidate from a list that is not empty. A few of thousands are needed, so the list is not sorted. */
function takeBestReplica(candidates: ReplicaCandidate[], places: Places): ReplicaCandidate {
  let best = candidates[0] as ReplicaCandidate;
  let bestDistance = Number.NEGATIVE_INFINITY;
  for (const candidate of candidates) {
    const distance = candidate.isLast ? -1 : places.distanceOf(candidate.place);
    if (distance < bestDistance || (distance === bestDistance && !isPreferred(candidate, best))) continue;
    best = candidate;
    bestDistance = distance;
  }
  candidates.splice(candidates.indexOf(best), 1);
  return best;
}

/**
 * Whether a draining node waits for the agent's next placement: it is the host, or a replica that another node can
 * replace.
 */
export function holdsUpDrain(state: ClusterState, agent: AgentToPlace, stateCounts: StateCounts): boolean {
  const { host, holders = [] } = agent.placement ?? {};
  const draining = holders.filter((node) => state.isDraining(node));
  if (host === undefined || draining.length === 0) return false;
  if (draining.includes(host)) return true;
  const next = chooseReplicas(state, agent, host, stateCounts);
  return draining.some((node) => !next.includes(node));
}

/**
 * How many of `there` draining replicas stay beside `rest` others. They stay only while the others are a majority
 * without them, and only where one more does not enlarge the majority. A state that would be left on a single node
 * stays on three.
 */
export function drainingKept(rest: number, there: number, wanted: number): number {
  const slots = Math.max(0, Math.min(there, wanted - rest));
  if (rest <= 1) return slots >= 2 ? 2 : 0;
  const kept = Math.min(slots, rest - 1);
  return (rest + kept) % 2 === 1 ? kept : Math.max(0, kept - 1);
}

/** The number of distinct failure domains, sites and machines, that some nodes are in. */
export interface Spread {
  sites: number;
  machines: number;
}

/** The failure domains of a node: its site, and its machine within the site. */
interface Place {
  site: string;
  machine: string;
}

/**
 * A cache: every choice of replicas needs the failure domains of all members. A node gets a new record whenever it
 * joins.
 */
const knownPlaces = new WeakMap<Member, Place>();

/** A node that names no machine counts as alone on its own. */
function placeOf(member: Member): Place {
  let place = knownPlaces.get(member);
  if (place === undefined) {
    const { site, machine } = member.profile;
    knownPlaces.set(member, (place = { site, machine: `${site}\n${machine || member.node}` }));
  }
  return place;
}

/** Places collects the sites and machines of some nodes, to compare other nodes with them. */
export class Places {
  readonly #state: ClusterState;
  readonly #sites = new Set<string>();
  readonly #machines = new Set<string>();

  constructor(state: ClusterState, nodes: readonly NodeId[] = []) {
    this.#state = state;
    for (const node of nodes) this.add(node);
  }

  add(node: NodeId): void {
    const member = this.#state.members.get(node);
    const { site, machine } = member === undefined ? { site: '', machine: `\n${node}` } : placeOf(member);
    this.#sites.add(site);
    this.#machines.add(machine);
  }

  /** Distance of a place from all collected nodes: 2 on another site, 1 on another machine, 0 otherwise. */
  distanceOf({ site, machine }: Place): number {
    if (!this.#sites.has(site)) return 2;
    return this.#machines.has(machine) ? 0 : 1;
  }

  get spread(): Spread {
    return { sites: this.#sites.size, machines: this.#machines.size };
  }
}

/** Whether `count` nodes, chosen from places with the spread `most`, could be further apart than these are. */
export function couldBeFurtherApart({ sites, machines }: Spread, most: Spread, count: number): boolean {
  return sites < Math.min(most.sites, count) || machines < Math.min(most.machines, count);
}

/**
 * The level of failure domain at which `nodes` are spread more widely than `others`; sites take precedence over
 * machines. Undefined if there is none.
 */
export function whatIsFurtherApart(
  state: ClusterState,
  nodes: readonly NodeId[],
  others: readonly NodeId[],
): 'sites' | 'machines' | undefined {
  const a = new Places(state, nodes).spread;
  const b = new Places(state, others).spread;
  if (a.sites !== b.sites) return a.sites > b.sites ? 'sites' : undefined;
  return a.machines > b.machines ? 'machines' : undefined;
}

/**
 * Counts the agents that are pending for lack of capacity: they fit on no member, but would fit on an empty copy of a
 * living one. More nodes do not help an agent that needs a capability which no member has, is larger than any node, is
 * bound to one node, or runs in a placement target. Only the replicated state counts, so all nodes find the same number.
 */
export function countWaitingForCapacity(state: ClusterState): number {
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
    // Capacity for one agent of a gang is not enough.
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

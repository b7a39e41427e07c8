import type { Need } from '../../../strategies/need.ts';
import { placeBatch } from '../../../strategies/planner/batch.ts';
import type { Ask, Planner } from '../../../strategies/planner/planner.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import { isTransientRefusal } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import { needOf } from '../model/constraints.ts';
import { waitsForOthers } from '../registry/group-apply.ts';
import { byPriority, priorityOf } from '../registry/preemption.ts';
import { askOf, undecided } from './placement.ts';
import { type Placer, plannerInputOf, profileSeen, release, reserve } from './placer.ts';

/**
 * Maximum backtracking steps of one batch, each of which reassigns other agents. The leader is blocked meanwhile: for
 * about 50 ms, or up to 300 ms when many agents do not fit.
 */
export const batchAttemptsMax = 1_000;
/**
 * Limits of a batch. With more agents, more different needs or more nodes a batch would take too long, and placing the
 * agents one by one is good enough.
 */
const agentsMax = 1_000;
const needsMax = 64;
const nodesMax = 64;
/** Pause between two batches, in which the leader does other things: ms for each agent of the last batch. */
const restPerAgentMs = 0.5;

/**
 * FirstReservations bin-packs all newly deployed agents that are pending at the same time, and reserves their nodes.
 * Placed one by one, small agents would fragment the capacity that large ones need. The log holds each reservation
 * until its agent is placed, as in gang scheduling. Higher priorities go first, and among equals the agents that lost
 * their node. This is best effort: an agent without a reservation is placed like any other.
 */
export class FirstReservations {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #placer: Placer;
  /** Agents of the last batch, until the log has decided about their reservations. */
  #proposedAgents: ReadonlySet<string> = new Set();
  /** Agents that did not fit in the last batch, with their epochs: only a change is a reason for another batch. */
  #agentsWithoutCapacity = new Map<string, number>();
  /** Agents that had a node, and have found no other one since the last batch. */
  readonly #displacedAgents = new Set<string>();
  #hasReservations = false;
  /** Whether placements on reservations are held until the next batch, which may reassign them. */
  #isCapacityRequested = false;
  #nodes = 0;
  #notBeforeMs = 0;

  constructor(context: Context, log: ReplicatedLog, placer: Placer) {
    this.#context = context;
    this.#log = log;
    this.#placer = placer;
  }

  /** Whether an agent must not be placed at present. */
  holds(agent: AgentRecord): boolean {
    return this.#proposedAgents.has(agent.id) || (this.#isCapacityRequested && isNew(agent));
  }

  /**
   * Called when an agent finds no node. Returns whether the next batch may find one by reassigning the reservations of
   * agents of the same or a lower priority: until then those agents are not placed.
   */
  requestCapacity(agent: AgentRecord): boolean {
    if (agent.remote !== undefined) return false;
    if (!isNew(agent)) this.#displacedAgents.add(agent.id);
    else if (agent.seat !== undefined) return false;
    const mayFind = this.#hasReservations && this.#isNews(agent);
    if (mayFind) this.#isCapacityRequested = true;
    return mayFind;
  }

  /** Runs a batch for all pending agents, if there are new ones since the last batch. */
  look(): void {
    const { nowMs } = this.#context;
    const { state } = this.#log;
    if (this.#proposedAgents.size > 0 || nowMs < this.#notBeforeMs) return;
    this.#isCapacityRequested = false;
    const lost = [...this.#displacedAgents].flatMap((id) => state.agents.get(id) ?? []).filter(this.#hasNoProposal);
    this.#displacedAgents.clear();
    const waiting = state.agents.unsettled().filter((agent) => isNew(agent) && this.#hasNoProposal(agent));
    this.#hasReservations = waiting.some(({ seat }) => seat !== undefined);
    const nodes = state.alive().length;
    // A new node may have capacity for agents that found none.
    if (nodes > this.#nodes) this.#agentsWithoutCapacity.clear();
    this.#nodes = nodes;
    const isNews = (agent: AgentRecord): boolean => this.#isNews(agent) && reservedNodeOf(state, agent) === undefined;
    if (waiting.length === 0 || !(waiting.some(isNews) || lost.some(isNews))) return;
    if (nodes > nodesMax || exceedsBatchLimits([...lost, ...waiting])) this.#propose(waiting, () => undefined);
    else if (this.#hasReservations || mayCollide(waiting)) this.#reserve(lost, waiting);
  }

  /** Whether no placement of the agent is proposed but not applied. */
  #hasNoProposal = ({ id }: AgentRecord): boolean => !this.#placer.isExpected(id);

  #isNews(agent: AgentRecord): boolean {
    return this.#agentsWithoutCapacity.get(agent.id) !== epochOf(agent);
  }

  #reserve(lost: readonly AgentRecord[], waiting: readonly AgentRecord[]): void {
    const { state } = this.#log;
    const { planner } = this.#placer;
    const all = [...lost, ...waiting];
    const levels = levelsOf(all);
    const triesMax = Math.ceil(batchAttemptsMax / levels.length);
    for (const agent of all) release(planner, agent);
    for (const level of levels) {
      const asks = level.map((agent, at) => askOf(agent, state.placementCount + at));
      for (const [at, agent] of level.entries()) if (!isNew(agent)) planner.place(asks[at] as Ask);
      placeBatch(planner, asks, { triesMax });
    }
    const found = new Map(all.map(({ id }) => [id, planner.nodeOf(id)]));
    for (const agent of all) {
      planner.release(agent.id);
      reserve(planner, agent);
    }
    // An agent that lost its node takes part in one batch, whatever the result: the others do not wait for it again.
    const known = all.filter((agent) => !isNew(agent) || found.get(agent.id) === undefined);
    this.#agentsWithoutCapacity = new Map(known.map((agent) => [agent.id, epochOf(agent)]));
    this.#notBeforeMs = this.#context.nowMs + restPerAgentMs * all.length;
    this.#propose(waiting, (id) => found.get(id));
  }

  #propose(waiting: readonly AgentRecord[], nodeOf: (agent: string) => string | undefined): void {
    const { state } = this.#log;
    // A reservation that its agent can no longer use only blocks others.
    const isOver = (agent: AgentRecord): boolean =>
      agent.seat !== undefined && reservedNodeOf(state, agent) === undefined;
    const changed = waiting.filter((agent) => nodeOf(agent.id) !== agent.seat || isOver(agent));
    if (changed.length === 0) return;
    // Agents without a reservation wait for the log, too: the capacity that is free at this moment is for the others.
    this.#proposedAgents = new Set(waiting.map(({ id }) => id));
    const seats = reservationsFor(state, changed, nodeOf);
    this.#hasReservations ||= seats.some(({ node }) => node !== '');
    this.#log.propose({ kind: 'agentsSeat', seats }, (result) => {
      this.#proposedAgents = new Set();
      if (isTransientRefusal(result)) {
        this.#isCapacityRequested = true;
        return;
      }
      // The log may have refused a reservation. Its agent is no reason for another batch until something changes.
      const isRefused = ({ agent, node }: (typeof seats)[number]): boolean =>
        node !== '' && state.agents.get(agent)?.seat !== node;
      for (const { agent } of seats.filter(isRefused)) this.#agentsWithoutCapacity.set(agent, 0);
    });
  }
}

const exceedsBatchLimits = (agents: readonly AgentRecord[]): boolean =>
  agents.length > agentsMax || new Set(agents.map(needOf)).size > needsMax;

/**
 * Whether the agent has had no node yet. Agents that are placed together do not count: they keep their reservations.
 * Nor do remote agents, whose node depends on their placement target.
 */
const isNew = ({ placement, together, remote, arrival }: AgentRecord): boolean =>
  placement === undefined && arrival === undefined && together !== true && remote === undefined;

const epochOf = ({ placement }: AgentRecord): number => placement?.epoch ?? 0;

/** Whether one agent can take the capacity that another needs: only if their needs differ, and some exclude nodes. */
function mayCollide(agents: readonly AgentRecord[]): boolean {
  const needs = new Set(agents.map(needOf));
  return needs.size > 1 && [...needs].some(isConstrained);
}

function isConstrained({ agentType: _type, capabilities, ...constraints }: Need): boolean {
  return capabilities.length > 0 || Object.keys(constraints).length > 0;
}

/** Groups the agents by priority, the highest first: each group gets the capacity that is left. */
function levelsOf(agents: readonly AgentRecord[]): AgentRecord[][] {
  const found: AgentRecord[][] = [];
  for (const agent of byPriority(agents)) {
    const level = found.at(-1);
    if (level?.[0] !== undefined && priorityOf(level[0]) === priorityOf(agent)) level.push(agent);
    else found.push([agent]);
  }
  return found;
}

/**
 * Maximum backtracking steps of one search, each of which reassigns agents of the same gang. The leader is blocked
 * meanwhile.
 */
const triesMax = 500;
/** Pause of all searches after a transient refusal, ms. */
const retryMs = 500;
/** Time for which a living node keeps a reservation that its agent cannot use, ms: the reason may pass. */
const unusableMs = 10_000;
const checkEveryMs = 1_000;

/** The leader's observations of the nodes. */
interface NodeView {
  isSilent(node: NodeId): boolean;
  /** Whether a node is degraded, so that it gets no agents. */
  isAvoided(node: NodeId): boolean;
  /** Whether a degraded node still gets the agents that no other node can take. */
  isLastResort(node: NodeId): boolean;
}

/**
 * GangScheduler reserves nodes for agents that are declared `together`: for all of a gang in one log entry, or for
 * none. The log holds the reservations until each agent is placed like any other, also under a later leader.
 */
export class GangScheduler {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #loads: LoadBoard;
  readonly #nodes: NodeView;
  /** Retry delays, since the time of a search grows with the number of agents. */
  readonly #pauses = new Backoff({ msMin: 500, msMax: 5_000, calmMs: 30_000 });
  /** The number of each gang's last search. */
  readonly #lastSearches = new Map<string, number>();
  #count = 0;
  /**
   * After a gang has been found to fit: all gangs of at least its priority, the highest first. They are tried without
   * backoff.
   */
  #round: string[] = [];
  #notBeforeMs = 0;
  /** Since when each agent cannot use its reservation, ms. */
  #unusableSince = new Map<string, number>();
  #nextCheckMs = 0;

  constructor(context: Context, log: ReplicatedLog, loads: LoadBoard, nodes: NodeView) {
    this.#context = context;
    this.#log = log;
    this.#loads = loads;
    this.#nodes = nodes;
  }

  tick(): void {
    if (this.#context.nowMs < this.#notBeforeMs) return;
    const { state } = this.#log;
    const waiting = new Map<string, AgentRecord[]>();
    const unsettled = state.agents.unsettled();
    this.#releaseUnusable(unsettled);
    for (const agent of unsettled) {
      if (!waitsForOthers(agent)) continue;
      const key = gangOf(agent);
      const others = waiting.get(key);
      if (others === undefined) waiting.set(key, [agent]);
      else others.push(agent);
    }
    for (const key of this.#lastSearches.keys()) {
      if (waiting.has(key)) continue;
      this.#lastSearches.delete(key);
      this.#pauses.forget(key);
    }
    for (const [key, agents] of waiting)
      if (this.#log.isProposed('together', key) || !isWhole(state, agents)) waiting.delete(key);
    this.#round = this.#round.filter((key) => waiting.has(key));
    const inRound = this.#round.shift();
    // Each tick makes one search at most, because the leader has heartbeats to send.
    const key = inRound ?? this.#nextDue([...waiting.keys()]);
    if (key === undefined) return;
    this.#count += 1;
    this.#lastSearches.set(key, this.#count);
    this.#reserve(key, waiting.get(key) ?? [], inRound === undefined ? roundFor(key, waiting) : []);
  }

  /**
   * Releases the reservations of one gang that its agents can no longer use, and for which they find no other node.
   * They would block that capacity for good. The agents are then pending as a gang again.
   */
  #releaseUnusable(unsettled: readonly AgentRecord[]): void {
    const { nowMs } = this.#context;
    const { state } = this.#log;
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + checkEveryMs;
    const blocked = unsettled.filter((agent) => blocksCapacity(state, agent));
    this.#unusableSince = new Map(blocked.map(({ id }) => [id, this.#unusableSince.get(id) ?? nowMs]));
    const due = blocked.find(({ id }) => nowMs - (this.#unusableSince.get(id) ?? nowMs) >= unusableMs);
    if (due === undefined) return;
    const agents = blocked.filter((agent) => gangOf(agent) === gangOf(due));
    const seats = reservationsFor(state, agents, () => undefined);
    this.#log.proposeOnce('together', gangOf(due), { kind: 'agentsSeat', seats });
  }

  /** The least recently tried gang. Otherwise many gangs that do not fit would starve later ones. */
  #nextDue(keys: readonly string[]): string | undefined {
    const due = keys.filter((key) => this.#pauses.isOver(key, this.#context.nowMs));
    return due.sort((a, b) => (this.#lastSearches.get(a) ?? 0) - (this.#lastSearches.get(b) ?? 0))[0];
  }

  /**
   * If the gang fits and `round` is not empty, that round begins instead: gangs of higher priority may not have seen
   * this capacity yet.
   */
  #reserve(key: string, agents: readonly AgentRecord[], round: string[]): void {
    const { state } = this.#log;
    const asks = agents.map((agent, at) => askOf(agent, state.placementCount + at));
    const planner = this.#findCapacity(asks);
    if (planner === undefined) {
      this.#pauses.fail(key, this.#context.nowMs);
      return this.#leavePending(agents);
    }
    if (round.length > 0) {
      this.#round = round;
      return;
    }
    const seats = reservationsFor(state, agents, (id) => planner.nodeOf(id));
    this.#log.proposeOnce('together', key, { kind: 'agentsSeat', seats }, (result) => {
      if (result.ok) return;
      if (!isTransientRefusal(result)) return this.#pauses.fail(key, this.#context.nowMs);
      // The rest of the round would take this gang's capacity.
      this.#round = [];
      this.#pauses.forget(key);
      this.#notBeforeMs = this.#context.nowMs + retryMs;
    });
  }

  /** Returns a planner in which every agent has a node; undefined when there is no capacity for all of them. */
  #findCapacity(asks: readonly Ask[]): Planner | undefined {
    const { state } = this.#log;
    const { isSilent, isAvoided, isLastResort } = this.#nodes;
    const planner = plannerInputOf(state, this.#loads, (node) => isSilent(node) || isAvoided(node));
    const placeRest = (): boolean => placeBatch(planner, asks, { triesMax }).length === 0;
    if (placeRest()) return planner;
    const degraded = state.alive().filter(({ node }) => isLastResort(node) && !isSilent(node));
    if (degraded.length === 0) return undefined;
    for (const member of degraded) planner.setNode(profileSeen(member, this.#loads, false));
    // The agents that found a healthy node keep it, so that degraded nodes get as few as possible.
    if (placeRest()) return planner;
    // Those agents may have taken the only capacity for the others, or the sites may now be counted differently.
    for (const { agent } of asks) planner.release(agent);
    return placeRest() ? planner : undefined;
  }

  #leavePending(agents: readonly AgentRecord[]): void {
    const reason = `there is no room for all ${agents.length} of them at once`;
    for (const agent of agents) {
      if (agent.reason === reason) continue;
      const decision = undecided(agent);
      this.#log.proposeOnce('agentPending', agent.id, {
        kind: 'agentPending',
        agent: agent.id,
        reason,
        decision,
      });
    }
  }
}

const gangOf = ({ group, created }: AgentRecord): string =>
  group === undefined ? `created/${created}` : `group/${group.name}`;

/** Whether an agent of a gang has found no node, and has a reservation on a living node that it cannot use. */
function blocksCapacity(state: ClusterState, agent: AgentRecord): boolean {
  const { together, placement, seat, decision } = agent;
  if (together !== true || placement !== undefined || seat === undefined || decision === undefined) return false;
  return state.isAlive(seat) && reservedNodeOf(state, agent) === undefined;
}

/** The reservations in the form of the log command. */
const reservationsFor = (
  state: ClusterState,
  agents: readonly AgentRecord[],
  nodeOf: (agent: string) => NodeId | undefined,
) =>
  agents.map(({ id }) => {
    const node = nodeOf(id) ?? '';
    return { agent: id, node, boot: state.members.get(node)?.boot ?? 0 };
  });

/**
 * The gangs of a higher priority, then this one, then the others of its priority, which would otherwise each repeat the
 * searches of the higher ones. Empty if there is no higher one.
 */
function roundFor(key: string, sets: ReadonlyMap<string, readonly AgentRecord[]>): string[] {
  const priority = (set: string): number => priorityOf(sets.get(set)?.[0] ?? {});
  const others = [...sets.keys()].filter((set) => set !== key && priority(set) >= priority(key));
  const round = [key, ...others].sort((a, b) => priority(b) - priority(a));
  return round[0] === key ? [] : round;
}

/** Whether no agent of the group is still to be created or deleted. */
function isWhole(state: ClusterState, [first]: readonly AgentRecord[]): boolean {
  if (first?.group === undefined) return true;
  const { name } = first.group;
  const count = state.agents.countOfGroup(name);
  return count === (state.groups.get(name)?.replicas ?? count);
}

/**
 * The node of an agent's reservation, if the agent can still use it. Any other node might be reserved for the others.
 */
export function reservedNodeOf(
  state: ClusterState,
  agent: AgentRecord,
  isOpen: (node: NodeId) => boolean = () => true,
): NodeId | undefined {
  const member = agent.placement === undefined ? state.members.get(agent.seat ?? '') : undefined;
  if (member?.membership !== 'alive' || !isOpen(member.node)) return undefined;
  const isFree = state.reservations.whyNot(member, agent) === undefined;
  return isFree ? member.node : undefined;
}

import { placeBatch } from '../../../strategies/planner/batch.ts';
import type { Ask, Planner } from '../../../strategies/planner/planner.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import { isTransientRefusal } from '../../kernel/state/applied.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import { waitsForOthers } from '../registry/group-apply.ts';
import { priorityOf } from '../registry/priority.ts';
import { askOf, undecided } from './placement.ts';
import { plannerInputOf, profileSeen } from './planner-input.ts';

/** How often one search makes room by moving agents of the same set. The leader does nothing else meanwhile. */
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
 * Together reserves room for agents that have to be placed together, on the leader: for all of them in one decision, or
 * for none. The log keeps the reservations until each agent is placed, one by one like any other, even if another node
 * leads by then.
 */
export class Together {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #loads: LoadBoard;
  readonly #nodes: NodeView;
  /** Retry delays, since the time of a search grows with the number of agents. */
  readonly #pauses = new Backoff({ msMin: 500, msMax: 5_000, calmMs: 30_000 });
  /** The number of the search in which each set of agents was last tried. */
  readonly #lastSearches = new Map<string, number>();
  #count = 0;
  /** When a set has found room: all sets of at least its priority, the highest first. They are tried without a delay. */
  #round: string[] = [];
  #notBeforeMs = 0;
  /** Since when each agent cannot use its reservation, ms. */
  #unusableSince = new Map<string, number>();
  #nextCheckMs = 0;

  constructor(context: Context, decisions: Decisions, loads: LoadBoard, nodes: NodeView) {
    this.#context = context;
    this.#decisions = decisions;
    this.#loads = loads;
    this.#nodes = nodes;
  }

  tick(): void {
    if (this.#context.nowMs < this.#notBeforeMs) return;
    const { state } = this.#decisions;
    const waiting = new Map<string, AgentRecord[]>();
    const unsettled = state.agents.unsettled();
    this.#releaseUnusable(unsettled);
    for (const agent of unsettled) {
      if (!waitsForOthers(agent)) continue;
      const key = setOf(agent);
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
      if (this.#decisions.isProposed('together', key) || !isWhole(state, agents)) waiting.delete(key);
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
   * Releases the reservations of one set that no longer suit their agents, which find no other node either. They would
   * block that room for good. The agents then wait for room together again.
   */
  #releaseUnusable(unsettled: readonly AgentRecord[]): void {
    const { nowMs } = this.#context;
    const { state } = this.#decisions;
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + checkEveryMs;
    const blocked = unsettled.filter((agent) => blocksRoom(state, agent));
    this.#unusableSince = new Map(blocked.map(({ id }) => [id, this.#unusableSince.get(id) ?? nowMs]));
    const due = blocked.find(({ id }) => nowMs - (this.#unusableSince.get(id) ?? nowMs) >= unusableMs);
    if (due === undefined) return;
    const agents = blocked.filter((agent) => setOf(agent) === setOf(due));
    const seats = reservationsFor(state, agents, () => undefined);
    this.#decisions.proposeOnce('together', setOf(due), { kind: 'agentsSeat', seats });
  }

  /** The set that was tried longest ago. Otherwise many sets without room would keep later ones from being tried. */
  #nextDue(keys: readonly string[]): string | undefined {
    const due = keys.filter((key) => this.#pauses.isOver(key, this.#context.nowMs));
    return due.sort((a, b) => (this.#lastSearches.get(a) ?? 0) - (this.#lastSearches.get(b) ?? 0))[0];
  }

  /** If the set finds room and `round` is not empty, that round begins instead: the room may be new to the higher sets. */
  #reserve(key: string, agents: readonly AgentRecord[], round: string[]): void {
    const { state } = this.#decisions;
    const asks = agents.map((agent, at) => askOf(agent, state.placementCount + at));
    const planner = this.#findRoom(asks);
    if (planner === undefined) {
      this.#pauses.fail(key, this.#context.nowMs);
      return this.#leavePending(agents);
    }
    if (round.length > 0) {
      this.#round = round;
      return;
    }
    const seats = reservationsFor(state, agents, (id) => planner.nodeOf(id));
    this.#decisions.proposeOnce('together', key, { kind: 'agentsSeat', seats }, (result) => {
      if (result.ok) return;
      if (!isTransientRefusal(result)) return this.#pauses.fail(key, this.#context.nowMs);
      // The rest of the round would take the room of this set.
      this.#round = [];
      this.#pauses.forget(key);
      this.#notBeforeMs = this.#context.nowMs + retryMs;
    });
  }

  /** Returns a planner in which every agent has a node; undefined when there is no room for all of them. */
  #findRoom(asks: readonly Ask[]): Planner | undefined {
    const { state } = this.#decisions;
    const { isSilent, isAvoided, isLastResort } = this.#nodes;
    const planner = plannerInputOf(state, this.#loads, (node) => isSilent(node) || isAvoided(node));
    const placeRest = (): boolean => placeBatch(planner, asks, { triesMax }).length === 0;
    if (placeRest()) return planner;
    const degraded = state.alive().filter(({ node }) => isLastResort(node) && !isSilent(node));
    if (degraded.length === 0) return undefined;
    for (const member of degraded) planner.setNode(profileSeen(member, this.#loads, false));
    // The agents that found a healthy node keep it, so that degraded nodes get as few as possible.
    if (placeRest()) return planner;
    // Those agents may have taken the only room for the others, or the sites may now be counted differently.
    for (const { agent } of asks) planner.release(agent);
    return placeRest() ? planner : undefined;
  }

  #leavePending(agents: readonly AgentRecord[]): void {
    const reason = `there is no room for all ${agents.length} of them at once`;
    for (const agent of agents) {
      if (agent.reason === reason) continue;
      const decision = undecided(agent);
      this.#decisions.proposeOnce('agentPending', agent.id, {
        kind: 'agentPending',
        agent: agent.id,
        reason,
        decision,
      });
    }
  }
}

const setOf = ({ group, created }: AgentRecord): string =>
  group === undefined ? `created/${created}` : `group/${group.name}`;

/** Whether an agent of a set has found no node, and has room on a living node that it cannot use. */
function blocksRoom(state: ClusterState, agent: AgentRecord): boolean {
  const { together, placement, seat, decision } = agent;
  if (together !== true || placement !== undefined || seat === undefined || decision === undefined) return false;
  return state.isAlive(seat) && reservedNodeOf(state, agent) === undefined;
}

/** The reservations in the form of the log command. */
export const reservationsFor = (
  state: ClusterState,
  agents: readonly AgentRecord[],
  nodeOf: (agent: string) => NodeId | undefined,
) =>
  agents.map(({ id }) => {
    const node = nodeOf(id) ?? '';
    return { agent: id, node, boot: state.members.get(node)?.boot ?? 0 };
  });

/**
 * The sets of a higher priority, then this one, then the others of its priority, which would otherwise each repeat the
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
 * The node with room reserved for an agent, if the agent can still use it. Any other node might be reserved for the
 * others.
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

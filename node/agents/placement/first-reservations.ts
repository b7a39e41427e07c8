import type { Need } from '../../../strategies/need.ts';
import { placeBatch } from '../../../strategies/planner/batch.ts';
import type { Ask } from '../../../strategies/planner/planner.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { Decisions } from '../../kernel/log/decisions.ts';
import { isTransientRefusal } from '../../kernel/state/applied.ts';
import type { AgentRecord } from '../../kernel/state/cluster-state.ts';
import { needOf } from '../model/constraints.ts';
import { byPriority, priorityOf } from '../registry/priority.ts';
import { askOf } from './placement.ts';
import type { Placer } from './placer.ts';
import { release, reserve } from './planner-input.ts';
import { reservationsFor, reservedNodeOf } from './together.ts';

/**
 * How often one batch makes room for an agent by moving others. The leader does nothing else meanwhile: for about 50
 * ms, or up to 300 ms when many agents find no room.
 */
export const batchTriesMax = 1_000;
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
 * FirstReservations reserves room for newly deployed agents, for all that wait at the same time. Placed one by one, small
 * agents would take the room that only large ones need. The log keeps each reservation until the agent is placed, as it
 * does for agents that are placed together. Higher priorities come first, and among equals agents that lost their node.
 * No agent waits for this for long: an agent without a reservation is placed like any other.
 */
export class FirstReservations {
  readonly #context: Context;
  readonly #decisions: Decisions;
  readonly #placer: Placer;
  /** Agents of the last batch, until the log has decided about their reservations. */
  #proposedAgents: ReadonlySet<string> = new Set();
  /** Agents without room in the last batch, with their epochs: only a change is a reason for another batch. */
  #agentsWithoutRoom = new Map<string, number>();
  /** Agents that had a node, and have found no other one since the last batch. */
  readonly #displacedAgents = new Set<string>();
  #hasReservations = false;
  /** Whether reserved room stays unused until the next batch, which may give it to other agents. */
  #isRoomRequested = false;
  #nodes = 0;
  #notBeforeMs = 0;

  constructor(context: Context, decisions: Decisions, placer: Placer) {
    this.#context = context;
    this.#decisions = decisions;
    this.#placer = placer;
  }

  /** Whether an agent must not be placed at present. */
  holds(agent: AgentRecord): boolean {
    return this.#proposedAgents.has(agent.id) || (this.#isRoomRequested && isNew(agent));
  }

  /**
   * Called when an agent finds no node. Returns whether the next batch may find one, in room that is reserved for
   * agents of the same or a lower priority: until then those agents are not placed.
   */
  requestRoom(agent: AgentRecord): boolean {
    if (agent.remote !== undefined) return false;
    if (!isNew(agent)) this.#displacedAgents.add(agent.id);
    else if (agent.seat !== undefined) return false;
    const mayFind = this.#hasReservations && this.#isNews(agent);
    if (mayFind) this.#isRoomRequested = true;
    return mayFind;
  }

  /** Runs a batch for all waiting agents, when there are others than at the last time. */
  look(): void {
    const { nowMs } = this.#context;
    const { state } = this.#decisions;
    if (this.#proposedAgents.size > 0 || nowMs < this.#notBeforeMs) return;
    this.#isRoomRequested = false;
    const lost = [...this.#displacedAgents].flatMap((id) => state.agents.get(id) ?? []).filter(this.#isThere);
    this.#displacedAgents.clear();
    const waiting = state.agents.unsettled().filter((agent) => isNew(agent) && this.#isThere(agent));
    this.#hasReservations = waiting.some(({ seat }) => seat !== undefined);
    const nodes = state.alive().length;
    // A new node may have room for agents that found none.
    if (nodes > this.#nodes) this.#agentsWithoutRoom.clear();
    this.#nodes = nodes;
    const isNews = (agent: AgentRecord): boolean => this.#isNews(agent) && reservedNodeOf(state, agent) === undefined;
    if (waiting.length === 0 || !(waiting.some(isNews) || lost.some(isNews))) return;
    if (nodes > nodesMax || isTooMuch([...lost, ...waiting])) this.#propose(waiting, () => undefined);
    else if (this.#hasReservations || mayCollide(waiting)) this.#reserve(lost, waiting);
  }

  /** Whether no placement of the agent is on its way to the log. */
  #isThere = ({ id }: AgentRecord): boolean => !this.#placer.isExpected(id);

  #isNews(agent: AgentRecord): boolean {
    return this.#agentsWithoutRoom.get(agent.id) !== epochOf(agent);
  }

  #reserve(lost: readonly AgentRecord[], waiting: readonly AgentRecord[]): void {
    const { state } = this.#decisions;
    const { planner } = this.#placer;
    const all = [...lost, ...waiting];
    const levels = levelsOf(all);
    const triesMax = Math.ceil(batchTriesMax / levels.length);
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
    this.#agentsWithoutRoom = new Map(known.map((agent) => [agent.id, epochOf(agent)]));
    this.#notBeforeMs = this.#context.nowMs + restPerAgentMs * all.length;
    this.#propose(waiting, (id) => found.get(id));
  }

  #propose(waiting: readonly AgentRecord[], nodeOf: (agent: string) => string | undefined): void {
    const { state } = this.#decisions;
    // A reservation that its agent can no longer use only blocks others.
    const isOver = (agent: AgentRecord): boolean =>
      agent.seat !== undefined && reservedNodeOf(state, agent) === undefined;
    const changed = waiting.filter((agent) => nodeOf(agent.id) !== agent.seat || isOver(agent));
    if (changed.length === 0) return;
    // Agents without a reservation wait for the log, too: the room that is free at this moment is for the others.
    this.#proposedAgents = new Set(waiting.map(({ id }) => id));
    const seats = reservationsFor(state, changed, nodeOf);
    this.#hasReservations ||= seats.some(({ node }) => node !== '');
    this.#decisions.propose({ kind: 'agentsSeat', seats }, (result) => {
      this.#proposedAgents = new Set();
      if (isTransientRefusal(result)) {
        this.#isRoomRequested = true;
        return;
      }
      // The log may have refused a reservation. Its agent is no reason for another batch until something changes.
      const isRefused = ({ agent, node }: (typeof seats)[number]): boolean =>
        node !== '' && state.agents.get(agent)?.seat !== node;
      for (const { agent } of seats.filter(isRefused)) this.#agentsWithoutRoom.set(agent, 0);
    });
  }
}

const isTooMuch = (agents: readonly AgentRecord[]): boolean =>
  agents.length > agentsMax || new Set(agents.map(needOf)).size > needsMax;

/**
 * Whether the agent has had no node yet. Agents that are placed together do not count: they keep their reservations.
 * Nor do remote agents, whose node depends on their registrant.
 */
const isNew = ({ placement, together, remote, arrival }: AgentRecord): boolean =>
  placement === undefined && arrival === undefined && together !== true && remote === undefined;

const epochOf = ({ placement }: AgentRecord): number => placement?.epoch ?? 0;

/** Whether one agent can take the room that another needs: only if their needs differ, and some exclude nodes. */
function mayCollide(agents: readonly AgentRecord[]): boolean {
  const needs = new Set(agents.map(needOf));
  return needs.size > 1 && [...needs].some(isChoosy);
}

function isChoosy({ agentType: _type, capabilities, ...constraints }: Need): boolean {
  return capabilities.length > 0 || Object.keys(constraints).length > 0;
}

/** Groups the agents by priority, the highest first: each group gets the room that is left. */
function levelsOf(agents: readonly AgentRecord[]): AgentRecord[][] {
  const found: AgentRecord[][] = [];
  for (const agent of byPriority(agents)) {
    const level = found.at(-1);
    if (level?.[0] !== undefined && priorityOf(level[0]) === priorityOf(agent)) level.push(agent);
    else found.push([agent]);
  }
  return found;
}

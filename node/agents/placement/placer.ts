import type { Need } from '../../../strategies/need.ts';
import { type Ask, Planner } from '../../../strategies/planner/planner.ts';
import type { Choice } from '../../../strategies/planner/ranking.ts';
import type { NodeProfile } from '../../../strategies/planner/slot.ts';
import type { Decision } from '../../../strategies/strategy.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import { defaultSettings } from '../../kernel/model/settings.ts';
import type { AgentRecord, ClusterState, Member } from '../../kernel/state/cluster-state.ts';
import { offerOf } from '../../kernel/state/member-table.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { Load, NodeId } from '../../kernel/wire/message.ts';
import type { Changes } from '../../lib/change-feed.ts';
import { needOf } from '../model/constraints.ts';
import { remoteNeedOf } from '../model/placement-target.ts';
import { needAt, type Placed, placesOf } from '../registry/reservations.ts';
import { type AgentToPlace, askOf, decide, instead, lacksEngine, loadOf, statesOf, undecided } from './placement.ts';
import { RemotePlacer, type TargetWish } from './remote-placer.ts';

/** The age of a load report counts in steps of this length, ms. Each step makes the planner index the node again. */
const ageStepMs = 15_000;
const ageStepsMax = 8;

/** A node as the planner last received it. */
interface Shown {
  profile: Member['profile'];
  drains: boolean;
  silent: boolean;
  degraded: boolean;
  load: Load | undefined;
  ageSteps: number;
}

const shownFields = ['profile', 'drains', 'silent', 'degraded', 'load', 'ageSteps'] as const;

/** What the leader has observed about nodes, beyond what the log says. */
interface NodeObservations {
  /** Whether this leader does not hear a node at present. */
  isSilent(node: NodeId): boolean;
  /** Whether a node is to get no new agents. */
  isDegraded(node: NodeId): boolean;
  /** All living nodes that are silent or degraded. */
  nodes(): Iterable<NodeId>;
}

const noObservations: NodeObservations = { isSilent: () => false, isDegraded: () => false, nodes: () => [] };

interface Asked {
  /** Includes the placements that this leader has proposed, so that turns do not repeat. */
  turn?: number;
  /** Whether the decision lists each node, however many there are. */
  isWhole?: boolean;
  /** The agent with other needs than those that it was placed with. */
  wanted?: AgentRecord;
  /** Limits the targets of a remote agent. */
  wish?: TargetWish;
}

/**
 * Placer finds nodes for agents, on the leader. It counts the reservations in the log and this leader's uncommitted
 * placements, as Kubernetes' scheduler counts assumed pods. An index keeps the search fast in a large cluster.
 */
export class Placer {
  readonly #state: ClusterState;
  readonly #loads: LoadBoard;
  readonly #observations: NodeObservations;
  readonly #ratedMax: number;
  readonly #memberChanges: Changes;
  readonly #loadChanges: Changes;
  /** Nodes that may change with time alone: they are silent or degraded, or their load report still ages. */
  readonly #unsteadyNodes = new Set<NodeId>();
  readonly remote: RemotePlacer;
  readonly #planner = new Planner();
  readonly #plannedNodes = new Map<NodeId, Shown>();
  readonly #plannedAgents = new Map<string, AgentRecord>();
  /**
   * Needs that fit on no healthy node since the last `look`; those in the second map fit on no degraded node either.
   */
  readonly #needsWithoutCapacity = new Map<Need, Decision>();
  readonly #needsWithoutAnyNode = new Map<Need, Decision>();
  /** Agents whose host or target was decided and is not applied yet. */
  readonly #expectedAgents = new Set<string>();

  constructor(
    state: ClusterState,
    loads: LoadBoard,
    observations = noObservations,
    remote = new RemotePlacer(state, { nowMs: () => 0, loadOf: () => undefined }),
    ratedMax = defaultSettings.ratedMax,
  ) {
    this.remote = remote;
    this.#state = state;
    this.#loads = loads;
    this.#observations = observations;
    this.#ratedMax = ratedMax;
    this.#memberChanges = state.members.watch();
    this.#loadChanges = loads.watch();
  }

  /** Updates the index with the changes of the log and the loads since the last call. */
  look(): void {
    this.#needsWithoutCapacity.clear();
    this.#needsWithoutAnyNode.clear();
    const nodes = [...this.#memberChanges.take(this.#plannedNodes), ...this.#loadChanges.take(this.#plannedNodes)];
    for (const node of new Set([...nodes, ...this.#unsteadyNodes, ...this.#observations.nodes()])) this.#showNode(node);
    const { agents } = this.#state;
    const changed = agents.takeChanges(this);
    for (const agent of changed === undefined ? agents.values() : agents.named(changed)) {
      const known = this.#plannedAgents.get(agent.id);
      if (known === agent) continue;
      if (known !== undefined) release(this.#planner, known);
      reserve(this.#planner, agent);
      this.#plannedAgents.set(agent.id, agent);
    }
    for (const id of changed ?? this.#plannedAgents.keys()) {
      const agent = this.#plannedAgents.get(id);
      if (agent === undefined || agents.has(id)) continue;
      release(this.#planner, agent);
      this.#plannedAgents.delete(id);
    }
  }

  /** The index as of now. Callers have to undo whatever they try out on it. */
  get planner(): Planner {
    this.look();
    return this.#planner;
  }

  #showNode(node: NodeId): void {
    const member = this.#state.members.get(node);
    const before = this.#plannedNodes.get(node);
    this.#unsteadyNodes.delete(node);
    if (member?.membership !== 'alive') return before && this.#removeNode(node);
    const { profile, drain } = member;
    const ageSteps = Math.min(ageStepsMax, Math.floor(this.#loads.ageMs(node) / ageStepMs));
    const now = {
      profile,
      drains: drain !== undefined,
      silent: this.#observations.isSilent(node),
      degraded: this.#observations.isDegraded(node),
      load: this.#loads.of(node),
      ageSteps,
    };
    if (now.silent || now.degraded || ageSteps < ageStepsMax) this.#unsteadyNodes.add(node);
    if (before !== undefined && shownFields.every((field) => before[field] === now[field])) return;
    this.#planner.setNode(profileSeen(member, this.#loads, now.silent, now.degraded));
    this.#plannedNodes.set(node, now);
    if (before !== undefined) return;
    // The planner dropped the reservations on this node when the node was removed. `look` renews those that changed.
    for (const agent of this.#state.agents.named(this.#state.reservations.on(node).agentIds))
      if (this.#plannedAgents.get(agent.id) === agent) reserve(this.#planner, agent);
  }

  #removeNode(node: NodeId): void {
    this.#planner.removeNode(node);
    this.#plannedNodes.delete(node);
  }

  /** Decides where an agent is to go now. */
  decide(
    agent: AgentRecord,
    {
      turn = this.#state.placementCount,
      isWhole = this.#planner.nodes <= this.#ratedMax,
      wanted = agent,
      wish,
    }: Asked = {},
  ): Decision {
    const ask = askOf(wanted, turn);
    release(this.#planner, agent);
    const decision =
      this.remote.decide(wanted, { nodes: () => this.#planner.candidates(), turn, wish }) ??
      (isWhole ? this.#planner.explain(ask) : this.#brief(ask));
    reserve(this.#planner, agent);
    return decision ?? undecided(agent);
  }

  /**
   * Where an agent could go, whether it exists yet or not. Nodes that do not answer, are degraded or have no working
   * container engine count as well, since that may have passed when the agent is placed.
   */
  preview(agent: AgentToPlace, wish?: TargetWish): Decision {
    this.look();
    release(this.#planner, agent);
    const holders = statesOf(agent);
    const candidates = this.#planner.candidates().map((candidate) => ({
      ...candidate,
      silent: false,
      degraded: false,
      engineDown: false,
      holdsState: holders.includes(candidate.node),
    }));
    const turn = this.#state.placementCount;
    const decision =
      this.remote.decide(agent, { nodes: () => candidates, turn, wish }) ?? decide(agent, candidates, turn);
    reserve(this.#planner, agent);
    return decision;
  }

  /**
   * As `decide`, but an agent without a node shares the decision of an earlier agent with the same needs that found
   * none, until the next `look`.
   */
  decideInTurn(agent: AgentRecord, turn: number, wanted = agent): Decision {
    return this.#once(this.#needsWithoutCapacity, wanted, () => this.decide(agent, { turn, wanted }));
  }

  #once(stranded: Map<Need, Decision>, agent: AgentRecord, decide: () => Decision): Decision {
    const { placement } = agent;
    const need = needToPlace(agent);
    const isNowhere = placement?.lost !== undefined || !placesOf(agent).some((node) => this.#plannedNodes.has(node));
    const known = isNowhere ? stranded.get(need) : undefined;
    if (known !== undefined) return { ...known, strategy: agent.strategy };
    const decision = decide();
    if (isNowhere && decision.node === undefined) stranded.set(need, decision);
    return decision;
  }

  /**
   * As `decideInTurn`, but the degraded nodes that `isLast` names count as healthy: such a node is better than none.
   */
  decideAtWorst(agent: AgentRecord, turn: number, isLast: (node: NodeId) => boolean, wanted = agent): Decision {
    return this.#once(this.#needsWithoutAnyNode, wanted, () => this.#decideAtWorst(agent, { turn, wanted }, isLast));
  }

  #decideAtWorst(agent: AgentRecord, asked: Asked, isLast: (node: NodeId) => boolean): Decision {
    const slow = this.#state
      .alive()
      .filter(({ node }) => this.#plannedNodes.get(node)?.degraded === true && isLast(node));
    const show = (degraded: boolean): void => {
      for (const member of slow) {
        const silent = this.#plannedNodes.get(member.node)?.silent === true;
        this.#planner.setNode(profileSeen(member, this.#loads, silent, degraded));
      }
    };
    show(false);
    const decision = this.decide(agent, asked);
    show(true);
    return decision;
  }

  /**
   * The same decision, or one for another node if the chosen node is barred: a target there would never be prepared.
   * Undefined when all nodes are barred.
   */
  unlessBarred(
    agent: AgentRecord,
    decision: Decision,
    barred: ReadonlySet<NodeId>,
    wanted = agent,
  ): Decision | undefined {
    if (decision.node === undefined || !barred.has(decision.node)) return decision;
    const other = this.decide(agent, { isWhole: true, wanted }).ranked.find(({ node }) => !barred.has(node));
    return (
      other && instead(decision, other.node, 'the others have no room for its state, or no connection to its host')
    );
  }

  #brief(ask: Ask): Decision | undefined {
    const choice = this.#planner.choose(ask);
    return choice && decisionOf(choice, ask.strategy, (node) => nameOf(this.#state, node));
  }

  /**
   * Reserves capacity on a node, and in the placement target of a remote agent, for an agent whose decision is not in the log
   * yet.
   */
  expect(agent: AgentRecord, node: NodeId, registrant?: string): void {
    this.arrived(agent.id);
    if (registrant !== undefined) this.remote.expect(agent, node, registrant);
    this.#expectedAgents.add(agent.id);
    if (!placesOf(agent).includes(node)) this.#planner.reserve(`${agent.id}${expectedMark}`, node, needOf(agent));
  }

  /** Whether a node takes agents, as this leader sees it. */
  isOpen(node: NodeId): boolean {
    const { drains, silent, degraded } = this.#plannedNodes.get(node) ?? { drains: true };
    return !(drains || silent || degraded);
  }

  lacksEngine(agent: AgentRecord, node: NodeId): boolean {
    return lacksEngine(this.#loads, agent, node);
  }

  isExpected(agent: string): boolean {
    return this.#expectedAgents.has(agent);
  }

  /** Ends that reservation: the log has the decision, or has refused it. */
  arrived(agent: string): void {
    this.remote.arrived(agent);
    if (this.#expectedAgents.delete(agent)) this.#planner.release(`${agent}${expectedMark}`);
  }
}

/** What an agent requires of its node, or a remote agent of its target. Equal requirements share one object. */
export const needToPlace = (agent: AgentRecord): Need =>
  agent.remote === undefined ? needOf(agent) : remoteNeedOf(agent.type, agent.remote);

/** Suffix for reservations of `expect`; no agent's name contains it. */
const expectedMark = '?';

function decisionOf(
  { node, score, spreading = '', next, feasible, rejected }: Choice,
  strategy: string,
  nameOf: (node: NodeId) => string,
): Decision {
  const best = node === undefined ? [] : [{ node, score }, ...next];
  const ranked = best.map((each, at) => ({ ...each, name: nameOf(each.node), why: at === 0 ? spreading : '' }));
  const count = Object.values(rejected).reduce((sum, each) => sum + each, 0);
  return {
    strategy,
    node,
    ranked,
    rejected: [],
    rejections: rejected,
    omitted: { ranked: feasible - ranked.length, rejected: count },
  };
}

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

import { majorityOf } from '../../../consensus/quorum.ts';
import { fullnessWith } from '../../../strategies/least-loaded.ts';
import type { Need } from '../../../strategies/need.ts';
import type { Ask, Planner } from '../../../strategies/planner/planner.ts';
import type { Choice } from '../../../strategies/planner/ranking.ts';
import {
  type MoveCost,
  planRebalance,
  type RebalancePlan,
  type RebalanceRules,
  rebalanceRules,
} from '../../../strategies/planner/rebalance.ts';
import type { NodeProfile } from '../../../strategies/planner/slot.ts';
import { whyNone } from '../../../strategies/rejections.ts';
import type { Decision, Rejections } from '../../../strategies/strategy.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import { errors } from '../../kernel/model/errors.ts';
import type { AgentRecord, ClusterState, Member, Placement } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { Deployment } from '../model/agent-spec.ts';
import { needOf } from '../model/constraints.ts';
import { agentErrors } from '../model/errors.ts';
import { type NodeLoad, type Plan, type PlanAsked, plannedMax } from '../model/plan.ts';
import { withNewNeeds } from '../registry/group-apply.ts';
import { byPriority, findPreemption } from '../registry/preemption.ts';
import { hasRecoveryQuorum } from '../registry/recovery.ts';
import { needAt, type Placed, placesOf } from '../registry/reservations.ts';
import { agentToPlace, whyNoDeployment } from './deployment.ts';
import { askOf, statesOf } from './placement.ts';
import { nameAt, profileSeen } from './placer.ts';
import type { RemotePlacer } from './remote-placer.ts';

/** The inputs of a plan, none of which is changed. */
export interface PlanInputs {
  state: ClusterState;
  loads: LoadBoard;
  /** Has all reservations in the log. Trials on it are undone once the plan is made. */
  planner: Planner;
  remote: Pick<RemotePlacer, 'decide'>;
  voters: readonly NodeId[];
  /** Whether this leader does not hear a node just now. */
  isSilent(node: NodeId): boolean;
  /** Whether the node gets no new agents although it is reachable, because it is degraded. */
  isAvoided(node: NodeId): boolean;
  /** Whether a degraded node still gets the agents that no other node can take. */
  isLastResort(node: NodeId): boolean;
  /** Returns a function that says what it costs to move an agent, or why the agent stays. */
  moveCosts(): (agent: string) => MoveCost;
  /** Size of an agent's state, if known. */
  bytesOf(agent: AgentRecord): number | undefined;
}

/** How long tasks wait for a prepared move and for a recovery, ms: the medians of docs/benchmarks.md, rounded. */
const pauseMsOf = { move: 50, recovery: 500 };
/** How often a plan looks up why no node can take an agent; each time takes as long as there are nodes. */
const explainedMax = 8;
/** Agents with a host or a replica among the lost nodes that a plan examines. */
const concernedMax = 4_000;
/** Moves of a rebalance; the time for each grows with the kinds of agents on a node. */
const evenedMax = 100;
/** Agents that all preemption searches of a plan may examine; each search goes through all agents. */
const lookedAtMax = 20_000;
/** Nodes that the reason for an unplaced agent names. */
const refusalsMax = 8;
const noVoters = 'it cannot be placed again: no majority of the voters is left';

const loadOf = (planner: Planner): Map<NodeId, NodeLoad> =>
  new Map(
    planner.candidates().map((candidate) => {
      const full = Math.round(100 * fullnessWith(candidate, {}, 0));
      return [candidate.node, { agents: candidate.agents, full }];
    }),
  );

/** An agent that looks for a node. */
type UnplacedAgent = Placed & Pick<AgentRecord, 'priority' | 'preempts'>;

/** Why an agent needs another node. */
interface Leaving {
  reason: string;
  /** How long the agent's tasks wait, ms. */
  pauseMs?: number;
  /** The agent stays on its host when no other node can take it. */
  mayStay?: true;
  /** The agent was preempted. */
  isPreempted?: true;
  /** The agents that this one preempts on its next node. */
  preempted?: string[];
}

/** PlanMaker makes a single plan. */
class PlanMaker {
  readonly #inputs: PlanInputs;
  readonly #trial: Trial;
  readonly #before: ReadonlyMap<NodeId, NodeLoad>;
  readonly #plan: Plan;
  /** Nodes that accept no state any more, because they are drained or lost. */
  readonly #closedNodes = new Set<NodeId>();
  #lostNodes: ReadonlySet<NodeId> = new Set();
  /** Number of nodes that accept state. */
  #open = 0;
  #turn: number;
  /** The degraded nodes that are a last resort, once an agent has needed one. */
  #lastResorts: Member[] | undefined;
  #decisionCount = 0;
  /** Number of affected agents that were not examined. */
  #omittedCount = 0;
  #explanationCount = 0;
  #lookedAt = 0;
  /** The last reason that was looked up, and the need and rejections that it belongs to. */
  #why: { need: Need; rejected: Rejections; reason: string } | undefined;

  constructor(inputs: PlanInputs, trial: Trial) {
    const { state, planner } = inputs;
    this.#inputs = inputs;
    this.#trial = trial;
    this.#before = loadOf(planner);
    this.#turn = state.placementCount;
    const copies = { states: 0, bytes: 0, unknown: 0 };
    this.#plan = {
      version: state.index,
      moves: [],
      unplaced: [],
      cut: undefined,
      copies,
      nodes: [],
      voters: undefined,
    };
  }

  make(asked: PlanAsked): Plan {
    if (asked.kind === 'deploy') this.#deploy(asked.deploy);
    else if (asked.kind === 'drain') this.#drain(asked.node);
    else if (asked.kind === 'lose') this.#loseEither(asked);
    else this.#rebalance();
    const after = loadOf(this.#inputs.planner);
    if (this.#omittedCount > 0) this.#plan.cut = `${this.#omittedCount} more agents are affected and were not examined`;
    const nodes = [...this.#before].map(([node, before]) => ({
      node,
      name: nameOf(this.#inputs.state, node),
      before,
      after: this.#lostNodes.has(node) ? undefined : after.get(node),
    }));
    return { ...this.#plan, nodes };
  }

  // ---- the four kinds ----

  #deploy(deploy: Deployment): void {
    const { state } = this.#inputs;
    const why = whyNoDeployment(state, deploy);
    if (why !== undefined) throw why;
    const wanted = agentToPlace(state, deploy);
    if (wanted.remote !== undefined)
      throw errors.commandInvalid({ reason: 'plans are about nodes, and these agents are remote' });
    const need = needOf(wanted);
    for (let n = 1, left = deploy.count; left > 0; n++) {
      const agent = deploy.count === 1 && deploy.name !== undefined ? deploy.name : `${wanted.id}-${n}`;
      if (state.isNameTaken(agent)) continue;
      left -= 1;
      const pending = deploy.together === true ? undefined : { ...wanted, id: agent, preempts: deploy.preempts };
      this.#place({ agent, need, strategy: wanted.strategy, turn: this.#turn }, pending, { reason: 'deployed' });
    }
    if (deploy.together === true) this.#leaveTogether();
  }

  /** Leaves all agents of the deployment unplaced if there is no capacity for all of them. */
  #leaveTogether(): void {
    const { moves, unplaced } = this.#plan;
    if (unplaced.length === 0) return;
    const reason = `there is no room for all ${moves.length + unplaced.length} of them at once`;
    const all = [...moves, ...unplaced].map(({ agent }) => ({ agent, from: undefined, reason }));
    for (const { agent } of moves.splice(0)) this.#trial.release(agent);
    unplaced.splice(0, unplaced.length, ...all);
  }

  #drain(node: NodeId): void {
    const { state } = this.#inputs;
    if (!state.members.has(node)) throw errors.nodeUnknown({ node });
    const name = nameOf(state, node);
    this.#close([node], { draining: true });
    for (const agent of byPriority(state.agents.values())) {
      const { placement } = agent;
      if (placement === undefined) continue;
      if (placement.holders.includes(node)) this.#countCopies(agent, 1);
      if (placement.host !== node || this.#isOnItsWay(agent)) continue;
      this.#placeAnew(agent, { reason: `its host ${name} is drained`, pauseMs: pauseMsOf.move, mayStay: true });
    }
  }

  /** Plans an agent that is already being moved onto its target. Returns whether there is such a move. */
  #isOnItsWay(agent: AgentRecord): boolean {
    const { id, placement, migration } = agent;
    if (migration === undefined || migration.epoch !== undefined || migration.target === placement?.host) return false;
    const { target: to } = migration;
    this.#release(agent);
    this.#trial.reserve(id, to, needAt(agent, to));
    const bytes = this.#inputs.bytesOf(agent);
    const reason = 'it is on its way there already';
    this.#plan.moves.push({ agent: id, from: placement?.host, to, reason, bytes, pauseMs: pauseMsOf.move });
    return true;
  }

  /** Closes nodes: they accept no agents and no state any more. */
  #close(nodes: Iterable<NodeId>, how: { draining?: true; silent?: true }): void {
    const { state, loads, isSilent, isAvoided } = this.#inputs;
    for (const node of nodes) {
      this.#closedNodes.add(node);
      const member = state.members.get(node);
      if (member?.membership === 'alive')
        this.#trial.changeNode(profileSeen(member, loads, isSilent(node), isAvoided(node)), how);
    }
    this.#open = [...this.#inputs.state.members.keys()].filter((node) => this.#takesStates(node)).length;
  }

  #takesStates(node: NodeId): boolean {
    const { state } = this.#inputs;
    return state.isAlive(node) && !state.isDraining(node) && !this.#closedNodes.has(node);
  }

  /** A single site is a remote one if no node is in a failure domain of that name. */
  #loseEither(asked: Extract<PlanAsked, { kind: 'lose' }>): void {
    const { state } = this.#inputs;
    const [only = ''] = asked.nodes.length === 0 && asked.sites.length === 1 ? asked.sites : [];
    const isRemote = state.federation.hasCluster(only) && !state.alive().some(({ profile }) => profile.site === only);
    const remote = asked.remoteSite ?? (isRemote ? only : undefined);
    if (remote === undefined) this.#lose(this.#lostBy(asked));
    else this.#loseRemoteSite(remote);
  }

  #loseRemoteSite(name: string): void {
    const loss = this.#inputs.state.federation.planLoss(name, ({ id, type, needs }) => {
      const need = needOf({
        type,
        capabilities: needs?.capabilities ?? [],
        constraints: needs && { resources: needs.resources },
      });
      // An agent of home may have the same name.
      const ask = { agent: `${name}/${id}`, need, strategy: 'least_loaded', turn: this.#turn };
      const { node, rejected = {} } = this.#trial.place(ask) ?? {};
      return node === undefined ? { reason: this.#whyNowhere(ask, rejected) } : { node };
    });
    if (loss instanceof Error) throw loss;
    this.#plan.remoteSite = loss;
    for (const { agent, node, site: other, reason = '' } of loss.agents)
      if ((node ?? other) === undefined) this.#plan.unplaced.push({ agent, from: undefined, reason });
  }

  #lostBy({ nodes, sites }: Extract<PlanAsked, { kind: 'lose' }>): ReadonlySet<NodeId> {
    const { state } = this.#inputs;
    for (const node of nodes) if (!state.members.has(node)) throw errors.nodeUnknown({ node });
    const there = state.alive().filter(({ profile }) => sites.includes(profile.site));
    const unknown = sites.find((site) => !there.some(({ profile }) => profile.site === site));
    if (unknown !== undefined) throw agentErrors.siteUnknown({ site: unknown });
    return new Set([...nodes, ...there.map(({ node }) => node)]);
  }

  #lose(lost: ReadonlySet<NodeId>): void {
    const { state, voters } = this.#inputs;
    const stays = (node: NodeId): boolean => state.isAlive(node) && !lost.has(node);
    const left = voters.filter(stays).length;
    const needed = majorityOf(voters.length);
    this.#plan.voters = { lost: voters.filter((node) => lost.has(node)), left, needed };
    this.#lostNodes = lost;
    this.#close(lost, { silent: true });
    const isOn = (where: Placement | undefined): boolean => where?.holders.some((node) => lost.has(node)) === true;
    const leaving: AgentRecord[] = [];
    let concerned = 0;
    for (const agent of state.agents.values()) {
      const { placement, active } = agent;
      const isConcerned = isOn(placement) || (active !== placement && isOn(active));
      if (placement === undefined || !isConcerned) continue;
      concerned += 1;
      if (concerned > concernedMax) {
        this.#omittedCount += 1;
        continue;
      }
      const isHit = lost.has(placement.host);
      const why = this.#whyWaiting(agent) ?? (isHit && left < needed ? noVoters : undefined);
      if (why !== undefined) this.#leaveUnplaced(agent, why);
      else if (left >= needed) {
        this.#countCopies(agent, placement.holders.filter((node) => lost.has(node)).length);
        if (isHit && leaving.length < plannedMax) leaving.push(agent);
        else if (isHit) this.#omittedCount += 1;
      }
    }
    // All agents leave the lost nodes before any of them is placed again.
    for (const agent of leaving) this.#release(agent);
    for (const agent of byPriority(leaving)) {
      const { host } = agent.placement as Placement;
      this.#placeAnew(agent, { reason: `its host ${nameOf(state, host)} is lost`, pauseMs: pauseMsOf.recovery });
    }
  }

  /**
   * Why an agent cannot be recovered after the loss: too few replicas of its last acknowledged state are left.
   * Undefined when it can be.
   */
  #whyWaiting(agent: AgentRecord): string | undefined {
    const holders = agent.active?.holders ?? [];
    const isLeft = (node: NodeId): boolean => this.#inputs.state.isAlive(node) && !this.#lostNodes.has(node);
    if (hasRecoveryQuorum(agent, isLeft) || !holders.some((node) => this.#lostNodes.has(node))) return undefined;
    return `it waits for its holders: ${holders.filter(isLeft).length} of ${holders.length} are left, and that is too few`;
  }

  #leaveUnplaced({ id: agent, placement }: AgentRecord, reason: string): void {
    if (this.#plan.unplaced.length >= plannedMax) this.#omittedCount += 1;
    else this.#plan.unplaced.push({ agent, from: placement?.host, reason });
  }

  #rebalance(): void {
    const { state } = this.#inputs;
    this.#close([], {});
    const rules = { ...rebalanceRules, movesMax: evenedMax };
    const { moves, end, stays } = this.#trial.rebalance(this.#inputs.moveCosts(), rules);
    if (moves.length === 0 && end !== 'even') this.#plan.stays = stays;
    if (end === 'moves_max') this.#plan.cut = `there are more than ${evenedMax} moves: plan again after these`;
    for (const { agent: id, from, to, gain, costS } of moves) {
      const agent = state.agents.get(id) as AgentRecord;
      if (!statesOf(agent).includes(to)) this.#countCopies(agent, 1);
      const reason = `evens the two nodes out by ${gain.toFixed(1)} %`;
      const bytes = this.#inputs.bytesOf(agent);
      this.#plan.moves.push({ agent: id, from, to, reason, bytes, pauseMs: Math.round(1_000 * costS) });
    }
  }

  // ---- one agent ----

  /** Finds another node for an agent, as the leader would once the agent has to leave its host. */
  #placeAnew(agent: AgentRecord, leaving: Leaving): void {
    if (this.#decisionCount >= plannedMax) {
      this.#omittedCount += 1;
      return;
    }
    this.#release(agent);
    const wanted = withNewNeeds(this.#inputs.state, agent);
    if (wanted !== undefined && this.#moveByNewNeeds(wanted, leaving)) return;
    const ask = askOf(agent, this.#turn);
    const remote = this.#decideRemote(agent);
    if (remote === undefined) this.#place(ask, agent, leaving);
    else this.#placeHost(ask, agent, remote, leaving);
  }

  /** Plans an outdated agent onto a node that meets its group's current needs, and returns whether there is one. */
  #moveByNewNeeds(wanted: AgentRecord, leaving: Leaving): boolean {
    const ask = askOf(wanted, this.#turn);
    const node = (this.#decideRemote(wanted) ?? this.#inputs.planner.choose(ask))?.node;
    if (node === undefined) return false;
    this.#decisionCount += 1;
    this.#trial.reserve(wanted.id, node, ask.need);
    this.#move(ask, wanted, node, leaving);
    return true;
  }

  /** Undefined for an agent that is not remote. */
  #decideRemote(agent: AgentRecord): Decision | undefined {
    const { remote, planner } = this.#inputs;
    return remote.decide(agent, { nodes: () => planner.candidates(), turn: this.#turn });
  }

  /** Plans the host of a remote agent, which has to reach the agent's placement target. */
  #placeHost(ask: Ask, agent: AgentRecord, decision: Decision, leaving: Leaving): void {
    this.#decisionCount += 1;
    const to = decision.node ?? this.#atWorst(() => this.#decideRemote(agent));
    const node = to ?? (leaving.mayStay && agent.placement?.host);
    if (node !== undefined) this.#trial.reserve(agent.id, node, ask.need);
    if (to !== undefined) this.#move(ask, agent, to, leaving);
    else this.#leaveUnplaced(agent, `no container can take it: ${whyNone(decision, refusalsMax)}`);
  }

  /**
   * `pending`: the agent, which may preempt others; undefined for agents that are deployed together, which preempt
   * none.
   */
  #place(ask: Ask, pending: UnplacedAgent | undefined, leaving: Leaving): void {
    this.#decisionCount += 1;
    const { agent, need } = ask;
    const from = pending?.placement?.host;
    const choice = this.#trial.place(ask);
    if (choice?.node !== undefined) return this.#move(ask, pending, choice.node, leaving);
    if (pending?.preempts === true && this.#preempt(ask, pending, leaving)) return;
    const degraded = this.#atWorst(() => this.#trial.place(ask));
    if (degraded !== undefined) return this.#move(ask, pending, degraded, leaving);
    const why = this.#whyNowhere(ask, choice?.rejected ?? {});
    const reason = leaving.isPreempted === true ? `${leaving.reason}, and ${why}` : why;
    this.#plan.unplaced.push({ agent, from, reason });
    if (from !== undefined && leaving.mayStay === true) this.#trial.reserve(agent, from, need);
  }

  /** The node that `find` chooses if the degraded nodes that are a last resort count as healthy. */
  #atWorst(find: () => { node: NodeId | undefined } | undefined): NodeId | undefined {
    const { state, loads, planner, isSilent, isLastResort } = this.#inputs;
    this.#lastResorts ??= state.alive().filter(({ node }) => isLastResort(node) && !this.#closedNodes.has(node));
    if (this.#lastResorts.length === 0) return undefined;
    const healed = new Trial(planner);
    for (const member of this.#lastResorts)
      healed.changeNode(profileSeen(member, loads, isSilent(member.node), true), { degraded: false });
    const node = find()?.node;
    healed.end();
    return node;
  }

  #move({ agent }: Ask, pending: UnplacedAgent | undefined, to: NodeId, leaving: Leaving): void {
    const { reason, pauseMs = 0, preempted } = leaving;
    this.#turn += 1;
    const before = this.#inputs.state.agents.get(agent);
    const bytes = before === undefined ? 0 : this.#inputs.bytesOf(before);
    this.#plan.moves.push({
      agent,
      from: pending?.placement?.host,
      to,
      reason,
      bytes,
      pauseMs,
      ...(preempted && { preempted }),
    });
  }

  /** Preempts agents of lower priority and places them again; they may preempt others in turn. */
  #preempt(ask: Ask, pending: UnplacedAgent, leaving: Leaving): boolean {
    const { state, planner } = this.#inputs;
    this.#lookedAt += state.agents.size;
    if (this.#lookedAt > Math.max(lookedAtMax, state.agents.size)) {
      this.#plan.cut = 'preemption may place more of them; this was not examined';
      return false;
    }
    const tenants = { candidates: planner.candidates(), needOf: (agent: string) => planner.needOf(agent) };
    const preemption = findPreemption(state, pending, tenants);
    if (preemption === undefined) return false;
    const preempted = preemption.preempted.flatMap(({ agent }) => state.agents.get(agent) ?? []);
    for (const other of preempted) this.#release(other);
    this.#trial.reserve(ask.agent, preemption.node, ask.need);
    const names = preempted.map(({ id }) => id);
    // The target is not prepared, because the preempted agents have to leave first.
    const pauseMs = pending.placement === undefined ? 0 : pauseMsOf.recovery;
    const why = `${leaving.reason}; ${names.join(', ')} would be preempted`;
    this.#move(ask, pending, preemption.node, { reason: why, pauseMs, preempted: names });
    const reason = `is preempted by ${ask.agent}`;
    for (const other of byPriority(preempted))
      this.#placeAnew(other, { reason, pauseMs: pauseMsOf.recovery, isPreempted: true });
    return true;
  }

  #release(agent: AgentRecord): void {
    for (const node of placesOf(agent)) this.#trial.release(nameAt(agent, node));
  }

  #whyNowhere(ask: Ask, rejected: Rejections): string {
    if (this.#why?.need === ask.need && this.#why.rejected === rejected) return this.#why.reason;
    if (this.#explanationCount >= explainedMax) return 'no node can take it';
    this.#explanationCount += 1;
    const { rejected: refusals = [] } = this.#inputs.planner.explain(ask) ?? {};
    const reason = `no node can take it: ${whyNone({ strategy: ask.strategy, node: undefined, rejected: refusals }, refusalsMax)}`;
    this.#why = { need: ask.need, rejected, reason };
    return reason;
  }

  /**
   * Counts the copies of an agent's state to other nodes: `wanted` copies, or fewer when fewer nodes are without the
   * state.
   */
  #countCopies(agent: AgentRecord, wanted: number): void {
    const { copies } = this.#plan;
    const holders = agent.placement?.holders ?? [];
    const spare = this.#open - holders.filter((node) => this.#takesStates(node)).length;
    const count = Math.min(wanted, Math.max(0, spare));
    const bytes = this.#inputs.bytesOf(agent);
    copies.states += count;
    if (bytes === undefined) copies.unknown += count;
    else copies.bytes += count * bytes;
  }
}

/**
 * Makes a plan; nothing is changed. It decides about `plannedMax` agents at most, and looks at the others once. Throws
 * the `ConclaveError` that a deployment or a drain would be answered with.
 */
export function makePlan(inputs: PlanInputs, asked: PlanAsked): Plan {
  const trial = new Trial(inputs.planner);
  try {
    return new PlanMaker(inputs, trial).make(asked);
  } finally {
    trial.end();
  }
}

/**
 * Trial applies tentative changes to the shared planner, with an undo log. Building a separate planner would be linear
 * in the number of agents.
 */
class Trial {
  readonly planner: Planner;
  readonly #undo: (() => void)[] = [];

  constructor(planner: Planner) {
    this.planner = planner;
  }

  reserve(agent: string, node: string, need: Need): void {
    if (this.planner.reserve(agent, node, need)) this.#undo.push(() => this.planner.release(agent));
  }

  release(agent: string): void {
    const node = this.planner.nodeOf(agent);
    const need = this.planner.needOf(agent);
    if (node === undefined || need === undefined) return;
    this.planner.release(agent);
    this.#undo.push(() => this.planner.reserve(agent, node, need));
  }

  /** Chooses a node for an agent that has none, and reserves capacity there. */
  place(ask: Ask): Choice | undefined {
    const choice = this.planner.choose(ask);
    if (choice?.node !== undefined) this.reserve(ask.agent, choice.node, ask.need);
    return choice;
  }

  /** Changes the profile of a node; `before` is its current profile. */
  changeNode(before: NodeProfile, changes: Partial<NodeProfile>): void {
    this.planner.setNode({ ...before, ...changes });
    this.#undo.push(() => this.planner.setNode(before));
  }

  rebalance(costOf: (agent: string) => MoveCost, rules: RebalanceRules): RebalancePlan {
    const plan = planRebalance(this.planner, costOf, rules);
    for (const { agent, from } of plan.moves) {
      const need = this.planner.needOf(agent) as Need;
      this.#undo.push(() => {
        this.planner.release(agent);
        this.planner.reserve(agent, from, need);
      });
    }
    return plan;
  }

  end(): void {
    for (const undo of this.#undo.reverse()) undo();
    this.#undo.length = 0;
  }
}

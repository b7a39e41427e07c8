import { leastLoaded } from '../../../strategies/least-loaded.ts';
import { type Move, type MoveCost, planRebalance, rebalanceRules } from '../../../strategies/planner/rebalance.ts';
import { type Evenness, Scales } from '../../../strategies/planner/scales.ts';
import { type Context, reportLocally } from '../../kernel/interface/context.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import type { LoadBoard } from '../../kernel/membership/load-board.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { isOpen } from '../model/branch.ts';
import type { RebalanceView } from '../model/migration.ts';
import { candidatesFor, decide } from '../placement/placement.ts';
import { plannerInputOf } from '../placement/placer.ts';
import { planTargetMoves, type RemotePlacer, targetScales } from '../placement/remote-placer.ts';
import { candidateOf } from '../registry/reservations.ts';
import type { ClusterStability, LeaderObservations } from './cluster-stability.ts';
import type { BarredFor } from './drain-progress.ts';
import type { MigrationController } from './migration-controller.ts';

const movesText = (count: number): string => `${count} ${count === 1 ? 'move' : 'moves'}`;

/** Moves of one plan. The rest is planned again later, so that no plan takes the leader long. */
const movesMax = 256;
/** Moves at the same time, and of those to the same node, so that new nodes fill up gradually. */
const atOnceMax = 16;
export const intoNodeMax = 4;
/** Moves at the same time together with those that are held up, which do not count towards the two limits above. */
const openMax = 4 * atOnceMax;
/** After a rebalance was stopped, the next plan waits for this share of `rebalanceCalmMs`. */
const againShare = 0.1;

interface Observations extends LeaderObservations {
  barredFor: BarredFor;
  /** Whether starts have failed on the node, so that it gets one agent at a time. */
  isOnTrial(node: NodeId): boolean;
  /** Whether the agent's move waits for something that may take minutes. */
  isHeldUp(agent: AgentRecord): boolean;
  remote: Pick<RemotePlacer, 'isHealthy' | 'avoidedBy'>;
}

/** A move of a rebalance that has begun and not ended. */
interface OpenMove {
  to: string;
  isHeldUp: boolean;
}

/** A plan that is being carried out. */
interface RunningPlan {
  waiting: Move[];
  inProgress: Move[];
  readonly all: number;
  /** Number of agents that arrived. */
  done: number;
}

/**
 * Rebalancer moves agents from full nodes to empty ones, and remote agents between their targets, where the gain exceeds
 * the cost. It runs periodically, soon after a node has joined, and on an operator's request, but only while the
 * cluster is stable. Its state is disposable: the next leader plans again, and the log says which agents have moved
 * recently.
 */
export class Rebalancer {
  readonly #context: Context;
  readonly #log: ReplicatedLog;
  readonly #loads: LoadBoard;
  readonly #migrations: MigrationController;
  readonly #observations: Observations;
  readonly #stability: ClusterStability;
  #run: RunningPlan | undefined;
  /** Whether the last plan moved agents or was stopped: then smaller differences are a reason for the next one. */
  #isUnfinished = false;
  /** Why the last plan moved nothing, if it moved nothing. */
  #stays: string | undefined;
  /** Log index up to which joins and operators' requests are handled; a new leader looks once in any case. */
  #seenIndex = 0;
  #ledSinceMs: number | undefined;
  /** When to plan next without another reason. */
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(
    context: Context,
    log: ReplicatedLog,
    loads: LoadBoard,
    migrations: MigrationController,
    stability: ClusterStability,
    observations: Observations,
  ) {
    this.#context = context;
    this.#log = log;
    this.#loads = loads;
    this.#migrations = migrations;
    this.#observations = observations;
    this.#stability = stability;
  }

  /** Plans or continues a rebalance; runs on the leader, after all other control loops. */
  tick(): void {
    this.#ledSinceMs ??= this.#context.nowMs;
    if (this.#log.isPlanProposed() || (this.#run === undefined && !this.#isDue())) return;
    const reason = this.#isSuspended ? 'an operator suspended it' : this.#whyWaits();
    if (reason !== undefined) this.#stop(reason);
    else if (this.#run === undefined) this.#plan();
    else this.#advance(this.#run);
  }

  get #everyMs(): number {
    return this.#context.settings.rebalanceEveryMs || Number.POSITIVE_INFINITY;
  }

  get #isSuspended(): boolean {
    return this.#log.state.rebalance?.suspended === true;
  }

  /** Whether an operator's request is not handled yet, and too new for an earlier leader to have done so long ago. */
  get #isAsked(): boolean {
    const { askedAt = 0 } = this.#log.state.rebalance ?? {};
    return askedAt > this.#seenIndex && this.#stability.ageMs(askedAt) < this.#context.settings.rebalanceCoolDownMs;
  }

  #isDue(): boolean {
    if (this.#isAsked || this.#context.nowMs >= this.#dueMs) return true;
    return this.#everyMs < Number.POSITIVE_INFINITY && this.#stability.openedAt > this.#seenIndex;
  }

  #whyWaits(): string | undefined {
    const { nowMs, settings } = this.#context;
    const ledMs = nowMs - (this.#ledSinceMs ?? nowMs);
    if (ledMs < settings.rebalanceCalmMs) return `this node has led for only ${Math.floor(ledMs / 1_000)} s`;
    return this.#stability.reason(this.#observations);
  }

  #stop(reason: string): void {
    if (this.#run === undefined) return;
    const { done, all } = this.#run;
    this.#run = undefined;
    this.#isUnfinished = true;
    this.#dueMs = this.#context.nowMs + againShare * this.#context.settings.rebalanceCalmMs;
    const text = `rebalancing stops after ${done} of ${movesText(all)}: ${reason}`;
    reportLocally(this.#context, 'rebalanceStopped', text, { done, all, reason });
  }

  #plan(): void {
    const { state } = this.#log;
    const startAt = this.#isUnfinished || this.#isAsked ? rebalanceRules.stopAt : rebalanceRules.startAt;
    this.#isUnfinished = false;
    this.#stays = undefined;
    this.#seenIndex = state.index;
    const flapping = this.#stability.flapping();
    // A node that is left out for now gets its share as soon as it may have agents, not only after the full interval.
    this.#dueMs = this.#context.nowMs + Math.min(this.#everyMs, ...flapping.values());
    const moves = [...this.#movesBetweenNodes(startAt, flapping), ...this.#movesBetweenTargets(startAt)];
    if (moves.length === 0) return;
    const fullness = this.#scales.evenness();
    const text = `rebalancing begins with ${movesText(moves.length)}: ${this.#fullText(fullness)}`;
    reportLocally(this.#context, 'rebalanceBegun', text, { moves: moves.length, fullness });
    this.#run = { waiting: moves, inProgress: [], all: moves.length, done: 0 };
    this.#advance(this.#run);
  }

  #movesBetweenTargets(startAt: number): Move[] {
    const { state } = this.#log;
    const { remote } = this.#observations;
    const costs = () => withBarred(state, this.#costs(), (agent) => remote.avoidedBy(agent));
    return planTargetMoves(state, (id) => remote.isHealthy(id), costs, {
      ...rebalanceRules,
      startAt,
      movesMax,
    });
  }

  #movesBetweenNodes(startAt: number, flapping: ReadonlyMap<NodeId, number>): Move[] {
    const { state } = this.#log;
    // Looking at the nodes is cheap; looking at all agents is not.
    if (this.#scales.isWithin(startAt)) return [];
    const isClosed = (node: NodeId): boolean => flapping.has(node) || this.#observations.isAvoided(node);
    const planner = plannerInputOf(state, this.#loads, isClosed);
    // An agent that is being moved counts only at its target, or others would leave its host in its place.
    for (const { id, placement, migration } of state.agents.unsettled())
      if (migration !== undefined && migration.target !== placement?.host) planner.release(id);
    const { moves, stays } = planRebalance(planner, this.moveCosts(), { ...rebalanceRules, startAt, movesMax });
    if (moves.length === 0) {
      const [node] = flapping.keys();
      const others = node && `${nameOf(state, node)} was down recently, and gets no agents yet; among the others `;
      this.#stays = `${others ?? ''}${stays}`;
    }
    return moves;
  }

  #fullText(nodes: Evenness): string {
    const { state } = this.#log;
    const containers =
      state.placementTargets.size === 0 ? '' : `, containers ${rangeOf(targetScales(state).evenness())}`;
    return `nodes are ${rangeOf(nodes)} full${containers}`;
  }

  /** Returns a function that says what it costs to move an agent to another node now, or why it stays. */
  moveCosts(): (agent: string) => MoveCost {
    const { state } = this.#log;
    return withBarred(state, betweenNodes(state, this.#costs()), this.#observations.barredFor);
  }

  #costs(): (agent: string) => MoveCost {
    const { rebalanceCoolDownMs } = this.#context.settings;
    return moveCostsOf(this.#log.state, this.#stability, this.#migrations, rebalanceCoolDownMs);
  }

  /**
   * Begins as many of the planned moves as may be in progress, and ends the rebalance after the last one. Moves that
   * are held up continue without it, so that the next plan does not wait for them.
   */
  #advance(run: RunningPlan): void {
    const { agents } = this.#log.state;
    const ended = run.inProgress.filter(({ agent }) => !this.#isMoving(agent));
    run.done += ended.filter(({ agent, to }) => placeOf(agents.get(agent)) === to).length;
    run.inProgress = run.inProgress.filter((move) => !ended.includes(move));
    const open = this.#openMoves(run);
    run.waiting = run.waiting.filter((move) => {
      if (!this.#hasSlot(move.to, open)) return true;
      this.#begin(move);
      run.inProgress.push(move);
      open.push({ to: move.to, isHeldUp: false });
      return false;
    });
    if (run.waiting.length === 0 && open.every(({ isHeldUp }) => isHeldUp)) this.#end(run);
  }

  /** The open moves of this plan and of earlier ones. */
  #openMoves({ inProgress }: RunningPlan): OpenMove[] {
    const { agents } = this.#log.state;
    const targets = new Map(inProgress.map(({ agent, to }) => [agent, to]));
    for (const { id, migration } of agents.unsettled())
      if (migration?.rebalances) targets.set(id, migration.registrant ?? migration.target);
    return [...targets].map(([id, to]) => {
      const agent = agents.get(id);
      return { to, isHeldUp: agent !== undefined && this.#observations.isHeldUp(agent) };
    });
  }

  /** Whether one more move to a node or a placement target may begin. */
  #hasSlot(place: string, open: readonly OpenMove[]): boolean {
    if (open.length >= openMax) return false;
    const going = open.filter(({ isHeldUp }) => !isHeldUp);
    if (going.length >= Math.min(atOnceMax, this.#context.settings.drainMovesMax)) return false;
    if (this.#observations.isOnTrial(place)) return !open.some(({ to }) => to === place);
    return going.filter(({ to }) => to === place).length < intoNodeMax;
  }

  #end({ done, all, inProgress: { length: heldUp } }: RunningPlan): void {
    this.#run = undefined;
    // Another plan finds what is left, or other agents in place of those whose move failed. When no agent arrived,
    // further moves would fail as well.
    this.#isUnfinished = done > 0;
    if (done > 0) this.#dueMs = this.#context.nowMs;
    const fullness = this.#scales.evenness();
    const rest = heldUp === 0 ? '' : `, ${heldUp} still waiting`;
    const text = `rebalancing ended with ${done} of ${movesText(all)}${rest}: ${this.#fullText(fullness)}`;
    reportLocally(this.#context, 'rebalanceEnded', text, { done, failed: all - done - heldUp, all, fullness });
  }

  #isMoving(agent: string): boolean {
    return this.#log.state.agents.get(agent)?.migration !== undefined || this.#migrations.isProposed(agent);
  }

  /** Begins a move, unless other decisions since the plan have left it without use, or its target is unfit now. */
  #begin({ agent: id, from, to }: Move): void {
    const { state } = this.#log;
    const agent = state.agents.get(id);
    const scales = agent?.remote === undefined ? this.#scales : targetScales(state);
    const here = scales.full(from);
    const there = scales.full(to);
    if (agent === undefined || placeOf(agent) !== from || !(here > there) || !this.#migrations.mayBegin(id)) return;
    if (!this.#mayTake(to, agent)) return;
    const name = (place: string): string => scales.candidate(place)?.name ?? place;
    const reason = `${name(from)} is ${percent(here)} full, ${name(to)} ${percent(there)}`;
    if (agent.remote !== undefined)
      return void this.#migrations.toOtherTarget(agent, { only: to }, reason, { rebalances: true });
    const wanted = { ...agent, strategy: 'least_loaded' };
    const decision = { ...decide(wanted, candidatesFor(state, this.#loads, wanted), 0), node: to };
    this.#migrations.begin(agent, to, reason, { decision, rebalances: true });
  }

  #mayTake(place: string, agent: AgentRecord): boolean {
    const { remote, isAvoided, barredFor } = this.#observations;
    if (agent.remote !== undefined) return remote.isHealthy(place) && !remote.avoidedBy(agent).has(place);
    return !isAvoided(place) && !barredFor(agent).has(place);
  }

  /** The nodes by their reservations in the log. */
  get #scales(): Scales {
    const { state } = this.#log;
    return new Scales(state.alive().map((member) => candidateOf(member, state.reservations.on(member.node))));
  }

  /** State of the rebalance, as this leader sees it. */
  view(): RebalanceView {
    const fullness = this.#scales.evenness();
    const { all = 0, done = 0, waiting = [], inProgress = [] } = this.#run ?? {};
    const failed = all - done - waiting.length - inProgress.length;
    const moves = this.#run && { done, failed, all };
    const viewOf = (phase: RebalanceView['phase'], text: string): RebalanceView => ({
      phase,
      text,
      fullness,
      moves,
      ...this.#containersView(),
    });
    if (this.#isSuspended) return viewOf('suspended', 'suspended by an operator');
    const reason = this.#whyWaits();
    if (reason !== undefined) return viewOf('waiting', `waits: ${reason}`);
    if (moves !== undefined)
      return viewOf('moving', `${done} of ${movesText(all)} done${failed > 0 ? `, ${failed} failed` : ''}`);
    if (this.#isAsked) return viewOf('due', 'begins at once');
    return viewOf('idle', `${this.#fullText(fullness)}: ${this.#whyIdle()}`);
  }

  #containersView(): Pick<RebalanceView, 'containers'> {
    const { state } = this.#log;
    if (state.placementTargets.size === 0) return {};
    const moves = this.#movesBetweenTargets(rebalanceRules.stopAt).map(({ agent, from, to }) => ({
      agent,
      from,
      to,
    }));
    return { containers: { fullness: targetScales(state).evenness(), moves } };
  }

  #whyIdle(): string {
    const { startAt } = rebalanceRules;
    if (this.#scales.isWithin(startAt) && this.#movesBetweenTargets(startAt).length === 0) return 'nothing to do';
    if (this.#stays !== undefined) return this.#stays;
    const leftMs = Math.max(0, this.#dueMs - this.#context.nowMs);
    return leftMs === Number.POSITIVE_INFINITY
      ? 'starts only on request'
      : `checks again in ${Math.ceil(leftMs / 1_000)} s`;
  }
}

/** The place whose fullness a rebalance of the agent changes: its placement target, or else its host. */
const placeOf = (agent: AgentRecord | undefined): string | undefined =>
  agent?.placement?.registrant ?? agent?.placement?.host;

function percent(share: number): string {
  const hundredths = 100 * share;
  return `${hundredths < 10 ? Math.round(10 * hundredths) / 10 : Math.round(hundredths)} %`;
}

const rangeOf = ({ least, most }: Evenness): string => `${percent(least / 100)} to ${percent(most / 100)}`;

/** Pause of a move when none was measured yet, ms. */
const unmeasuredMs = 150;
/** Longest pause that counts, ms: a longer one means that a clock was set meanwhile. */
const pauseMsMax = 30_000;

/**
 * Strategies that aim at evenness only. Any other strategy places an agent for a reason that rebalancing does not know.
 */
const evenStrategies: ReadonlySet<string> = new Set(['least_loaded', 'round_robin']);
const isForEvenness = (strategy: string): boolean =>
  strategy.split(',').every((part) => evenStrategies.has(part.split('=', 1)[0] ?? ''));

/**
 * Returns a function that says what it costs to move an agent, or why the agent stays. The cost is the pause of the
 * agent's last move; for an agent that never moved, the median pause of the others. `coolDownMs`: how long a moved
 * agent stays where it is.
 */
export function moveCostsOf(
  { agents }: ClusterState,
  stability: Pick<ClusterStability, 'ageMs'>,
  migrations: Pick<MigrationController, 'isHeldBack'>,
  coolDownMs: number,
): (agent: string) => MoveCost {
  const pauses: number[] = [];
  /** Types and agents for which other agents have an affinity. */
  const company = new Set<string>();
  for (const { lastMove, constraints } of agents.values()) {
    if (lastMove?.pauseMs !== undefined) pauses.push(lastMove.pauseMs);
    for (const { kind, to, weight } of constraints?.affinities ?? []) if (weight > 0) company.add(`${kind} ${to}`);
  }
  const ordinaryMs = pauses.sort((a, b) => a - b)[pauses.length >> 1] ?? unmeasuredMs;
  const whyStays = (agent: AgentRecord): MoveCost['stays'] => {
    const failed = migrations.isHeldBack(agent.id) ? 'its last move failed a moment ago' : undefined;
    const why = whyFixed(agent, company) ?? failed;
    if (why !== undefined) return fixed(why);
    const { index, drained } = agent.lastMove ?? {};
    // An agent that had to leave a drained node may return to it soon: that is one move, not a series of moves to and
    // fro.
    if (index === undefined || drained) return undefined;
    const agoMs = stability.ageMs(index);
    const text = `it was moved ${spanText(agoMs)} ago, and stays for another ${spanText(coolDownMs - agoMs)}`;
    return agoMs < coolDownMs ? { why: text, counted: `moved less than ${spanText(coolDownMs)} ago` } : undefined;
  };
  const costs = new Map<string, MoveCost>();
  return (id) => {
    let cost = costs.get(id);
    if (cost !== undefined) return cost;
    const agent = agents.get(id);
    const pauseMs = Math.min(agent?.lastMove?.pauseMs ?? ordinaryMs, pauseMsMax);
    cost = { costS: pauseMs / 1_000, stays: agent === undefined ? fixed('it is gone') : whyStays(agent) };
    if (agent !== undefined && agent.strategy !== leastLoaded.name) cost.mayCrowd = true;
    costs.set(id, cost);
    return cost;
  };
}

/** The same costs for moves between nodes: the host of a remote agent has to stay within reach of its registrant. */
const betweenNodes =
  ({ agents }: ClusterState, costOf: (agent: string) => MoveCost) =>
  (agent: string): MoveCost =>
    agents.get(agent)?.remote === undefined ? costOf(agent) : { costS: 0, stays: fixed('it runs in a container') };

/** The same costs with the places to which each agent must not move, which are looked up once for each agent. */
function withBarred(
  { agents }: ClusterState,
  costOf: (agent: string) => MoveCost,
  barredFor: (agent: AgentRecord) => ReadonlySet<string>,
): (agent: string) => MoveCost {
  const costs = new Map<string, MoveCost>();
  return (id) => {
    let cost = costs.get(id);
    if (cost !== undefined) return cost;
    const agent = agents.get(id);
    cost = costOf(id);
    if (agent !== undefined && cost.stays === undefined) cost = { ...cost, barred: barredFor(agent) };
    costs.set(id, cost);
    return cost;
  };
}

const fixed = (why: string): MoveCost['stays'] => ({
  why,
  counted: 'cannot move because of their requirements ("conclave explain" shows them)',
});

function whyFixed(
  { id, type, strategy, placement, active, migration, crashLoop, branches = [] }: AgentRecord,
  company: ReadonlySet<string>,
): string | undefined {
  const isWell = placement !== undefined && active?.epoch === placement.epoch && crashLoop === undefined;
  if (!isWell) return 'it does not run yet, or fails';
  if (migration !== undefined) return 'it is being moved';
  if (!isForEvenness(strategy)) return `its strategy, ${strategy}, keeps it there`;
  if (branches.some(isOpen)) return 'a branch of it will be merged there';
  const hasCompany = company.has(`type ${type}`) || company.has(`agent ${id}`);
  return hasCompany ? 'other agents want to run with it' : undefined;
}

/** Formats a duration, ms, for people. */
const spanText = (ms: number): string =>
  ms < 120_000 ? `${Math.ceil(ms / 1_000)} s` : `${Math.round(ms / 60_000)} min`;

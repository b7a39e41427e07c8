import type { Decision } from '../../../strategies/strategy.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { AgentRecord, ClusterState } from '../../kernel/state/cluster-state.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import type { Changes } from '../../lib/change-feed.ts';
import { type Needing, needOf } from '../model/constraints.ts';
import { hasRecoveryQuorum } from '../registry/recovery.ts';
import { instead } from './placement.ts';

/**
 * Different needs whose agents may wait in one pass for the node that was chosen for them. After that all other agents
 * wait, too.
 */
const waitingMax = 8;

/**
 * Number of nodes of one machine that start their first agents at the same time. That takes much processor time on each
 * of them, and the leader may be on that machine, too.
 */
const firstStartsMax = 8;

/**
 * Limit on concurrent starts on one machine while the leader lags; it is divided by the timeout scale. Each start opens
 * connections, and the leader may be on that machine, too.
 */
const startsWhileLateMax = 48;

/** The leader's observations that decide how many agents may start. */
export interface StartConditions {
  /** Whether a node gets one agent at a time. */
  isOnTrial(node: NodeId): boolean;
  /** Whether a living member has long not answered this leader. */
  isSilent(node: NodeId): boolean;
  /** The timeout scale: above 1 while the leader of a large cluster lags. */
  timeoutScale(): number;
}

/**
 * StartLimiter limits the concurrent starts of agents on each node. So no node gets hundreds of agents at once when
 * others die or when it returns, and agents of a higher priority start first.
 */
export class StartLimiter {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #conditions: StartConditions;
  /** Placements that are not active yet, and since when this leader knows them. */
  #startingAgents = new Map<string, { epoch: number; sinceMs: number }>();
  /** The nodes on which agents are to start whose placement is decided, and not in the log yet. */
  readonly #expectedStarts = new Map<string, NodeId>();
  /** The `since` of each member. */
  readonly #members = new Map<NodeId, number>();
  readonly #changes: Changes;
  /** When living members came back that did so a moment ago, ms. */
  readonly #returnedMs = new Map<NodeId, number>();
  readonly #counts = new Map<NodeId, number>();
  readonly #countsByMachine = new Map<string, number>();
  /** Number of nodes that start their first agents, by machine. */
  readonly #firstStarts = new Map<string, number>();
  /** Nodes that returned a moment ago. Empty when most nodes did, since there are few others then. */
  #returnedNodes: ReadonlySet<NodeId> = new Set();
  #isFull = false;
  /** Needs of agents that wait for their turn at a node, since the last `look`. */
  readonly #waitingNeeds = new Set<object>();

  constructor(context: Context, state: ClusterState, conditions: StartConditions) {
    this.#context = context;
    this.#state = state;
    this.#conditions = conditions;
    this.#changes = state.members.watch();
  }

  /**
   * Whether an agent has to wait whatever is decided for it: decisions for all such agents would keep the leader busy.
   */
  isLater(agent: Needing, reserved: NodeId | undefined): boolean {
    if (this.#isFull) return true;
    if (reserved !== undefined) return !this.#hasCapacity(reserved);
    return this.#waitingNeeds.size >= waitingMax || this.#waitingNeeds.has(needOf(agent));
  }

  /** Counts the starts that are in progress. */
  look(): void {
    const { nowMs, settings } = this.#context;
    this.#counts.clear();
    this.#countsByMachine.clear();
    this.#firstStarts.clear();
    this.#waitingNeeds.clear();
    for (const node of this.#expectedStarts.values()) this.#count(node);
    const knownStarts = this.#startingAgents;
    this.#startingAgents = new Map();
    for (const agent of this.#state.agents.unsettled()) {
      const { id, placement, active, crashLoop, gaveWay } = agent;
      const isThere = active?.host === placement?.host && active?.boot === placement?.boot;
      if (placement === undefined || isThere || gaveWay !== undefined || crashLoop !== undefined) continue;
      let known = knownStarts.get(id);
      if (known?.epoch !== placement.epoch) known = { epoch: placement.epoch, sinceMs: nowMs };
      this.#startingAgents.set(id, known);
      const isOnItsWay = nowMs - known.sinceMs < settings.startTimeoutMs && !this.#isHeldUp(agent);
      if (isOnItsWay && this.#state.stands(placement)) this.#count(placement.host);
    }
    this.#lookAtReturns();
    this.#isFull = this.#areAllFull();
  }

  #lookAtReturns(): void {
    const { nowMs, settings } = this.#context;
    for (const node of this.#changes.take(this.#members)) {
      const { since, membership } = this.#state.members.get(node) ?? {};
      const seen = this.#members.get(node);
      if (seen === since) continue;
      if (since === undefined) this.#members.delete(node);
      else this.#members.set(node, since);
      if (seen !== undefined && membership === 'alive') this.#returnedMs.set(node, nowMs);
      else this.#returnedMs.delete(node);
    }
    for (const [node, atMs] of this.#returnedMs) if (nowMs - atMs >= settings.returnedMs) this.#returnedMs.delete(node);
    const areMost = 2 * this.#returnedMs.size > this.#state.alive().length;
    this.#returnedNodes = new Set(areMost ? [] : this.#returnedMs.keys());
  }

  /** Counts an agent that is to start on a node. */
  begin(agent: string, node: NodeId): void {
    this.#expectedStarts.set(agent, node);
    this.#count(node);
    if (!this.#hasCapacity(node)) this.#isFull = this.#areAllFull();
  }

  /** The log has the placement, or has refused it. */
  arrived(agent: string): void {
    this.#expectedStarts.delete(agent);
  }

  /**
   * The decision as it can be carried out now; undefined when the chosen node has enough starts in progress, so that
   * the agent waits for it. If the chosen node returned recently or is on trial, the next best node replaces it.
   * `reserved`: the node of the agent's reservation. `isFit`: whether a node may be that replacement.
   */
  take(agent: Needing, decision: Decision, reserved?: NodeId, isFit = (_node: NodeId) => true): Decision | undefined {
    const taken =
      reserved === undefined ? this.#next(decision, isFit) : instead(decision, reserved, 'its room was reserved');
    if (taken === undefined) this.#waitingNeeds.add(needOf(agent));
    return taken;
  }

  #next(decision: Decision, isFit: (node: NodeId) => boolean): Decision | undefined {
    const { node, ranked } = decision;
    if (node === undefined || this.#hasCapacity(node)) return decision;
    if (!this.#isNew(node)) return undefined;
    const next = ranked.find((other) => this.#hasCapacity(other.node) && isFit(other.node));
    const name = ranked.find((one) => one.node === node)?.name ?? node;
    return next && instead(decision, next.node, `${name} takes only few agents for now`);
  }

  /**
   * Whether too many replicas are dead or silent for a recovery: until they are back the agent does not start, and
   * must not take the turn of another one.
   */
  #isHeldUp(agent: AgentRecord): boolean {
    return !hasRecoveryQuorum(agent, (node) => this.#state.isAlive(node) && !this.#conditions.isSilent(node));
  }

  #areAllFull(): boolean {
    return this.#state.alive().every(({ node }) => !this.#hasCapacity(node));
  }

  #hasCapacity(node: NodeId): boolean {
    const { startsPerNodeMax, startsReturnedMax } = this.#context.settings;
    const most = this.#conditions.isOnTrial(node) ? 1 : this.#isNew(node) ? startsReturnedMax : startsPerNodeMax;
    const count = this.#counts.get(node) ?? 0;
    const isFirst = count === 0 && !this.#state.agents.runsAny(node);
    const machine = this.#machineOf(node);
    if (isFirst && (this.#firstStarts.get(machine) ?? 0) >= firstStartsMax) return false;
    const timeoutScale = this.#conditions.timeoutScale();
    if (timeoutScale > 1 && (this.#countsByMachine.get(machine) ?? 0) >= startsWhileLateMax / timeoutScale)
      return false;
    return count < most;
  }

  #machineOf(node: NodeId): string {
    return this.#state.members.get(node)?.profile.machine || `alone ${node}`;
  }

  #isNew(node: NodeId): boolean {
    return this.#conditions.isOnTrial(node) || this.#returnedNodes.has(node);
  }

  #count(node: NodeId): void {
    const machine = this.#machineOf(node);
    if (!this.#counts.has(node) && !this.#state.agents.runsAny(node))
      this.#firstStarts.set(machine, (this.#firstStarts.get(machine) ?? 0) + 1);
    this.#countsByMachine.set(machine, (this.#countsByMachine.get(machine) ?? 0) + 1);
    this.#counts.set(node, (this.#counts.get(node) ?? 0) + 1);
  }
}

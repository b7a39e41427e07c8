import type { Context } from '../../kernel/interface/context.ts';
import type { AgentRecord, ClusterState, Member } from '../../kernel/state/cluster-state.ts';
import { nameOf } from '../../kernel/state/members.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';
import type { Changes } from '../../lib/change-feed.ts';

/** What the leader has observed about nodes and agents, beyond what the log says. */
export interface LeaderObservations {
  /** The nodes that this leader does not hear at present, or that another node suspects. */
  inDoubt(): Iterable<NodeId>;
  /** Whether the node gets no new agents although it is reachable, because it is degraded. */
  isAvoided(node: NodeId): boolean;
  /** Whether too many replicas of the agent are missing for a recovery. */
  isStuck(agent: AgentRecord): boolean;
  /** The agents that may need a decision, oldest first. All others run where they should. */
  queuedAgents(): Iterable<AgentRecord>;
}

/** ClusterStability decides whether the cluster is stable enough to move agents that run well where they are. */
export class ClusterStability {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #ages: LogAges;
  /**
   * Nodes that died or left recently. The time in which such a node gets no agents grows with each failure, so a
   * flapping node gets none.
   */
  readonly #flapBackoff: Backoff;
  /** The log index since which each member has its current membership, and whether the member drains. */
  readonly #lastMemberships = new Map<NodeId, { since: number; drains: boolean }>();
  readonly #changes: Changes;
  #activeTargets: ReadonlySet<string> = new Set();
  /** Log index up to which the members were followed. */
  #index = 0;
  /** The latest change: a node died, joined, returned, or had its drain undone. */
  #latest = { index: 0, text: '' };
  /** Log index at which a node or a placement target last began to accept agents: it joined, returned, or had its drain undone. */
  openedAt = 0;

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
    this.#changes = state.members.watch();
    const { rebalanceCoolDownMs: coolDownMs, rebalanceEveryMs: everyMs, rebalanceCalmMs: calmMs } = context.settings;
    this.#ages = new LogAges(Math.max(coolDownMs, everyMs, calmMs));
    // After a single death the pause is over by the time that the node's return counts as settled, so the node gets its
    // share of agents then.
    this.#flapBackoff = new Backoff({ msMin: calmMs, msMax: Math.max(coolDownMs, calmMs), calmMs: 2 * coolDownMs });
  }

  /** Follows joins, drains and deaths. Every node does so, so that a new leader knows their ages at once. */
  observe(): void {
    const { index, members } = this.#state;
    this.#ages.note(index, this.#context.nowMs);
    if (index === this.#index) return;
    this.#index = index;
    for (const node of this.#changes.take(this.#lastMemberships)) {
      const member = members.get(node);
      if (member === undefined) this.#lastMemberships.delete(node);
      else this.#follow(member);
    }
    if (this.#state.placementTargets.size + this.#activeTargets.size > 0) this.#followTargets();
  }

  #followTargets(): void {
    const { placementTargets, index } = this.#state;
    const active = [...placementTargets.values()].filter(({ state }) => state === 'active').map(({ id }) => id);
    if (active.some((id) => !this.#activeTargets.has(id))) this.openedAt = index;
    this.#activeTargets = new Set(active);
  }

  #follow({ node, profile, membership, since, drain }: Member): void {
    const before = this.#lastMemberships.get(node);
    const drains = drain !== undefined;
    if (before?.since === since && before.drains === drains) return;
    this.#lastMemberships.set(node, { since, drains });
    const isAlive = membership === 'alive';
    if (before?.since !== since) {
      if (!isAlive) this.#flapBackoff.fail(node, this.#context.nowMs);
      if (membership !== 'left') this.#note(since, isAlive, `${profile.name} ${isAlive ? 'joined' : 'died'}`);
    } else if (isAlive && !drains) this.#note(this.#state.index, true, `${profile.name} took agents again`);
  }

  #note(index: number, isOpen: boolean, text: string): void {
    if (isOpen) this.openedAt = Math.max(this.openedAt, index);
    if (index > this.#latest.index) this.#latest = { index, text };
  }

  /** Minimum age of the decision at a log index, ms. */
  ageMs(index: number): number {
    return this.#ages.of(index, this.#context.nowMs);
  }

  /** Living nodes that were gone recently and get no agents yet, each with the time until they do, ms. */
  flapping(): ReadonlyMap<NodeId, number> {
    const { nowMs } = this.#context;
    const nodes = this.#state.alive().map(({ node }) => [node, this.#flapBackoff.leftMs(node, nowMs)] as const);
    return new Map(nodes.filter(([, leftMs]) => leftMs > 0));
  }

  /** Why rebalancing has to wait, as the leader sees it; undefined when the cluster is stable. */
  reason(observations: LeaderObservations): string | undefined {
    const state = this.#state;
    if (state.plannedMoves.size > 0) return 'a plan is being carried out';
    for (const node of observations.inDoubt()) if (state.isAlive(node)) return `${nameOf(state, node)} does not answer`;
    for (const { profile, membership, drain } of state.members.draining())
      if (membership === 'alive' && drain?.done === false) return `${profile.name} drains`;
    const { index, text } = this.#latest;
    const ageMs = this.ageMs(index);
    if (ageMs < this.#context.settings.rebalanceCalmMs) return `${text} ${Math.floor(ageMs / 1_000)} s ago`;
    for (const { type, rollout } of state.types.values())
      if (rollout !== undefined) return `another version of ${type} is being rolled out`;
    for (const agent of observations.queuedAgents())
      if (this.#isUnsettled(agent, observations)) return `${agent.id} is being placed`;
    return undefined;
  }

  /** Whether the agent is being placed, recovered or moved for another reason than rebalancing. */
  #isUnsettled(agent: AgentRecord, observations: LeaderObservations): boolean {
    const { placement, active, migration, crashLoop, decision } = agent;
    if (migration !== undefined) return migration.rebalances !== true;
    if (placement !== undefined && active?.epoch === placement.epoch && this.#state.stands(placement)) return false;
    // An agent that no node can take, that is in a crash loop or that lacks replicas may stay so for long: it does not
    // block rebalancing.
    const isLeft = decision !== undefined && decision.node === undefined;
    return !isLeft && crashLoop === undefined && !observations.isStuck(agent);
  }
}

const marksMax = 1_024;

/**
 * Minimum ages of log entries by this node's own clock, whichever node led when they were written: wall clocks differ
 * and can be set. An entry counts as new when this node first reads it, so its age is never overstated.
 */
export class LogAges {
  readonly #stepMs: number;
  /** Log indexes up to which this node had read the log, each with the time, ms. */
  readonly #marks: { index: number; atMs: number }[] = [];

  /** `spanMs`: the longest age that is measured; the precision is about 1/500 of it. */
  constructor(spanMs: number) {
    this.#stepMs = (2 * spanMs) / marksMax;
  }

  /** Records up to which index this node has read the log. Call it often. */
  note(index: number, nowMs: number): void {
    const last = this.#marks.at(-1);
    if (last !== undefined && (index <= last.index || nowMs - last.atMs < this.#stepMs)) return;
    this.#marks.push({ index, atMs: nowMs });
    if (this.#marks.length > marksMax) this.#marks.shift();
  }

  /** Minimum age of the entry at a log index, ms. */
  of(index: number, nowMs: number): number {
    let low = 0;
    let high = this.#marks.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#marks[middle]?.index ?? 0) < index) low = middle + 1;
      else high = middle;
    }
    return nowMs - (this.#marks[low]?.atMs ?? nowMs);
  }
}

import type { Context } from '../../kernel/interface/context.ts';
import type { EventOf } from '../../kernel/interface/event.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { ClusterState, TypeRecord } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { isThread } from '../model/agent-type.ts';
import { nodeCodeOf } from '../model/node-code.ts';
import { whyPaused } from '../registry/availability.ts';
import { runnableCodeOf, versionOf } from '../registry/type-version.ts';

interface Preparation {
  since: number;
  /** The outcome: '' when the runner is ready, else why it is not; undefined while the preparation is in progress. */
  reason: string | undefined;
  reportedMs: number;
}

/**
 * Prepares this node for the agents that will move here and still run elsewhere. A runner is prepared for each, with
 * the agent's code and without its state, and the agent's host is told. There are never more of them than agents that
 * this node takes.
 */
export class Preparations {
  readonly #context: Context;
  readonly #state: ClusterState;
  readonly #report: (host: NodeId, outcome: MessageOf<'prepared'>) => void;
  readonly #preparations = new Map<string, Preparation>();

  constructor(context: Context, state: ClusterState, report: (host: NodeId, outcome: MessageOf<'prepared'>) => void) {
    this.#context = context;
    this.#state = state;
    this.#report = report;
  }

  agents(): string[] {
    return [...this.#preparations.keys()];
  }

  /** Begins or ends a preparation after a log entry about the agent. */
  onDecided(id: string): void {
    const agent = this.#state.agents.get(id);
    const migration = agent?.migration;
    const known = this.#preparations.get(id);
    // The move has ended. If the agent was started in the prepared runner, it keeps it; otherwise the runner is
    // released.
    if (known !== undefined && known.since !== migration?.since) {
      this.#preparations.delete(id);
      this.#context.out.push({ type: 'releaseAgent', agent: id, migration: known.since });
    }
    if (agent === undefined || migration === undefined || this.#preparations.has(id)) return;
    const { self, boot } = this.#context;
    if (migration.target !== self || migration.boot !== boot || migration.epoch !== undefined) return;
    const { since } = migration;
    const type = this.#state.types.get(agent.type);
    const code = type && runnableCodeOf(type, migration.version ?? versionOf(agent));
    // Loading a module runs its top level, so a paused agent needs no runner and is ready as it is.
    const isPaused = whyPaused(this.#state, agent) !== undefined;
    const reason = code === undefined ? 'its code is unknown' : isPaused ? '' : undefined;
    this.#preparations.set(id, { since, reason, reportedMs: 0 });
    if (code === undefined || isPaused) return;
    this.#context.out.push({ type: 'prepareAgent', ...code, agent: id, agentType: agent.type, migration: since });
  }

  onPrepared({ agent, migration, reason }: EventOf<'agentPrepared'>): void {
    const known = this.#preparations.get(agent);
    if (known?.since !== migration || known.reason !== undefined) return;
    known.reason = reason.slice(0, limits.reasonLengthMax);
    this.#sendOutcome(agent, known);
  }

  #sendOutcome(agent: string, known: Preparation): void {
    const { placement, migration } = this.#state.agents.get(agent) ?? {};
    if (known.reason === undefined || placement === undefined || migration?.epoch !== undefined) return;
    known.reportedMs = this.#context.nowMs;
    this.#report(placement.host, { agent, since: known.since, bytes: 0, reason: known.reason });
  }

  /** Repeats the outcome until the host continues the move: the message may be lost, or the host may have restarted. */
  tick(): void {
    const { nowMs, settings } = this.#context;
    for (const [agent, known] of this.#preparations) {
      if (nowMs - known.reportedMs >= settings.holderRetryMs) this.#sendOutcome(agent, known);
    }
  }
}

/** Spare threads for agents that are started one by one. */
const singles = 2;
const lookEveryMs = 1_000;
const lookMsPerMember = 10;
/** In a large cluster, the first threads of the nodes boot within this time for each member, ms. */
const firstMsPerMember = 1_000;
const firstMsMax = 60_000;

/**
 * Keeps idle threads ready for `worker` agents, since booting a thread takes most of the time of a start. Their number
 * is this node's share of the agents that would move if the node with most of them failed.
 */
export class ThreadReserve {
  readonly #context: Context;
  readonly #state: ClusterState;
  /** The last effect, as text. */
  #requested: string | undefined;
  #lookMs = Number.NEGATIVE_INFINITY;
  #hasWaited = false;
  /** The log index at which the number of threads was last computed. */
  #index = -1;

  constructor(context: Context, state: ClusterState) {
    this.#context = context;
    this.#state = state;
  }

  tick(): void {
    const { nowMs, out } = this.#context;
    if (nowMs < this.#lookMs || this.#index === this.#state.index) return;
    const threads = this.#wanted();
    // Without agents that run in threads, every tick checks again: a node that has just started may learn of them at
    // any time.
    if (threads === undefined) return;
    if (!this.#hasWaited && this.#waitForTurn()) return;
    this.#index = this.#state.index;
    // The computation is linear in the number of members, so it runs less often in a large cluster.
    this.#lookMs = nowMs + Math.max(lookEveryMs, this.#state.members.size * lookMsPerMember);
    const weights = this.#weights();
    const request = JSON.stringify([threads, ...weights]);
    if (request === this.#requested) return;
    this.#requested = request;
    out.push({ type: 'keepThreads', threads, weights });
  }

  #typesInThreads(): TypeRecord[] {
    return [...this.#state.types.values()].filter((type) => isThread(type) && !nodeCodeOf(type.source));
  }

  /** The weight of a type is one more than the most agents that it has on another node; 0 if they share threads. */
  #weights(): Map<string, number> {
    const most = new Map<string, number>();
    for (const { node } of this.#state.alive()) {
      if (node === this.#context.self) continue;
      for (const [type, agents] of this.#state.reservations.on(node).byType)
        most.set(type, Math.max(agents, most.get(type) ?? 0));
    }
    return new Map(
      this.#typesInThreads().map(({ type, isolation }) => [type, isolation === 'type' ? 0 : 1 + (most.get(type) ?? 0)]),
    );
  }

  /**
   * All nodes learn of the first type in the same moment. Where many share a machine, the processes that they start for
   * their threads would keep the leader from its heartbeats. An agent that comes earlier starts the process by itself.
   */
  #waitForTurn(): boolean {
    const { nowMs, settings, random } = this.#context;
    const { size } = this.#state.members;
    this.#hasWaited = true;
    if (size <= settings.fullMeshMax) return false;
    this.#lookMs = nowMs + random() * Math.min(firstMsMax, size * firstMsPerMember);
    return true;
  }

  /**
   * The number of idle threads; undefined when no agent type runs in threads, 0 when all types that do share their
   * threads, or when this node is being drained.
   */
  #wanted(): number | undefined {
    const inThreads = this.#typesInThreads();
    if (inThreads.length === 0) return undefined;
    const apart = inThreads.filter(({ isolation }) => isolation !== 'type');
    if (apart.length === 0) return 0;
    const { self, profile } = this.#context;
    if (this.#state.isDraining(self)) return 0;
    const others = this.#state.alive().filter(({ node }) => node !== self);
    const ownOn = (node: NodeId): number => {
      const { byType } = this.#state.reservations.on(node);
      return apart.reduce((sum, { type }) => sum + (byType.get(type) ?? 0), 0);
    };
    const most = others.reduce((max, { node }) => Math.max(max, ownOn(node)), 0);
    // The surviving nodes that can take agents: without the failed node, but with this one.
    const takers = others.filter(({ drain }) => drain === undefined).length;
    const capacity = profile.agentsMax - this.#state.reservations.on(self).agents;
    return Math.max(0, Math.min(capacity, singles + Math.ceil(most / Math.max(1, takers))));
  }
}

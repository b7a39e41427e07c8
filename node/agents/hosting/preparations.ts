import type { Context } from '../../kernel/interface/context.ts';
import type { EventOf } from '../../kernel/interface/event.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';
import { whyPaused } from '../registry/pauses.ts';
import { runnableCodeOf, versionOf } from '../registry/type-version.ts';

interface Preparation {
  since: number;
  /** The outcome: '' when the runner is ready, else why it is not; undefined while the preparation is under way. */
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

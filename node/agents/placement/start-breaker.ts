import type { Context } from '../../kernel/interface/context.ts';
import { limits } from '../../kernel/model/settings.ts';
import type { NodeId } from '../../kernel/wire/message.ts';
import { Backoff } from '../../lib/backoff.ts';

/** When agents of a type fail on several nodes within this time, ms, the type is the cause and not the nodes. */
const blameMs = 60_000;

/**
 * StartBreaker is a circuit breaker for each node (Nygard, Release It!, 2007). After several agents in a row did not
 * start on a node, the node gets no agents for a while. Then it gets a single one as a trial: if that agent starts, the
 * breaker closes, else the next pause is twice as long.
 */
export class StartBreaker {
  readonly #context: Context;
  readonly #pauses: Backoff;
  /** Agents that failed on a node since one last started there. */
  readonly #rows = new Map<NodeId, Set<string>>();
  /** Where agents of a type last failed, and when. */
  readonly #types = new Map<string, { node: NodeId; atMs: number }>();

  constructor(context: Context) {
    const { startPauseMsMin: msMin, startPauseMsMax: msMax } = context.settings;
    this.#context = context;
    this.#pauses = new Backoff({ msMin, msMax, calmMs: 2 * msMax });
  }

  /** Counts an agent that did not start on a node. */
  failed(node: NodeId, agent: string, type: string): void {
    const { nowMs, settings } = this.#context;
    const last = this.#types.get(type);
    if (this.#types.size >= limits.typesMax && last === undefined) this.#types.clear();
    this.#types.set(type, { node, atMs: nowMs });
    if (last !== undefined && last.node !== node && nowMs - last.atMs < blameMs) return;
    const row = this.#rows.get(node) ?? new Set();
    this.#rows.set(node, row);
    if (row.size < settings.startFailuresMax) row.add(agent);
    // Agents that were already starting when the breaker opened say nothing new.
    if (row.size >= settings.startFailuresMax && this.#pauses.isOver(node, nowMs)) this.#pauses.fail(node, nowMs);
  }

  /** Closes the breaker: an agent started on the node, or the node itself has started again. */
  started(node: NodeId): void {
    this.#rows.delete(node);
    this.#pauses.forget(node);
  }

  /** The nodes on which the last agent did not start. */
  failing(): Iterable<NodeId> {
    return this.#rows.keys();
  }

  /** Number of agents in a row that did not start there. */
  failures(node: NodeId): number {
    return this.#rows.get(node)?.size ?? 0;
  }

  /** How long the node still gets no agents, ms. */
  leftMs(node: NodeId): number {
    return this.#pauses.leftMs(node, this.#context.nowMs);
  }

  /** Whether the node may get a single agent, as a trial. */
  isOnTrial(node: NodeId): boolean {
    return this.failures(node) >= this.#context.settings.startFailuresMax && this.leftMs(node) === 0;
  }
}

import type { Context } from '../interface/context.ts';
import type { ClusterState, Placement } from '../state-machine/cluster-state.ts';
import type { NodeId } from '../wire/message.ts';

/** A link counts as broken for this long after a recovery that could not use it, ms: longer than the next one may take. */
const brokenMs = 45_000;
const linksMax = 1_024;

/**
 * Pairs of nodes that did not reach each other in a recovery, although this leader reaches both. Without this list, the
 * leader would choose the same nodes again.
 */
export class BrokenLinks {
  readonly #context: Pick<Context, 'nowMs'>;
  readonly #state: Pick<ClusterState, 'members'>;
  /** By each end: the other ends, each with the time until which the link counts as broken, ms. */
  readonly #links = new Map<NodeId, Map<NodeId, number>>();

  constructor(context: Pick<Context, 'nowMs'>, state: Pick<ClusterState, 'members'>) {
    this.#context = context;
    this.#state = state;
  }

  reset(): void {
    this.#links.clear();
  }

  /** Records the holders that the host of a placement did not hear until the placement timed out. */
  add({ host, epoch }: Pick<Placement, 'host' | 'epoch'>, unheard: readonly NodeId[]): void {
    for (const holder of unheard) {
      // A holder that came back during the recovery may have had no time to answer.
      if ((this.#state.members.get(holder)?.since ?? 0) > epoch) continue;
      this.#set(host, holder);
      this.#set(holder, host);
    }
  }

  #set(from: NodeId, to: NodeId): void {
    const ends = this.#links.get(from) ?? new Map<NodeId, number>();
    if (this.#links.size >= linksMax && !this.#links.has(from)) return;
    if (ends.size < linksMax) ends.set(to, this.#context.nowMs + brokenMs);
    this.#links.set(from, ends);
  }

  /** Forgets the links of a node that answers this leader again: its silence may be why others did not hear it. */
  forget(node: NodeId): void {
    for (const other of this.#links.get(node)?.keys() ?? []) this.#links.get(other)?.delete(node);
    this.#links.delete(node);
  }

  /** The nodes that a node did not reach lately. */
  of(node: NodeId): ReadonlySet<NodeId> {
    const ends = this.#links.get(node);
    if (ends === undefined) return none;
    for (const [other, untilMs] of ends) if (untilMs <= this.#context.nowMs) ends.delete(other);
    if (ends.size === 0) this.#links.delete(node);
    return new Set(ends.keys());
  }
}

const none: ReadonlySet<NodeId> = new Set();

import type { Context } from '../../kernel/interface/context.ts';
import type { ClusterState, Placement } from '../../kernel/state/cluster-state.ts';
import type { MessageOf, NodeId } from '../../kernel/wire/message.ts';

/** A link counts as broken for this long after a recovery that could not use it, ms: longer than the next one may take. */
const brokenMs = 45_000;
const linksMax = 1_024;

/** A suspicion has ended when this many of its repetitions are missing. */
const missedRepeats = 3;

/** A member that suspects another one, and that other one. */
type Suspicion = readonly [accuser: NodeId, subject: NodeId];

/**
 * Partial partitions: pairs of nodes that cannot reach each other, although this leader reaches both. Either one keeps
 * suspecting the other, or it cannot connect to it, or it did not hear it during a recovery. Without this list, the
 * leader would choose the same nodes repeatedly.
 */
export class BrokenLinks {
  readonly #context: Pick<Context, 'nowMs' | 'settings'>;
  readonly #state: Pick<ClusterState, 'members'>;
  /** By each end: the other ends, each with the time until which the link counts as broken, ms. */
  readonly #links = new Map<NodeId, Map<NodeId, number>>();
  /** When the suspicions between two nodes were first and last seen, ms. The subject refutes each of them. */
  readonly #suspicions = new Map<string, { ends: Suspicion; sinceMs: number; seenMs: number }>();
  /** By each end: the other ends of the suspicions that last. */
  #suspected = new Map<NodeId, Set<NodeId>>();

  constructor(context: Pick<Context, 'nowMs' | 'settings'>, state: Pick<ClusterState, 'members'>) {
    this.#context = context;
    this.#state = state;
  }

  /**
   * Records that a member cannot connect to another one. All members may report that at once, so these reports leave
   * half of the table to suspicions.
   */
  onUnreached(ends: Suspicion): void {
    this.#suspect(ends, linksMax / 2);
  }

  #suspect(ends: Suspicion, sizeMax: number): void {
    const { nowMs } = this.#context;
    const key = ends.toSorted().join();
    const known = this.#suspicions.get(key);
    if (known !== undefined) known.seenMs = nowMs;
    else if (this.#suspicions.size < sizeMax) this.#suspicions.set(key, { ends, sinceMs: nowMs, seenMs: nowMs });
  }

  /** Takes the current suspicions. Returns whether one of them has now lasted for `lastingMs`. */
  observe(suspicions: Iterable<Suspicion>, lastingMs: number): boolean {
    const { nowMs, settings } = this.#context;
    for (const ends of suspicions) this.#suspect(ends, linksMax);
    const before = this.#suspected;
    this.#suspected = new Map();
    let isNew = false;
    for (const [key, { ends, sinceMs, seenMs }] of this.#suspicions) {
      const [one, other] = ends;
      // `lastingMs` grows under load. A link that already counts as broken must not wait for it again.
      const isKnown = before.get(one)?.has(other) === true;
      if (nowMs - seenMs > missedRepeats * settings.rumorRepeatMs) this.#suspicions.delete(key);
      else if (isKnown || seenMs - sinceMs >= lastingMs) {
        isNew ||= !isKnown;
        this.#suspected.set(one, (this.#suspected.get(one) ?? new Set()).add(other));
        this.#suspected.set(other, (this.#suspected.get(other) ?? new Set()).add(one));
      }
    }
    return isNew;
  }

  /** The nodes that a node does not reach now. A recovery tells only that a link was broken at that time. */
  suspectedOf(node: NodeId): ReadonlySet<NodeId> {
    return this.#suspected.get(node) ?? none;
  }

  /** Records the replicas that the host of a placement did not hear until the placement timed out. */
  add({ host, epoch }: Pick<Placement, 'host' | 'epoch'>, unheard: readonly NodeId[]): void {
    for (const holder of unheard) {
      // A replica that came back during the recovery may have had no time to answer.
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

  /**
   * Forgets a link when one end has heard from the other after the link was marked as broken. A few lost messages are
   * enough to time a recovery out, so the mark may be wrong.
   */
  onReplicasReport(host: NodeId, { agents }: Pick<MessageOf<'holdersReport'>, 'agents'>): void {
    const ends = this.#links.get(host);
    if (ends === undefined) return;
    for (const { node, known, ageMs } of agents.flatMap(({ holders }) => holders)) {
      const untilMs = ends.get(node);
      if (untilMs === undefined || !known) continue;
      const heardMs = this.#context.nowMs - ageMs;
      const markedMs = untilMs - brokenMs;
      if (heardMs <= markedMs) continue;
      ends.delete(node);
      this.#links.get(node)?.delete(host);
    }
  }

  /** Forgets the links of a node that answers this leader again: its silence may be why others did not hear it. */
  forget(node: NodeId): void {
    for (const other of this.#links.get(node)?.keys() ?? []) this.#links.get(other)?.delete(node);
    this.#links.delete(node);
  }

  /** The nodes that a node did not reach recently. */
  of(node: NodeId): ReadonlySet<NodeId> {
    const ends = this.#links.get(node);
    if (ends === undefined) return this.suspectedOf(node);
    for (const [other, untilMs] of ends) if (untilMs <= this.#context.nowMs) ends.delete(other);
    if (ends.size === 0) this.#links.delete(node);
    return new Set([...ends.keys(), ...this.suspectedOf(node)]);
  }
}

const none: ReadonlySet<NodeId> = new Set();

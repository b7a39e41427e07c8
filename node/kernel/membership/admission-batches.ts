import type { Context } from '../interface/context.ts';
import { limits } from '../model/settings.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';

/** Pause between two batches, ms per member, and its limit. */
const pauseMsPerMember = 50;
const pauseMsMax = 2_000;
/** Longest wait of a batch for its target size (`growsTo`): since its first request, and since its last one, ms. */
export const heldMsMax = 40_000;
const heldAfterLastMs = 4_000;
/** A batch of this size no longer waits. On a shared machine, a larger one would delay the leader's heartbeats. */
const heldNodesMax = 36;

type Join = MessageOf<'join'>;

/**
 * The join requests that wait at the leader. Every member receives and writes each batch, and then one configuration
 * with all its learners, and the ring changes once. A single request does not wait, unless it announces more nodes.
 *
 * Admitted one by one, the nodes of a mass join would change the ring each time, and pay for a handshake with each
 * passing neighbour. Each node still gets its own event `memberJoined`, since clients resume the stream of events by
 * index.
 */
export class AdmissionBatches {
  readonly #context: Context;
  /** The latest request of each node. */
  readonly #waiting = new Map<NodeId, Join>();
  /** When the first and the last of the waiting nodes asked, ms. */
  #firstMs = 0;
  #lastMs = 0;
  #takenMs = Number.NEGATIVE_INFINITY;
  /** Requests that found the backlog of the log full, and the commit index at that time. */
  readonly #deferred = new Map<NodeId, Join>();
  #deferredAt = 0;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Beyond the limit a request is dropped. Its node asks again. */
  add(join: Join): void {
    const { nowMs } = this.#context;
    if (!mayEnter(this.#waiting, join)) return;
    if (this.#waiting.size === 0) this.#firstMs = nowMs;
    if (!this.#waiting.has(join.node)) this.#lastMs = nowMs;
    this.#waiting.set(join.node, join);
  }

  /** Returns the waiting requests if their time has come. `members`: the number of living ones. */
  takeDue(members: number): Join[] {
    const { nowMs } = this.#context;
    if (this.#waiting.size === 0) return [];
    const batch = [...this.#waiting.values()];
    if (!this.#isDue(batch, members)) return [];
    this.#waiting.clear();
    this.#takenMs = nowMs;
    return batch;
  }

  /** Keeps requests that found the backlog of the log full. Beyond the limit they are dropped, as in `add`. */
  defer(joins: readonly Join[], commitIndex: number): void {
    this.#deferredAt = commitIndex;
    for (const join of joins) if (mayEnter(this.#deferred, join)) this.#deferred.set(join.node, join);
  }

  /** Returns the deferred requests once a commit has shortened the backlog. */
  takeDeferred(commitIndex: number): Join[] {
    if (this.#deferred.size === 0 || commitIndex === this.#deferredAt) return [];
    const joins = [...this.#deferred.values()];
    this.#deferred.clear();
    return joins;
  }

  #isDue(batch: readonly Join[], members: number): boolean {
    const { nowMs } = this.#context;
    const size = members + batch.length;
    if (batch.length < heldNodesMax && batch.every(({ growsTo = 0 }) => growsTo > size))
      return nowMs - this.#firstMs >= heldMsMax || nowMs - this.#lastMs >= heldAfterLastMs;
    const isComplete = batch.some(({ growsTo }) => growsTo === size);
    return isComplete || nowMs - this.#takenMs >= Math.min(pauseMsMax, members * pauseMsPerMember);
  }
}

/** Whether a request may be queued: the limit allows its node, and no later start of that node has asked. */
function mayEnter(requests: ReadonlyMap<NodeId, Join>, { node, boot }: Join): boolean {
  const earlier = requests.get(node);
  return earlier === undefined ? requests.size < limits.contactsMax : boot >= earlier.boot;
}

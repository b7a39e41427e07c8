import type { Outbox } from '../interface/outbox.ts';
import type { MessageOf, NodeId } from '../wire/message.ts';

type Fetch = MessageOf<'branchFetch'>;
type Copy = MessageOf<'branchCopy'>;

/** Receives the copy that a node sends. */
type Take = (from: NodeId, copy: Copy) => void;

/**
 * The branches and states that this node has requested from others. A copy goes to the part that requested it. The last
 * request for a branch counts, so there are never more than two for each branch.
 */
export class BranchFetches {
  readonly #out: Pick<Outbox, 'sendUrgent'>;
  readonly #takers = new Map<string, Take>();

  constructor(out: Pick<Outbox, 'sendUrgent'>) {
    this.#out = out;
  }

  /** Number of requests that are remembered. */
  get size(): number {
    return this.#takers.size;
  }

  request(node: NodeId, wanted: Fetch, take: Take): void {
    this.#takers.set(keyOf(wanted), take);
    this.#out.sendUrgent(node, { type: 'branchFetch', body: wanted });
  }

  onCopy(from: NodeId, copy: Copy): void {
    this.#takers.get(keyOf(copy))?.(from, copy);
  }

  /** Forgets the requests for a branch, so that the states which their callbacks hold can be freed. */
  forget(agent: string, branch: string): void {
    for (const base of [true, false]) this.#takers.delete(keyOf({ agent, branch, base }));
  }

  /** Forgets all requests: the parts that made them have ended, or repeat them. */
  clear(): void {
    this.#takers.clear();
  }
}

const keyOf = ({ agent, branch, base }: Fetch): string => `${agent} ${branch} ${base}`;

import type { Page } from '../../kernel/interface/views.ts';
import { inOrder, pageOf } from '../../kernel/rpc/page.ts';
import type { AgentRecord, Derived } from '../registry/agent-table.ts';

/** A range with more ids is split. */
const rangeIdsMax = 1_024;

/** The ids from `least` up to the `least` of the next range, in any order. The first range has no lower bound. */
interface Range {
  least: string;
  ids: Set<string>;
}

/**
 * The ids of all agents, divided into ranges in the order of lists, like the leaves of a B-tree. A page then costs the same
 * however many agents there are.
 */
export class AgentOrder implements Derived {
  readonly #ranges: Range[] = [{ least: '', ids: new Set() }];

  update(id: string, before: AgentRecord | undefined, after: AgentRecord | undefined): void {
    if (before !== undefined && after !== undefined) return;
    const at = this.#rangeOf(id);
    const { ids } = this.#ranges[at] as Range;
    if (after === undefined) ids.delete(id);
    else ids.add(id);
    if (ids.size > rangeIdsMax) this.#split(at);
    else if (ids.size === 0 && at > 0) this.#ranges.splice(at, 1);
  }

  page({ after, limit }: Page & { limit: number }): string[] {
    const found: string[] = [];
    for (const { ids } of this.#ranges.slice(after === undefined ? 0 : this.#rangeOf(after))) {
      if (found.length >= limit) break;
      found.push(...pageOf(ids, (id) => id, { ...(after !== undefined && { after }), limit: limit - found.length }));
    }
    return found;
  }

  #split(at: number): void {
    const { ids } = this.#ranges[at] as Range;
    const upper = [...ids].sort(inOrder).slice(rangeIdsMax / 2);
    for (const id of upper) ids.delete(id);
    this.#ranges.splice(at + 1, 0, { least: upper[0] as string, ids: new Set(upper) });
  }

  /** The position of the last range that begins at or before an id. */
  #rangeOf(id: string): number {
    let [low, high] = [0, this.#ranges.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (inOrder((this.#ranges[middle] as Range).least, id) <= 0) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

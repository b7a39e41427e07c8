import type { NodeId } from '../../node/kernel/wire/message.ts';

/** Directions that one fault blocks. The end of the fault unblocks them, unless another fault blocks them too. */
export type Cut = readonly (readonly [NodeId, NodeId])[];

/**
 * Returns every direction between nodes of different groups; the nodes of `everyone` that are in no group form one more
 * group.
 */
export function between(groups: readonly (readonly NodeId[])[], everyone: readonly NodeId[]): Cut {
  const named = new Set(groups.flat());
  const all = [...groups, everyone.filter((node) => !named.has(node))];
  return all.flatMap((group, i) =>
    group.flatMap((from) =>
      all
        .filter((_other, j) => j !== i)
        .flat()
        .map((to) => [from, to] as const),
    ),
  );
}

/** Counts for each direction between nodes how many faults block it. */
export class Reach {
  readonly #cuts = new Map<NodeId, Map<NodeId, number>>();
  #size = 0;

  blocked(from: NodeId, to: NodeId): boolean {
    return this.#size > 0 && (this.#cuts.get(from)?.get(to) ?? 0) > 0;
  }

  cut(cut: Cut): void {
    for (const [from, to] of cut) {
      let targets = this.#cuts.get(from);
      if (targets === undefined) this.#cuts.set(from, (targets = new Map()));
      targets.set(to, (targets.get(to) ?? 0) + 1);
      this.#size += 1;
    }
  }

  mend(cut: Cut): void {
    for (const [from, to] of cut) {
      const targets = this.#cuts.get(from);
      const faults = targets?.get(to) ?? 0;
      if (faults === 0) continue;
      targets?.set(to, faults - 1);
      this.#size -= 1;
    }
  }

  heal(): void {
    this.#cuts.clear();
    this.#size = 0;
  }
}

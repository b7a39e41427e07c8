import type { NodeId, Profile } from '../../node/kernel/wire/message.ts';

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

const hostNumber = (index: number): string => `10.0.${Math.floor(index / 250)}.${(index % 250) + 1}`;
/** Multiaddress of the machine at `index`, counted from 0. */
export const addressOf = (index: number): string => `/ip4/${hostNumber(index)}/tcp/4001`;

/** Inverse of `addressOf`: the index of the machine with this profile. */
export function addressIndexOf({ addresses: [address = ''] }: Profile): number {
  const [, block, place] = /10\.0\.(\d+)\.(\d+)/.exec(address) ?? [];
  return Number(block) * 250 + Number(place) - 1;
}

/** Default profile of a node. */
export function profileOf(id: NodeId, index: number): Profile {
  const admin = `http://${hostNumber(index)}:8000`;
  return { name: id, addresses: [addressOf(index)], site: 'site-1', capabilities: [], admin, agentsMax: 100 };
}

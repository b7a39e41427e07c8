import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { World } from '../world/world.ts';
import type { Ledger } from './ledger.ts';
import type { Losses } from './losses.ts';

/**
 * Chooses a random majority of the voters, or all intact nodes while there are no voters. `avoided` is chosen only if
 * there is no majority without it.
 */
export function chooseMajority(
  { world, losses, ledger }: { world: World; losses: Losses; ledger: Ledger },
  avoided?: NodeId,
): NodeId[] {
  const intact = world.nodes.filter((node) => !losses.isLost(node));
  if (ledger.voters.length === 0) return intact;
  const chosen: NodeId[] = [];
  const shuffled = world.random.fork('majority').shuffle(intact);
  for (const node of shuffled.toSorted((a, b) => Number(a === avoided) - Number(b === avoided))) {
    if (losses.isQuorum(new Set(chosen))) break;
    // A node that has not joined has no vote yet, and may know only nodes that stay away.
    if (!ledger.members.has(node)) continue;
    chosen.push(node);
  }
  return chosen.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
}

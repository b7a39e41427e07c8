import type { StatusView } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Majority } from '../../clients/demand.ts';
import type { Healing } from '../../faults/healing.ts';
import type { World } from '../../world/world.ts';

/**
 * Fails the largest minority of the voters of a settled cluster permanently, in half of the cases with the leader.
 * `status` stands in for the ledger, which knows only the history of the lost cluster.
 */
export function loseMinority(world: World, healing: Healing, status: StatusView): Majority {
  const random = world.random.fork('minority after the recovery');
  const voters = random.shuffle(status.nodes.filter(({ voter }) => voter).map(({ id }) => id));
  const first = random.chance(0.5) ? status.leader?.id : undefined;
  voters.sort((a, b) => Number(b === first) - Number(a === first));
  const lost = voters.slice(0, Math.floor((voters.length - 1) / 2));
  const nodes = world.running.filter((node) => !lost.includes(node));
  world.act('phase', 'world', `${lost.join(', ') || 'no nodes'} of the recovered cluster fail permanently`);
  healing.heal(nodes);
  healing.leave(lost);
  const isLeft = (holders: readonly NodeId[]): boolean =>
    holders.filter((holder) => nodes.includes(holder)).length >= holders.length / 2;
  return { nodes, canRun: (agent) => status.agents.some(({ id, holders }) => id === agent && isLeft(holders)) };
}

import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Losses } from '../../world/oracle/losses.ts';
import type { World } from '../../world/world.ts';
import type { Tallies } from './tallies.ts';

/** Longest wait for one step, ms. Nothing is demanded here: the checkers judge whatever came of it. */
const stepMsMax = 15_000;
const lookEveryMs = 100;
/** Probability that the part that returns last outgrows the deduplication window, instead of the majority's history. */
const longPartChance = 0.25;

/**
 * Splits a branch of a healthy cluster into two parts that share a task, and lets them return one after the other. Before
 * the second part returns, the part or the agent does more tasks than it remembers. These steps take longer than the
 * faults of a run last, and faults that are drawn by time seldom bring them in this order.
 */
export function staggerReturn(world: World, losses: Losses, tallies: Tallies, resultsMax: number): void {
  const random = world.random.fork('staggered return');
  const [agent = ''] = tallies.agents;
  const holders = losses.ledger.agents.get(agent)?.active?.holders ?? [];
  const nodes = random.shuffle(world.running);
  const without = (...away: NodeId[]): NodeId[] => nodes.filter((node) => !away.includes(node));
  const early = nodes.find((node) => holders.includes(node));
  if (early === undefined || holders.length < 2) return;
  const late = without(early).find((node) => losses.isQuorum(new Set(without(early, node))));
  if (late === undefined) return;
  const isLateLong = random.chance(longPartChance);
  world.act('phase', 'world', `${early} and ${late} are cut off with ${agent}, and split once more`);
  // A flood would make the agent forget the first part in every run.
  tallies.stopFlood();
  const branchesAt = (node: NodeId): string[] => world.host(node).disk.keys(`branch/${agent}~`);
  const earlier = branchesAt(late);
  const sideCut = world.partition([[early, late]]);
  waitFor(world, () => branchesAt(late).some((key) => !earlier.includes(key) && branchesAt(early).includes(key)));
  work(world, tallies, agent, [early], 1);
  const lateCut = world.partition([[late]]);
  work(world, tallies, agent, [early], 1);
  work(world, tallies, agent, [late], isLateLong ? resultsMax + 1 : 1);
  world.mend(sideCut);
  const isOpen = (): boolean => (losses.ledger.branches.get(agent)?.size ?? 0) > 0;
  waitFor(world, isOpen);
  waitFor(world, () => !isOpen());
  if (!isLateLong) work(world, tallies, agent, without(late), resultsMax + 1);
  world.mend(lateCut);
}

/** Sends tasks through these nodes, one after the other, since the queue of the agent is short. */
function work(world: World, tallies: Tallies, agent: string, entryNodes: readonly NodeId[], count: number): void {
  let left = count;
  const send = (): void =>
    tallies.poke(agent, entryNodes[0] ?? '', () => {
      if (--left > 0) send();
    });
  tallies.entryNodes = entryNodes;
  send();
  waitFor(world, () => left === 0);
  left = 0;
  tallies.entryNodes = undefined;
}

function waitFor(world: World, condition: () => boolean): void {
  const endMs = world.nowMs + stepMsMax;
  while (!condition() && world.nowMs < endMs) world.runFor(lookEveryMs);
}

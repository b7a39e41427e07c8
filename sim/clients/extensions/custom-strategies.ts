import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { strategyOf } from '../../../strategies/own-strategy.ts';
import { withStrategies } from '../../../strategies/registry.ts';
import type { SimNode } from '../../world/host.ts';

const numberOf = (node: NodeId): number => Number(node.slice(1));

function fail(): never {
  throw new Error('a mistake in the strategy');
}

/** What the faulty strategy does for a node, by the node's number, and the score that this counts as. */
const mistakes: readonly [() => unknown, number][] = [
  [() => -3, 0],
  [fail, 0],
  [() => Number.NaN, 0],
  [() => 0.5, 0.5],
  [() => Number.POSITIVE_INFINITY, 1],
  [() => 'high', 0],
  [() => undefined, 0],
];
const mistakeAt = (node: NodeId) => mistakes[numberOf(node) % mistakes.length] ?? fail();
const newest = (node: NodeId): number => 1 - 1 / numberOf(node);

/** The score, 0 to 1, that each custom strategy must give a node. */
export const customScores: Readonly<Record<string, (node: NodeId) => number>> = {
  newest,
  faulty: (node) => mistakeAt(node)[1],
};

const strategies = [
  strategyOf({ name: 'newest', score: ({ node }) => newest(node) }),
  strategyOf({ name: 'faulty', score: ({ node }) => mistakeAt(node)[0]() as number, why: fail }),
];

/** Gives a node the custom strategies. Production keeps them for each process, and the simulated nodes share one. */
export const withCustomStrategies = (node: SimNode): SimNode => ({
  handle: (event, at) => withStrategies(strategies, () => node.handle(event, at)),
  ...(node.handleAll && {
    handleAll: (events, at) => withStrategies(strategies, () => node.handleAll?.(events, at) ?? []),
  }),
  lastMessages: (code, reason, at) => node.lastMessages?.(code, reason, at) ?? [],
  leader: () => node.leader?.(),
});

import { affinityBased } from './affinity-based.ts';
import { capabilityMatch } from './capability-match.ts';
import { leastLoaded } from './least-loaded.ts';
import { mixOf } from './mix.ts';
import { resourceOptimal } from './resource-optimal.ts';
import { roundRobin } from './round-robin.ts';
import type { Strategy } from './strategy.ts';

const known = new Map<string, Strategy>(
  [leastLoaded, roundRobin, capabilityMatch, resourceOptimal, affinityBased].map((strategy) => [
    strategy.name,
    strategy,
  ]),
);

/** Strategies by the name that deployments use; the default comes first. */
export const strategies: ReadonlyMap<string, Strategy> = known;

/** Adds an operator's own strategy before the node starts. Returns false, state unchanged, when the name is taken. */
export function addStrategy(strategy: Strategy): boolean {
  if (known.has(strategy.name)) return false;
  known.set(strategy.name, strategy);
  return true;
}

/** Runs a function with further strategies. For the simulator, whose nodes differ in them but share a process. */
export function withStrategies<T>(more: readonly Strategy[], run: () => T): T {
  const added = more.filter(addStrategy);
  try {
    return run();
  } finally {
    for (const { name } of added) known.delete(name);
  }
}

/** The strategy that this node uses for an agent: the default when the agent's strategy is unknown here. */
export const strategyHere = (text: string): string => (mixOf(text, known) === undefined ? leastLoaded.name : text);

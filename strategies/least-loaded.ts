import { amountOf, type Candidate, shareAfter } from './candidate.ts';
import type { Need } from './need.ts';
import { scoreOf } from './score.ts';
import type { Strategy } from './strategy.ts';

/** Age after which a gossiped load is ignored, ms. */
export const loadTrustedMs = 60_000;
/** Weight of a node's fullest resource; the rest is the weight of the average of all resources. */
const fullestWeight = 0.75;

/**
 * Number of busy cores: the gossiped value, plus an equal share for each agent that arrived after the measurement.
 * Otherwise every decision until the next measurement would choose the node that was idle at the last one.
 */
export function busyCores({ cpu, agents, measured }: Candidate): number {
  const busy = Number.isFinite(cpu) ? Math.max(cpu, 0) : 0;
  if (measured === undefined) return busy;
  if (measured.ageMs > loadTrustedMs) return 0;
  const newer = Math.max(0, agents - measured.agents);
  return busy + (newer * busy) / Math.max(1, measured.agents);
}

/**
 * How full a node would be, 0 to 1, after adding `more` agents of this need (negative: removing them). The fullest
 * resource counts most, so that none is ignored, and the average of all resources counts a little.
 */
export function fullnessWith(
  { agents, agentsMax, capacity, used }: Candidate,
  { resources }: Pick<Need, 'resources'>,
  more: number,
): number {
  let fullest = (agents + more) / (agentsMax > 1 ? agentsMax : 1);
  let sum = fullest;
  let count = 1;
  for (const resource in capacity) {
    const amount = more * amountOf(resources, resource);
    const share = shareAfter(amountOf(capacity, resource), amountOf(used, resource), amount);
    if (share > fullest) fullest = share;
    sum += share;
    count += 1;
  }
  return fullestWeight * fullest + (1 - fullestWeight) * (sum / count);
}

export const fullnessAfter = (candidate: Candidate, need: Need): number => fullnessWith(candidate, need, 1);

/**
 * Spreads the agents of a type. Among equally crowded nodes it prefers the one that is least full according to the
 * reservations in the log, then the one with the least busy processor. The log knows the agents exactly, while the
 * gossiped load lags behind: in the other order, all agents of a deployment would go to one idle node.
 */
export const leastLoaded: Strategy = {
  name: 'least_loaded',
  spreadsType: true,
  score: (candidate, need) => scoreOf(1 - fullnessAfter(candidate, need), 1 / (1 + busyCores(candidate))),
  why(candidate, need) {
    const { agents, capacity } = candidate;
    const reserved = Object.keys(capacity ?? {}).length > 0;
    const full = reserved ? `, ${Math.round(100 * fullnessAfter(candidate, need))} % full with it` : '';
    return `${agents} ${agents === 1 ? 'agent' : 'agents'}${full}, cpu ${busyCores(candidate).toFixed(2)}`;
  },
};

/** The scores of `least_loaded` without spreading: a strategy with a weight is a mix. */
export const loadAlone = `${leastLoaded.name}=1`;

import type { Candidate } from './candidate.ts';
import type { Need } from './need.ts';
import { shownScore, weightSum } from './score.ts';
import type { SiteStanding, Standing, Strategy } from './strategy.ts';

export interface Part {
  readonly strategy: Strategy;
  /** An integer; the weights of a mix add up to `weightSum`. */
  readonly weight: number;
}

/** Strategies whose weighted scores are added. */
export interface Mix {
  /** The text that a deployment gives: the name of a strategy, or names with weights. */
  readonly name: string;
  readonly parts: readonly Part[];
  /** As in `Strategy`. */
  readonly spreadsType?: boolean | undefined;
}

const weightForm = /^\d{1,6}(\.\d{1,6})?$/;

export const alone = (strategy: Strategy): Mix => ({
  name: strategy.name,
  parts: [{ strategy, weight: weightSum }],
  spreadsType: strategy.spreadsType,
});

/** Whether agents are kept apart from others of their type. An affinity to the own type asks for the opposite. */
export const isSpreadByType = ({ spreadsType }: Mix, { agentType, affinities = [] }: Need): boolean =>
  spreadsType === true && !affinities.some(({ kind, to, weight }) => kind === 'type' && to === agentType && weight > 0);

/**
 * Scales weights to integers that add up to `weightSum`. The rounding difference goes to the largest remainders; of
 * equal ones, the first gets it first.
 */
function wholeWeights(weights: readonly number[]): number[] {
  const sum = weights.reduce((a, b) => a + b, 0);
  const exact = weights.map((weight) => (weight / sum) * weightSum);
  const whole = exact.map(Math.floor);
  const byRemainder = exact.map((share, at) => ({ at, rest: share - Math.floor(share) }));
  byRemainder.sort((a, b) => b.rest - a.rest || a.at - b.at);
  const left = weightSum - whole.reduce((a, b) => a + b, 0);
  for (const { at } of byRemainder.slice(0, left)) whole[at] = (whole[at] ?? 0) + 1;
  return whole;
}

/**
 * Parses `least_loaded` or `least_loaded=0.7,affinity_based=0.3`; undefined when a name is unknown or repeated, or a
 * weight is not a number above 0.
 */
export function mixOf(text: string, known: ReadonlyMap<string, Strategy>): Mix | undefined {
  const named = known.get(text);
  if (named !== undefined) return alone(named);
  const chosen: Strategy[] = [];
  const weights: number[] = [];
  for (const part of text.split(',')) {
    const [name = '', weight = '', ...more] = part.split('=');
    const strategy = known.get(name);
    const isWeight = weightForm.test(weight) && Number(weight) > 0;
    if (strategy === undefined || chosen.includes(strategy) || !isWeight || more.length > 0) return undefined;
    chosen.push(strategy);
    weights.push(Number(weight));
  }
  const whole = wholeWeights(weights);
  return { name: text, parts: chosen.map((strategy, at) => ({ strategy, weight: whole[at] ?? 0 })) };
}

/** The part of the total score that depends on the node itself. */
export function nodeTotal({ parts }: Mix, candidate: Candidate, need: Need): number {
  let total = 0;
  for (const { strategy, weight } of parts) {
    if (strategy.score !== undefined) total += weight * strategy.score(candidate, need);
  }
  return total;
}

/** The part of the total score that all nodes of a site share. */
export function siteTotal({ parts }: Mix, site: SiteStanding): number {
  let total = 0;
  for (const { strategy, weight } of parts) total += weight * (strategy.siteScore?.(site) ?? 0);
  return total;
}

/** The part of the total score that depends on the node's turn. */
export function turnTotal({ parts }: Mix, turnsUntil: number, feasible: number): number {
  let total = 0;
  for (const { strategy, weight } of parts) total += weight * (strategy.turnScore?.(turnsUntil, feasible) ?? 0);
  return total;
}

export const hasTurns = ({ parts }: Mix): boolean => parts.some(({ strategy }) => strategy.turnScore !== undefined);

/** Explains the total score, part by part. */
export function whyTotal({ parts }: Mix, candidate: Candidate, need: Need, standing: Standing): string {
  const [only] = parts;
  if (parts.length === 1 && only !== undefined) return only.strategy.why(candidate, need, standing);
  const texts = parts.map(({ strategy, weight }) => {
    const part =
      (strategy.score?.(candidate, need) ?? 0) +
      (need.spread === undefined ? 0 : (strategy.siteScore?.(standing.site) ?? 0)) +
      (strategy.turnScore?.(standing.turnsUntil, standing.feasible) ?? 0);
    return `${strategy.name} ${shownScore(weight * part).toFixed(2)} (${strategy.why(candidate, need, standing)})`;
  });
  return texts.join(' + ');
}

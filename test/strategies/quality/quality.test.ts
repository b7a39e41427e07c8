import { describe, expect, test } from 'vitest';
import { batchAttemptsMax } from '../../../node/agents/placement/first-reservations.ts';
import { placeBatch } from '../../../strategies/planner/batch.ts';
import { planRebalance } from '../../../strategies/planner/rebalance.ts';
import { comparePlacement, compareRebalance, isGood, isKnown, tolerance } from './compare.ts';
import { asksOf, grownProblem, plannerFor, randomProblem } from './problem.ts';

/** The first problems of those in `run.ts`. */
const seeds = (count: number): string[] => Array.from({ length: count }, (_, i) => `problem ${i}`);

describe('placement quality beside a solver', () => {
  test('unplaced agents and the fullest node are within 5 % of the optimum in 95 % of the problems', () => {
    const solved = seeds(30)
      .map((seed) => comparePlacement(seed, { triesMax: batchAttemptsMax }))
      .filter(isKnown);
    // The other problems were too hard for the solver, not for the planner.
    expect(solved.length).toBeGreaterThanOrEqual(25);
    const worse = solved.filter((each) => !isGood(each));
    expect(worse.length, JSON.stringify(worse)).toBeLessThanOrEqual(0.05 * solved.length);
  });

  test('a rebalance makes at most 1.2 times the minimum of moves', () => {
    const solved = seeds(25)
      .map(compareRebalance)
      .filter(({ movesBest }) => movesBest !== undefined);
    expect(solved.length).toBeGreaterThanOrEqual(20);
    const worse = solved.filter(({ moves, movesBest = 0 }) => moves > 1.2 * Math.round(movesBest));
    expect(worse.length, JSON.stringify(worse)).toBeLessThanOrEqual(0.05 * solved.length);
    for (const { apart, seed } of solved) expect(apart, seed).toBeLessThanOrEqual(0.1 + 1e-6);
  });
});

describe('the quality of the default strategy, which spreads types, beside placement by load alone', () => {
  test('spreading leaves at most 5 % more agents without a node', () => {
    for (const seed of seeds(20)) {
      const problem = randomProblem(seed);
      const unplaced = (strategy?: string): number =>
        placeBatch(plannerFor(problem), asksOf(problem, strategy), { triesMax: batchAttemptsMax }).length;
      const spread = unplaced('least_loaded');
      if (spread > 0) expect(spread, seed).toBeLessThanOrEqual(tolerance * unplaced());
    }
  });

  test('a rebalance that keeps the spread still makes equal nodes even', () => {
    for (const seed of seeds(10)) {
      const problem = grownProblem(seed);
      const planner = plannerFor({ ...problem, nodes: problem.nodes.slice(0, problem.old) });
      for (const ask of asksOf(problem, 'least_loaded')) planner.place(ask);
      for (const node of problem.nodes.slice(problem.old)) planner.setNode(node);
      expect(planRebalance(planner, () => ({ costS: 0 })).end, seed).toBe('even');
    }
  });
});

import { describe, expect, test } from 'vitest';
import { Footprints, firstDifference } from '../../../sim/run/comparison.ts';
import { drawPlan, Simulation } from '../../../sim/workloads/all.ts';

const plan = drawPlan('compared', { nodes: 3, minutes: 0.1 });
const run = (simulation: Simulation): void => {
  simulation.begin();
  simulation.world.runFor(2_000);
};

describe('the comparison of two runs', () => {
  test('two runs of a plan are equal', () => {
    expect(firstDifference(() => new Simulation(plan), run)).toBeUndefined();
  });

  test('two different runs are told apart by their first different event', () => {
    let count = 0;
    const make = (): Simulation => {
      const simulation = new Simulation(plan);
      const extra = count++ % 2 === 1;
      // Every other run has one more event.
      if (extra) simulation.world.timeline.at(500, () => simulation.world.act('fault', 'world', 'a stray act'));
      return simulation;
    };
    const difference = firstDifference(make, run);
    expect(difference?.other).toContain('a stray act');
    expect(difference?.one).not.toContain('a stray act');
    expect(difference?.other).toMatch(/^500\.000 ms/);
  });
});

describe('footprints of runs', () => {
  const footprintsOf = (withAct: boolean): Footprints => {
    const simulation = new Simulation(plan);
    const footprints = new Footprints();
    footprints.follow(simulation.world);
    if (withAct) simulation.world.timeline.at(900, () => simulation.world.act('fault', 'world', 'a stray act'));
    run(simulation);
    return footprints;
  };

  test('equal runs have equal footprints, also as text', () => {
    const kept = Footprints.decode(footprintsOf(false).encode());
    expect(kept.length).toBeGreaterThan(5);
    expect(footprintsOf(false).differs(kept)).toBeUndefined();
  });

  test('footprints tell between which steps two runs diverged', () => {
    const kept = Footprints.decode(footprintsOf(false).encode());
    const differs = footprintsOf(true).differs(kept);
    expect(differs?.untilStep).toBe((differs?.afterStep ?? 0) + 64);
  });
});

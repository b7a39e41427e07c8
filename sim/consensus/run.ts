import type { Plan, Wishes } from '../faults/plan.ts';
import { type Broken, brokenBy, type Verdict, verdictOf } from '../world/verdict.ts';
import { drawConsensusPlan } from './plan.ts';
import { ConsensusSimulation } from './simulation.ts';

/** Runs a plan with consensus alone, to its end or to the first violation. */
export function runConsensusPlan(plan: Plan, simulation = new ConsensusSimulation(plan)): Verdict {
  const { world, commands, leaders } = simulation;
  let violation: Broken | undefined;
  try {
    simulation.run();
  } catch (error) {
    violation = brokenBy(error, world);
  }
  const counts = {
    acknowledged: commands.acknowledgedCount,
    terms: leaders.terms,
    faults: world.trace.faultCount,
    decisions: commands.length,
  };
  return verdictOf(plan.seed, world, counts, violation);
}

/** Runs consensus alone with the plan that a seed gives. */
export function runConsensusSeed(seed: string, wishes: Wishes = {}): Verdict {
  return runConsensusPlan(drawConsensusPlan(seed, wishes));
}

import { ScenarioMistake } from '../engine/checker.ts';
import { drawPlan, type Plan, type Wishes } from '../faults/plan.ts';
import { Simulation } from '../harness/cluster.ts';
import { type Broken, brokenBy, type Verdict, verdictOf } from '../world/verdict.ts';

/** Runs a plan to its end, or to the first violation. */
export function runPlan(plan: Plan, simulation = new Simulation(plan)): Verdict {
  let violation: Broken | undefined;
  try {
    simulation.run();
  } catch (error) {
    if (error instanceof ScenarioMistake) throw error;
    const { world, restoredWorld } = simulation;
    violation = { ...brokenBy(error, restoredWorld ?? world), ...(restoredWorld && { cluster: 'restored' }) };
  }
  const { world, oracle, ledger } = simulation;
  const counts = {
    acknowledged: oracle.acknowledgedCount(),
    terms: simulation.leaders.terms,
    faults: world.trace.faultCount,
    decisions: ledger.raftIndexOf(ledger.index),
    undecided: simulation.linearizable.undecided.length,
    ...simulation.flows?.counts,
    ...simulation.blobs?.counts,
  };
  return verdictOf(plan.seed, world, counts, violation);
}

/** Runs a plan with flows. `code`: the bundle of `flows/code.ts`. */
export const runFlowsPlan = (plan: Plan, code: string): Verdict =>
  runPlan(plan, new Simulation(plan, [], {}, undefined, code));

/** Runs the plan that a seed gives, as a swarm does. */
export function runSeed(seed: string, wishes: Wishes = {}): Verdict {
  return runPlan(drawPlan(seed, wishes));
}

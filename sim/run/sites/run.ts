import type { Plan, Wishes } from '../../faults/plan.ts';
import { drawSitesPlan } from '../../sites/plan.ts';
import { type Broken, brokenBy, type Verdict, verdictOf } from '../../world/verdict.ts';
import { SitesSimulation } from './simulation.ts';

/** Runs a plan of home and its sites to its end, or to the first violation. */
export function runSitesPlan(plan: Plan, simulation = new SitesSimulation(plan)): Verdict {
  const { all, world, callers, events } = simulation;
  let violation: Broken | undefined;
  try {
    simulation.run();
  } catch (error) {
    violation = brokenBy(error, world, all.nodes);
  }
  const sum = (counts: readonly number[]): number => counts.reduce((total, count) => total + count, 0);
  const counts = {
    acknowledged: callers.oracle.acknowledgedCount(),
    terms: sum(all.clusters.map(({ ledger }) => ledger.term)),
    faults: world.trace.faultCount,
    decisions: sum(all.clusters.map(({ ledger }) => ledger.raftIndexOf(ledger.index))),
    undecided: simulation.linearizable.undecided.length,
    intents: events.get('intentAccepted') ?? 0,
    moves: events.get('siteMoveCommitted') ?? 0,
  };
  return verdictOf(plan.seed, world, counts, violation);
}

/** Runs home and two sites with the plan that a seed gives. */
export function runSitesSeed(seed: string, wishes: Wishes = {}): Verdict {
  return runSitesPlan(drawSitesPlan(seed, wishes));
}

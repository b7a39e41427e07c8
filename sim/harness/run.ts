import { ScenarioMistake } from '../engine/checker.ts';
import { guarded } from '../engine/guard.ts';
import type { Plan } from '../faults/plan.ts';
import type { Verdict } from '../world/verdict.ts';
import { type Broken, verdictOf } from '../world/verdict.ts';
import type { World } from '../world/world.ts';

/** Time within which a cluster must settle after the faults, in ms of virtual time. */
export const settleWithinMs = 60_000;

/**
 * One run of a plan, on one cluster or on several that share a timeline. First, faults occur. Then a random majority
 * of each cluster is healed while all other faults become permanent, and must make progress alone. Finally everything
 * heals, and the answers to clients are compared with the state of the clusters.
 */
export abstract class Run {
  abstract readonly plan: Plan;
  /** The world of the first cluster, which has the time and the trace of all. */
  abstract readonly world: World;
  /** Called regularly with the virtual time, in ms. */
  onProgress: ((virtualMs: number) => void) | undefined;

  /** Founds the clusters, deploys the agents, and starts the clients and the faults. */
  abstract begin(): void;
  abstract healMajority(): void;
  abstract healAll(): void;
  abstract judge(): void;
  /** The figures of the verdict. */
  abstract counts(): Verdict['counts'];
  /** Describes the error that ended the run. */
  abstract explain(error: unknown): Broken;

  /** Throws a `WorldFailure` when a guarantee is violated, or on an unexpected exception. */
  run(): void {
    // One guard covers the whole run: it would cost a lot to set one up for each of the many waits.
    guarded(() => {
      this.begin();
      this.world.runFor(this.plan.faultsMs, this.onProgress);
      this.healMajority();
      this.healAll();
      this.judge();
    });
  }

  /** Runs to the end, or to the first violation. */
  verdict(): Verdict {
    let violation: Broken | undefined;
    try {
      this.run();
    } catch (error) {
      if (error instanceof ScenarioMistake) throw error;
      violation = this.explain(error);
    }
    return verdictOf(this.plan.seed, this.world, this.counts(), violation);
  }
}

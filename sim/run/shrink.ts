import type { Plan } from '../faults/plan.ts';
import { dropping, droppingFrom, type Simplification } from '../harness/workload.ts';
import { workloads } from '../workloads/all.ts';

export interface ShrinkLimits {
  /** Maximum number of runs. */
  runsMax: number;
  /** Whether there is time for another run. */
  mayGoOn(): boolean;
}

export interface Shrunk {
  plan: Plan;
  runs: number;
}

/**
 * Searches for a smaller plan that still fails: with fewer faults (delta debugging, Zeller and Hildebrandt 2002),
 * fewer nodes, agents and clients, a shorter duration, and default settings otherwise. `fails` runs a plan and
 * returns whether it violates the same guarantee.
 */
export function shrink(plan: Plan, fails: (plan: Plan) => boolean, limits: ShrinkLimits): Shrunk {
  const shrinker = new Shrinker(plan, fails, limits);
  shrinker.run();
  return { plan: shrinker.best, runs: shrinker.runs };
}

class Shrinker {
  best: Plan;
  runs = 0;
  readonly #fails: (plan: Plan) => boolean;
  readonly #limits: ShrinkLimits;

  constructor(plan: Plan, fails: (plan: Plan) => boolean, limits: ShrinkLimits) {
    this.best = plan;
    this.#fails = fails;
    this.#limits = limits;
  }

  get #hasTime(): boolean {
    return this.runs < this.#limits.runsMax && this.#limits.mayGoOn();
  }

  run(): void {
    for (let before: Plan | undefined; before !== this.best && this.#hasTime;) {
      before = this.best;
      this.#dropStrikes(this.best.strikes, (strikes) => ({ ...this.best, strikes }));
      const { remoteSites } = this.best;
      if (remoteSites)
        this.#dropStrikes(remoteSites.strikes, (strikes) => ({
          ...this.best,
          remoteSites: { ...remoteSites, strikes },
        }));
      for (const candidate of simpler) this.#try(candidate(this.best));
    }
  }

  #try(candidate: Plan | undefined): boolean {
    if (candidate === undefined || !this.#hasTime) return false;
    this.runs += 1;
    if (!this.#fails(candidate)) return false;
    this.best = candidate;
    return true;
  }

  /** Removes halves, quarters, … of the faults, and finally single ones. */
  #dropStrikes<S>(all: S[], planWith: (strikes: S[]) => Plan): void {
    let kept = all;
    let size = Math.ceil(kept.length / 2);
    while (size >= 1 && this.#hasTime) {
      for (let at = 0; at < kept.length && this.#hasTime;) {
        const strikes = kept.toSpliced(at, size);
        if (this.#try(planWith(strikes))) kept = strikes;
        else at += size;
      }
      if (size === 1) return;
      size = Math.ceil(size / 2);
    }
  }
}

/** In the order in which they are tried. */
const simpler: readonly Simplification[] = [
  (plan) => (plan.nodes > 3 ? { ...plan, nodes: 3 } : undefined),
  (plan) => (plan.nodes > 3 ? { ...plan, nodes: plan.nodes - 1 } : undefined),
  (plan) => {
    const lastMs = Math.max(0, ...plan.strikes.map(({ atMs }) => atMs)) + 1_000;
    return lastMs < plan.faultsMs ? { ...plan, faultsMs: lastMs } : undefined;
  },
  (plan) => {
    const faultsMs = Math.floor(plan.faultsMs / 2);
    const strikes = plan.strikes.filter(({ atMs }) => atMs < faultsMs);
    return faultsMs < plan.faultsMs ? { ...plan, faultsMs, strikes } : undefined;
  },
  ...droppingFrom('network', 'lossChance', 'strayChance', 'reorderChance', 'latencyMsMax'),
  (plan) => (plan.clockDriftMax > 0 ? { ...plan, clockDriftMax: 0 } : undefined),
  (plan) => (Object.keys(plan.disk).length > 0 ? { ...plan, disk: {} } : undefined),
  ...droppingFrom('pressure', 'churn'),
  ...dropping('lastStrike', 'firstLossChance', 'mixedSettings', 'hasNames', 'isTraced', 'isKeyless', 'processor'),
  // Later workloads build on earlier ones.
  ...workloads.toReversed().flatMap(({ simplifications = [] }) => simplifications),
  (plan) => (plan.startSpreadMs > 0 ? { ...plan, startSpreadMs: 0 } : undefined),
  (plan) => (plan.faultsFromStart ? { ...plan, faultsFromStart: false } : undefined),
];

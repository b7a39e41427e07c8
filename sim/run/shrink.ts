import { type Plan, withoutQuotas } from '../faults/plan.ts';
import { extensionTypes, withoutPriorities } from '../workloads/extensions/extensions.ts';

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

type Candidate = (plan: Plan) => Plan | undefined;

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

/** Ways to simplify a plan in one respect. Each returns undefined if the plan cannot be simpler there. */
const simpler: readonly Candidate[] = [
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
  ...(['lossChance', 'strayChance', 'reorderChance', 'latencyMsMax'] as const).map(
    (setting): Candidate =>
      (plan) => {
        const { [setting]: value, ...network } = plan.network;
        return value === undefined || value === 0 ? undefined : { ...plan, network };
      },
  ),
  (plan) => (plan.clockDriftMax > 0 ? { ...plan, clockDriftMax: 0 } : undefined),
  (plan) => (Object.keys(plan.disk).length > 0 ? { ...plan, disk: {} } : undefined),
  ({ burst, ...plan }) => burst && plan,
  ({ timesOperations, ...plan }) => timesOperations && plan,
  ({ breaksLink, ...plan }) => breaksLink && plan,
  ({ restartsLinkEnd, ...plan }) => restartsLinkEnd && plan,
  ({ disaster, ...plan }) => disaster && plan,
  (plan) => {
    if (plan.disaster?.findsLate === undefined) return undefined;
    const { findsLate: _, ...disaster } = plan.disaster;
    return { ...plan, disaster };
  },
  ...(
    [
      'takeOver',
      'messageChance',
      'siteNameChance',
      'messagePoisonChance',
      'cancelChance',
      'abandonChance',
      'inspectChance',
      'keyChance',
      'hasNamesakes',
      'burstBytesPerMs',
      'breaksLinks',
      'brokenLine',
      'leavesMinority',
      'movesBuiltinType',
      'hasBuiltinType',
      'variesRuntimes',
      'upgradeEveryMs',
      'tight',
      'roamerNeeds',
    ] as const
  ).map(
    (flag): Candidate =>
      (plan) => {
        if (plan.remoteSites?.[flag] === undefined) return undefined;
        const { [flag]: _, ...remoteSites } = plan.remoteSites;
        return { ...plan, remoteSites };
      },
  ),
  ({ lastStrike, ...plan }) => lastStrike && plan,
  (plan) => {
    if (plan.pressure?.churn === undefined) return undefined;
    const { churn: _, ...pressure } = plan.pressure;
    return { ...plan, pressure };
  },
  ({ firstLossChance, ...plan }) => (firstLossChance === undefined ? undefined : plan),
  ({ mixedSettings, ...plan }) => mixedSettings && plan,
  ({ hasNames, ...plan }) => hasNames && plan,
  ({ isTraced, ...plan }) => isTraced && plan,
  ({ isKeyless, ...plan }) => isKeyless && plan,
  ({ processor, ...plan }) => processor && plan,
  ({ registrants, ...plan }) => registrants && plan,
  ({ workload: { remoteSpec, ...workload }, ...plan }) => remoteSpec && { ...plan, workload },
  (plan) => {
    // The remote counters may need what the programs offer.
    if (plan.registrants?.offers === undefined || plan.workload.remoteSpec) return undefined;
    const { offers: _, rival: __, ...registrants } = plan.registrants;
    return { ...plan, registrants };
  },
  ...(['hub', 'foundBy', 'rival', 'prefersById', 'scoresVary', 'namesTargets'] as const).map(
    (part): Candidate =>
      (plan) => {
        if (plan.registrants?.[part] === undefined) return undefined;
        const { [part]: _, ...registrants } = plan.registrants;
        return { ...plan, registrants };
      },
  ),
  ({ admissions, ...plan }) => admissions && plan,
  ({ inspector, ...plan }) => {
    if (inspector?.resends === undefined) return undefined;
    const { resends: _, ...rest } = inspector;
    return { ...plan, inspector: rest };
  },
  ({ picky, ...plan }) => picky && plan,
  ...(['varying', 'endsUnmet', 'rivals'] as const).map(
    (part): Candidate =>
      ({ picky, ...plan }) => {
        if (picky?.[part] === undefined) return undefined;
        const { [part]: _, ...rest } = picky;
        return { ...plan, picky: rest };
      },
  ),
  (plan) => (plan.picky?.probes.length ? { ...plan, picky: { ...plan.picky, probes: [] } } : undefined),
  ...[2, 1, 0].map(
    (at): Candidate =>
      ({ picky, ...plan }) =>
        picky && picky.sets.length > Math.max(1, at)
          ? { ...plan, picky: { ...picky, sets: picky.sets.toSpliced(at, 1) } }
          : undefined,
  ),
  ({ extensions, ...plan }) => extensions && plan,
  ...Object.keys(extensionTypes).map(
    (dropped): Candidate =>
      ({ extensions, ...plan }) =>
        extensions?.deployments.some(({ type }) => type === dropped)
          ? {
              ...plan,
              extensions: { ...extensions, deployments: extensions.deployments.filter(({ type }) => type !== dropped) },
            }
          : undefined,
  ),
  ({ extensions, ...plan }) =>
    extensions?.deployments.some(({ priority }) => priority !== undefined)
      ? { ...plan, extensions: withoutPriorities(extensions) }
      : undefined,
  ({ extensions, ...plan }) =>
    extensions?.allEnginesChance ? { ...plan, extensions: { ...extensions, allEnginesChance: 0 } } : undefined,
  (plan) => plan.fillers && withoutQuotas(plan),
  // The lowered limit stays, as the other clients may reach it, too.
  ...(['types', 'via'] as const).map(
    (filler): Candidate =>
      (plan) => {
        if (plan.fillers?.[filler] === undefined) return undefined;
        const { [filler]: _, ...fillers } = plan.fillers;
        return { ...plan, fillers };
      },
  ),
  ({ lateCommands, ...plan }) => lateCommands && plan,
  ({ namesakes, ...plan }) => namesakes && plan,
  ({ noteBursts, ...plan }) => (noteBursts === undefined ? undefined : plan),
  ({ register, ...plan }) => register && plan,
  ({ administrator, ...plan }) => administrator && plan,
  ({ rareOperations, ...plan }) => rareOperations && plan,
  ({ gateways, ...plan }) => gateways && plan,
  ({ administrator, ...plan }) =>
    administrator?.sharesDefaultSecret
      ? { ...plan, administrator: { ...administrator, sharesDefaultSecret: false } }
      : undefined,
  ({ gateways, ...plan }) =>
    gateways?.hasMixedCalls ? { ...plan, gateways: { ...gateways, hasMixedCalls: false } } : undefined,
  ({ backups, ...plan }) => backups && plan,
  ({ upgrades, ...plan }) => upgrades && plan,
  ...(
    [
      'blobs',
      'newNodes',
      'limits',
      'inFlightMax',
      'overlapChance',
      'exhaustChance',
      'abandonChance',
      'catchChance',
      'holdChance',
      'chatChance',
      'killChance',
    ] as const
  ).map(
    (setting): Candidate =>
      (plan) => {
        if (!plan.flows?.[setting]) return undefined;
        const flows = { ...plan.flows };
        delete flows[setting];
        return { ...plan, flows };
      },
  ),
  (plan) => {
    if (plan.flows?.blobs?.sweepTtlMs === undefined) return undefined;
    const { sweepTtlMs: _, ...blobs } = plan.flows.blobs;
    return { ...plan, flows: { ...plan.flows, blobs } };
  },
  (plan) => (plan.flows && plan.flows.users > 1 ? { ...plan, flows: { ...plan.flows, users: 1 } } : undefined),
  (plan) => (plan.startSpreadMs > 0 ? { ...plan, startSpreadMs: 0 } : undefined),
  (plan) => (plan.faultsFromStart ? { ...plan, faultsFromStart: false } : undefined),
  (plan) => fewer(plan, 'agents', 1),
  (plan) => fewer(plan, 'agents', Math.floor((plan.workload.agents ?? 1) / 2)),
  (plan) => fewer(plan, 'clients', 1),
  (plan) => fewer(plan, 'clients', Math.floor((plan.workload.clients ?? 1) / 2)),
];

function fewer(plan: Plan, what: 'agents' | 'clients', count: number): Plan | undefined {
  const present = plan.workload[what] ?? 1;
  return count >= 1 && count < present ? { ...plan, workload: { ...plan.workload, [what]: count } } : undefined;
}

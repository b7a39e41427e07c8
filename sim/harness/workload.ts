import type { Strike } from '../faults/catalog.ts';
import { type Draw, drawAgentsMax, drawCluster, type Plan, type Wishes } from '../faults/plan.ts';
import type { Actor } from './actor.ts';
import type { ClusterWorkload } from './cluster.ts';
import type { Run } from './run.ts';

/** A simpler plan in one respect, for the shrinker; undefined if the plan cannot be simpler there. */
export type Simplification = (plan: Plan) => Plan | undefined;

/**
 * The simulation of one feature: its part of the plan, its clients, its own faults and its checkers. It adds its
 * fields to `Plan` by declaration merging.
 */
export interface Workload<A extends Actor | undefined = Actor | undefined> extends ClusterWorkload<A> {
  /**
   * Draws the workload's part of a plan. `plan` has the cluster, its faults, and the parts of earlier workloads. Draw only
   * from forks of `draw.random` with names of your own, or every seed gets another run.
   */
  draw?(draw: Draw, plan: Plan): Partial<Plan> | false | undefined;
  /** Number of agents for which even a cluster with little capacity must have capacity. */
  agentCount?(plan: Plan): number;
  /** The second pass, for draws that depend on the capacity or on later workloads, or that change others' parts. */
  adapt?(draw: Draw, plan: Plan): Plan;
  /** For a plan from a file: whether each of the workload's fields is valid, by its path. */
  validate?(plan: Plan): Record<string, boolean>;
  readonly simplifications?: readonly Simplification[];
  /** Returns the run of a plan for which the workload needs several clusters. Each of them has all `workloads`. */
  span?(plan: Plan, workloads: readonly ClusterWorkload[]): Run | undefined;
}

/** Draws the plan of a seed. */
export function drawPlanOf(workloads: readonly Workload[], seed: string, wishes: Wishes): Plan {
  const { draw, plan: cluster } = drawCluster(seed, wishes);
  const drawn = workloads.reduce((plan, workload) => ({ ...plan, ...workload.draw?.(draw, plan) }), cluster);
  const agents = workloads.reduce((sum, workload) => sum + (workload.agentCount?.(drawn) ?? 0), 0);
  const sized = { ...drawn, agentsMax: drawAgentsMax(draw.random, agents) };
  return workloads.reduce((plan, workload) => workload.adapt?.(draw, plan) ?? plan, sized);
}

/** Simplifications that each drop one field of the plan. */
export const dropping = (...fields: (keyof Plan)[]): Simplification[] =>
  fields.map((field) => (plan) => (plan[field] ? omit(plan, field) : undefined));

/** Simplifications that each drop one field of a part of the plan. */
export const droppingFrom = <P extends keyof Plan>(
  part: P,
  ...fields: (keyof NonNullable<Plan[P]>)[]
): Simplification[] =>
  fields.map((field) => (plan) => {
    const settings = plan[part] as Record<PropertyKey, unknown> | undefined;
    const key: PropertyKey = field;
    return settings?.[key] ? { ...plan, [part]: omit(settings, key) } : undefined;
  });

/** A copy without these optional fields. */
export function omit<T>(value: T, ...fields: (keyof T)[]): T {
  const copy = { ...value };
  for (const field of fields) delete copy[field];
  return copy;
}

export const isCount = (value: unknown, max: number): boolean =>
  Number.isInteger(value) && (value as number) >= 0 && (value as number) <= max;

/** A flag of a plan is true or absent. */
export const isFlag = (value: unknown): boolean => (value ?? true) === true;

/** True for an object of numbers and texts, beside the fields in `nested`, which have checks of their own. */
export const areScalars = (part: object | undefined, nested: readonly string[] = []): boolean =>
  Object.entries(part ?? { missing: undefined }).every(
    ([name, value]) => nested.includes(name) || typeof value === 'number' || typeof value === 'string',
  );

export function areStrikes(
  strikes: readonly (Omit<Strike, 'kind'> & { kind: string })[],
  kinds: readonly string[],
): boolean {
  return (
    Array.isArray(strikes) &&
    strikes.every(
      (strike) =>
        kinds.includes(strike?.kind) &&
        isCount(strike.atMs, 1e9) &&
        isCount(strike.lastsMs, 1e9) &&
        isCount(strike.draw, 2 ** 31),
    )
  );
}

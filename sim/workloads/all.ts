import type { Plan, Wishes } from '../faults/plan.ts';
import { type ClusterOptions, SimCluster } from '../harness/cluster.ts';
import type { Run } from '../harness/run.ts';
import { drawPlanOf, type Workload } from '../harness/workload.ts';
import type { Verdict } from '../world/verdict.ts';
import { administratorWorkload, admissionsWorkload, keyChangesWorkload } from './access/workload.ts';
import { auditWorkload } from './audit/workload.ts';
import { backupWorkload } from './backup/workload.ts';
import { branchesWorkload } from './branches/workload.ts';
import { burstWorkload } from './burst/workload.ts';
import { countersWorkload } from './counters/workload.ts';
import { extensionsWorkload } from './extensions/workload.ts';
import { blobsWorkload, flowsWorkload } from './flows/workload.ts';
import { gatewayWorkload } from './gateway/workload.ts';
import { guestsWorkload } from './guests/workload.ts';
import { hubWorkload } from './hub/workload.ts';
import { notesWorkload, registerWorkload } from './kv/workload.ts';
import { latencyWorkload } from './latency/workload.ts';
import { messagingWorkload } from './messaging/workload.ts';
import { namesakesWorkload } from './namesakes/workload.ts';
import { inspectorWorkload, lateCommandsWorkload, rareOperationsWorkload } from './operations/workload.ts';
import { outagesWorkload } from './outages/workload.ts';
import { placementWorkload, spreadWorkload } from './placement/workload.ts';
import { fillersWorkload, fullClusterWorkload, quotasWorkload } from './quotas/workload.ts';
import { recoveryWorkload } from './recovery/workload.ts';
import { registrantsWorkload, remoteAgentsWorkload } from './registrants/workload.ts';
import { fullDisksWorkload, lateIdsWorkload, rowsWorkload } from './rows/workload.ts';
import { sitesWorkload } from './sites/workload.ts';
import { upgradeWorkload } from './upgrade/workload.ts';
import { webhookWorkload } from './webhook/workload.ts';

/**
 * All workloads. The harness calls them in this order, so moving a line changes the run of every seed, while a new line
 * changes only the runs that draw the new workload. Some features have several lines, as they act at several points.
 */
export const workloads: readonly Workload[] = [
  countersWorkload,
  guestsWorkload,
  admissionsWorkload,
  upgradeWorkload,
  branchesWorkload,
  messagingWorkload,
  flowsWorkload,
  registrantsWorkload,
  notesWorkload,
  administratorWorkload,
  rareOperationsWorkload,
  gatewayWorkload,
  inspectorWorkload,
  lateCommandsWorkload,
  namesakesWorkload,
  fillersWorkload,
  registerWorkload,
  blobsWorkload,
  hubWorkload,
  auditWorkload,
  keyChangesWorkload,
  placementWorkload,
  extensionsWorkload,
  backupWorkload,
  remoteAgentsWorkload,
  quotasWorkload,
  webhookWorkload,
  spreadWorkload,
  rowsWorkload,
  sitesWorkload,
  // Epilogues, from the mildest to the one that ends the cluster.
  latencyWorkload,
  outagesWorkload,
  fullClusterWorkload,
  burstWorkload,
  recoveryWorkload,
  // These replace the other workloads of a plan.
  lateIdsWorkload,
  fullDisksWorkload,
];

/** Draws the plan of a seed. */
export const drawPlan = (seed: string, wishes: Wishes = {}): Plan => drawPlanOf(workloads, seed, wishes);

/** The plan from which runs with sites or flows take their parts. It has no keepers. */
export function drawBasePlan(seed: string, wishes: Wishes): Plan {
  const others = workloads.filter((each) => ![rowsWorkload, lateIdsWorkload, fullDisksWorkload].includes(each));
  return drawPlanOf(others, seed, wishes);
}

/** One cluster with all workloads. */
export class Simulation extends SimCluster {
  constructor(plan: Plan, options: ClusterOptions = {}) {
    super(plan, workloads, options);
  }
}

/** The run of a plan, on as many clusters as it needs. */
export function runOf(plan: Plan, options: ClusterOptions = {}): Run {
  const spanning = workloads.values().map((workload) => workload.span?.(plan, workloads));
  return spanning.find((run) => run !== undefined) ?? new Simulation(plan, options);
}

/** Runs a plan to its end, or to the first violation. */
export const runPlan = (plan: Plan, options: ClusterOptions = {}): Verdict => runOf(plan, options).verdict();

/** Runs the plan that a seed gives, as a swarm does. */
export const runSeed = (seed: string, wishes: Wishes = {}): Verdict => runPlan(drawPlan(seed, wishes));

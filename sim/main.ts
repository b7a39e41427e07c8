import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { isMainThread, workerData } from 'node:worker_threads';
import type { Plan } from './faults/plan.ts';
import { marksOf } from './run/job.ts';
import { Pool, workerMark } from './run/pool.ts';
import { serve } from './run/worker.ts';

export { consensusFaults, drawConsensusPlan } from './consensus/plan.ts';
/**
 * Exports for the programs that run simulations: the command line and the benchmarks. The built simulator is one file,
 * dist/sim.mjs.
 */
export { ambientKinds, faultKinds, faultNames, faults } from './faults/catalog.ts';
export { faultsMinutesDefault, kindsOf, nodesMax } from './faults/plan.ts';
export { reportPage } from './report/page.ts';
export * as largeCluster from './run/large-cluster.ts';
export { PoolClosed } from './run/pool.ts';
export { ReplayRefused, readReplay, replayText } from './run/replay.ts';
export { drawPlan, runPlan, runSeed, Simulation } from './workloads/all.ts';
export { drawFlowsPlan } from './workloads/flows/plan.ts';
export { drawSitesPlan, faultsWithSites } from './workloads/sites/plan.ts';

/** Returns the meaning of each coverage mark of such runs, by name. */
export const markSentences = (plan: Plan): Readonly<Record<string, string>> => marksOf(plan).sentences;

/** Returns the SHA-256 hash of this binary's code: a run can be repeated only with the same code. */
export function programHash(): string {
  return createHash('sha256')
    .update(readFileSync(fileURLToPath(import.meta.url)))
    .digest('hex');
}

/** Returns the source of the report page's script. */
export function reportViewer(): string {
  return readFileSync(new URL('./report-viewer.js', import.meta.url), 'utf8');
}

export function createPool(): Pool {
  return new Pool(new URL(import.meta.url));
}

if (!isMainThread && workerData === workerMark) serve();

import { nodesMax } from '../../faults/plan.ts';
import type { Actor } from '../../harness/actor.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { settleWithinMs } from '../../harness/run.ts';
import { areScalars, droppingFrom, isCount, omit, type Workload } from '../../harness/workload.ts';
import { inNewCluster, restoreInto } from '../backup/new-cluster.ts';
import { backupWorkload } from '../backup/workload.ts';
import { timeOperations } from '../latency/workload.ts';
import { BlobUsers } from './blobs/blob-users.ts';
import { Flows } from './flows.ts';
import { watchMarks } from './marks-on-disk.ts';
import { RestoredFlows } from './restored-flows.ts';
import type { BlobSettings } from './settings.ts';

declare module '../../harness/cluster.ts' {
  interface ClusterOptions {
    /** The bundle of `flows/code.ts`, which a plan with flows needs. */
    flowsCode?: string;
  }
}

/** Flows and their users. Only `drawFlowsPlan` draws them. */
export const flowsWorkload: Workload<(Actor & { load: Flows }) | undefined> = {
  validate({ flows }) {
    if (flows === undefined) return {};
    const { newNodes = 1, limits = {} } = flows ?? {};
    return {
      [`flows.newNodes: 1 to ${nodesMax}`]: isCount(newNodes, nodesMax) && newNodes >= 1,
      flows: areScalars(flows, ['limits', 'blobs']) && areIntegers(limits),
    };
  },
  simplifications: [
    ...droppingFrom(
      'flows',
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
      'labelChance',
      'deleteRunChance',
    ),
    (plan) => (plan.flows && plan.flows.users > 1 ? { ...plan, flows: { ...plan.flows, users: 1 } } : undefined),
  ],
  start(cluster) {
    const { world, plan, options, ledger } = cluster;
    if (plan.flows === undefined) return undefined;
    const load = new Flows(world, plan.flows, options.flowsCode ?? '', watchMarks(world, ledger));
    return {
      load,
      counts: load.counts,
      lateAgents: () => load.timedAgents,
      disturb: (untilMs) => load.disturbUntil(untilMs),
      drain: () => load.judge(settleWithinMs),
      epilogue() {
        restoreFlows(cluster, load);
        if (plan.timesOperations) timeOperations(cluster, (timing) => load.time(timing));
      },
    };
  },
};

/** The store of blobs and its users, in some runs with flows. */
export const blobsWorkload: Workload<(Actor & { users: BlobUsers }) | undefined> = {
  validate: ({ flows }) => ({ 'flows.blobs': flows?.blobs === undefined || areBlobs(flows.blobs) }),
  simplifications: [
    ({ flows, ...plan }) =>
      flows?.blobs?.sweepTtlMs ? { ...plan, flows: { ...flows, blobs: omit(flows.blobs, 'sweepTtlMs') } } : undefined,
  ],
  start(cluster) {
    const { world, plan, ledger, options } = cluster;
    if (plan.flows?.blobs === undefined) return undefined;
    const flows = cluster.of(flowsWorkload)?.load;
    const users = new BlobUsers({ world, ledger, flows }, plan.flows.blobs, options.flowsCode ?? '');
    return { users, participants: [users], counts: users.counts };
  },
};

/** Restores a backup with unfinished runs into a cluster of its own, where they must end. */
function restoreFlows(cluster: SimCluster, flows: Flows): void {
  const { world, plan, ledger } = cluster;
  const old = flows.inheritance();
  const nodes = plan.flows?.newNodes;
  if (old === undefined || nodes === undefined) return;
  const { backup } = old;
  inNewCluster(cluster, backup, nodes, (fresh) => {
    const { paused, restored: log } = fresh.of(backupWorkload);
    const restored = new RestoredFlows(fresh.world, old, paused);
    restoreInto(fresh, log, {
      backup,
      counters: [],
      index: ledger.raftIndexOf(ledger.index),
      consequences: undefined,
      losesMinority: false,
      mayRepeat: () => false,
      whilePaused: () => restored.read(settleWithinMs),
    });
    flows.counts.restoredRuns = restored.judge(settleWithinMs);
  });
  world.act('phase', 'world', `the backup's unfinished runs have ended there, ${flows.counts.restoredRuns} in all`);
}

const areIntegers = (part: object | null): boolean => Object.values(part ?? [undefined]).every(Number.isInteger);

const areBlobs = (blobs: BlobSettings | null): boolean =>
  areIntegers(blobs) &&
  (['keptMs', 'sweepEveryMs', 'everyMsMax'] as const).every((name) => Number(blobs?.[name]) >= 1) &&
  (blobs?.sweepTtlMs ?? 1) >= 1;

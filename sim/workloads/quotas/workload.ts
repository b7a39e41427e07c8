import { limits } from '../../../node/kernel/model/settings.ts';
import type { Checker } from '../../engine/checker.ts';
import type { Plan } from '../../faults/plan.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { settleWithinMs } from '../../harness/run.ts';
import { droppingFrom, type Workload } from '../../harness/workload.ts';
import type { World } from '../../world/world.ts';
import { withoutShortSenderMemory } from '../messaging/workload.ts';
import { registrantsWorkload } from '../registrants/workload.ts';
import { BranchQuota, KeptBranchQuota, KvQuota, TypeQuota } from './checkers.ts';
import { allowedQuotas, areFillers, drawQuotas, type FillerSettings } from './draws.ts';
import { MessageFiller } from './message-filler.ts';
import { fillMembers, RequestFiller } from './node-fillers.ts';
import { KeyFiller, TypeFiller, ViaDrainer } from './table-fillers.ts';
import { TaskFiller } from './task-filler.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Clients that fill the limits in `settings.quotas`; none when omitted. */
    fillers?: FillerSettings;
  }
}

/**
 * Lowers limits on queues and tables in some runs, to the same value at all nodes. It comes after the
 * workloads that rule some of these out.
 */
export const quotasWorkload: Workload = {
  adapt({ random, isOrdinary }, plan) {
    const drawn = isOrdinary && drawQuotas(random, allowedQuotas(plan));
    if (!drawn) return plan;
    // Fillers delete agents that have sent messages.
    const { settings } = withoutShortSenderMemory(plan);
    return { ...plan, settings: { ...settings, quotas: drawn.quotas }, fillers: drawn.fillers };
  },
  validate: ({ fillers, settings }) => ({ fillers: fillers === undefined || areFillers(fillers, settings?.quotas) }),
  // Without a single filler the lowered limit stays, as the other clients may reach it, too.
  simplifications: [(plan) => plan.fillers && withoutQuotas(plan), ...droppingFrom('fillers', 'types', 'via')],
  start: (cluster) => ({
    checkers: quotaCheckers(cluster.world, cluster.plan),
    windDown: () => cluster.plan.fillers?.via && drainVia(cluster),
  }),
};

/** Clients that reach the lowered limits during the faults. */
export const fillersWorkload: Workload = {
  start(cluster) {
    const {
      world,
      plan: { fillers },
      ledger,
      limits: { quotas },
    } = cluster;
    const programs = cluster.of(registrantsWorkload)?.registrants.programs ?? [];
    return (
      fillers && {
        participants: [
          fillers.keys && new KeyFiller(world, quotas),
          fillers.tasks && new TaskFiller(world, ledger, fillers.tasks, quotas),
          fillers.requests && new RequestFiller(world, ledger, quotas),
          fillers.messages && new MessageFiller(world, fillers.messages, quotas),
          fillers.types && new TypeFiller(world, ledger, fillers.types, quotas),
          fillers.via && new ViaDrainer(world, programs),
        ],
      }
    );
  },
};

/** Fills the membership. Few experiments could follow that. */
export const fullClusterWorkload: Workload = {
  start: (cluster) =>
    cluster.plan.fillers && {
      epilogue() {
        const {
          world,
          plan,
          ledger,
          limits: { quotas },
        } = cluster;
        if (plan.fillers?.members) fillMembers(world, ledger, quotas, cluster.settleTimeoutMs);
      },
    },
};

/** The plan with the real limits on queues and tables, and without the clients that fill them. */
export function withoutQuotas({ fillers, ...plan }: Plan): Plan {
  const { quotas: _, ...settings } = plan.settings ?? {};
  return fillers ? { ...plan, settings } : plan;
}

function quotaCheckers(world: World, { settings: { quotas = limits } = {}, fillers }: Plan): Checker[] {
  const { branchesKeptMax: keptMax = limits.branchesKeptMax, typesMax = limits.typesMax } = quotas;
  const hasFewBranches = quotas.branchesMax < limits.branchesMax;
  return [
    ...(fillers?.keys ? [new KvQuota(quotas)] : []),
    ...(typesMax < limits.typesMax ? [new TypeQuota(typesMax)] : []),
    ...(hasFewBranches ? [new BranchQuota(quotas.branchesMax)] : []),
    ...(keptMax < limits.branchesKeptMax ? [new KeptBranchQuota(keptMax, () => world.nowMs)] : []),
  ];
}

/** Drains all nodes in the `via` of a registrant, if possible of one with agents. Other nodes have to take their places. */
function drainVia(cluster: SimCluster): void {
  const registrants = cluster.of(registrantsWorkload)?.registrants;
  registrants?.awaitActive(settleWithinMs);
  const views = registrants?.programs.flatMap(({ view }) => view ?? []) ?? [];
  const view = views.find(({ agents }) => agents.length > 0) ?? views[0];
  if (view !== undefined && view.via.length < cluster.world.nodes.length) cluster.drain(view.via);
}

import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { Random } from '../../engine/random.ts';
import { type Draw, drawCluster, type Plan } from '../../faults/plan.ts';
import { areScalars, areStrikes, dropping, type Workload } from '../../harness/workload.ts';
import { type Filling, FullDisks } from './full-disks.ts';
import { keeper } from './keeper.ts';
import { IdsKept, LateClients, type LateIdSettings } from './late-ids.ts';
import { RowsLinearizable } from './model.ts';
import { type RowsSettings, RowUsers } from './row-users.ts';

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Agents that use their `store`; none when omitted. */
    rows?: RowsSettings;
    /** Clients that repeat ids around the times in `settings`; none when omitted. */
    lateIds?: LateIdSettings;
    /** When other programs fill disks; never when omitted. */
    fullDisks?: Filling[];
  }
}

function drawRows(random: Random, { settings }: Plan): RowsSettings {
  const { stateChunkBytes, copyPieceBytes } = { ...defaultSettings, ...settings };
  return {
    agents: random.pick([1, 1, 2]),
    holders: random.pick([2, 3, 3, 5]),
    clients: random.pick([2, 3]),
    thinkMsMax: random.pick([150, 600]),
    // Above the small entries and pieces of a plan, but not by so much that a copy takes minutes.
    valueBytesMax: Math.min(8_000, 6 * stateChunkBytes, 1.5 * copyPieceBytes),
  };
}

export const rowsWorkload: Workload = {
  // The agents take no capacity that others count on, and no place in a table that fillers fill.
  adapt(draw, plan) {
    const random = draw.random.fork('rows');
    const hasRoom = draw.isOrdinary && plan.agentsMax >= 100 && !plan.fillers;
    return hasRoom && random.chance(0.5) ? { ...plan, rows: drawRows(random, plan) } : plan;
  },
  validate: ({ rows }) => ({ rows: rows === undefined || areScalars(rows) }),
  simplifications: dropping('rows'),
  programs: () => ({ keeper }),
  start(cluster) {
    const { world, plan, linearizable } = cluster;
    if (plan.rows === undefined) return undefined;
    const checker = new RowsLinearizable(() => world.nowMs, linearizable.undecided);
    const users = new RowUsers(world, plan.rows, checker);
    return { participants: [users], checkers: [checker], judge: () => users.readAll(cluster.settleTimeoutMs) };
  },
};

/** The cluster and the faults of a plan without its workloads, in a few of the runs that focus on nothing else. */
function drawBare({ wishes, plot, isOrdinary }: Draw, random: Random, { seed }: Plan): Plan | undefined {
  const isFree = isOrdinary && plot === undefined && wishes.workload === undefined && !wishes.everything;
  return isFree && random.chance(0.06) ? drawCluster(seed, wishes).plan : undefined;
}

/** Seconds stand for hours. Other clients repeat ids for longer, so only counters stay, whose type keeps them for a day. */
export const lateIdsWorkload: Workload = {
  adapt(draw, plan) {
    const random = draw.random.fork('late ids');
    const bare = drawBare(draw, random, plan);
    if (bare === undefined) return plan;
    const retention = { chosenIdsKeptMs: random.pick([2_000, 6_000]), madeIdsKeptMs: random.pick([1_000, 4_000]) };
    return {
      ...bare,
      clockOffsetMsMax: random.pick([0, 500, 60_000]),
      settings: { ...bare.settings, ...retention },
      workload: { ...plan.workload, clients: 2, sendChance: 0, idsKeptMs: defaultSettings.chosenIdsKeptMs },
      lateIds: { holders: random.pick([2, 3, 3, 5]), everyMsMax: random.pick([150, 500]) },
    };
  },
  validate: ({ lateIds }) => ({ lateIds: lateIds === undefined || areScalars(lateIds) }),
  simplifications: dropping('lateIds'),
  start({ world, ledger, plan }) {
    if (plan.lateIds === undefined) return undefined;
    const { chosenIdsKeptMs, madeIdsKeptMs } = { ...defaultSettings, ...plan.settings };
    const retention = { chosenIdsKeptMs, madeIdsKeptMs };
    return {
      participants: [new LateClients(world, ledger, { ...plan.lateIds, ...retention })],
      checkers: [new IdsKept(() => world.nowMs, retention)],
    };
  },
};

const drawFilling = (random: Random, faultsMs: number): Filling => ({
  kind: 'filledDisk',
  atMs: random.below(faultsMs),
  // A node measures its disk once a second.
  lastsMs: 1_000 + random.below(5_000),
  draw: random.below(2 ** 31),
});

/** Such a run has only the clients that expect `diskFull`: those of counters, desks and keepers. */
export const fullDisksWorkload: Workload = {
  adapt(draw, plan) {
    const random = draw.random.fork('full disks');
    const bare = plan.lateIds ? undefined : drawBare(draw, random, plan);
    if (bare === undefined) return plan;
    const { workload, desks, faultsMs } = plan;
    return {
      ...bare,
      workload,
      ...(desks && { desks }),
      rows: drawRows(random, bare),
      fullDisks: Array.from({ length: Math.ceil(faultsMs / 6_000) }, () => drawFilling(random, faultsMs)),
    };
  },
  validate: ({ fullDisks = [] }) => ({ fullDisks: areStrikes(fullDisks, ['filledDisk']) }),
  simplifications: dropping('fullDisks'),
  start: (cluster) =>
    cluster.plan.fullDisks && new FullDisks(cluster.world, cluster.plan.fullDisks, () => cluster.settleTimeoutMs),
};

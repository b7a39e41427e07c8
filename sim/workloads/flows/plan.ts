import { flowLimits } from '../../../node/features/flows/model/limits.ts';
import { Random } from '../../engine/random.ts';
import type { Plan, Wishes } from '../../faults/plan.ts';
import { drawBasePlan } from '../all.ts';
import { withoutShortSenderMemory } from '../messaging/workload.ts';
import { withoutQuotas } from '../quotas/workload.ts';
import type { BlobSettings, FlowSettings } from './settings.ts';

/** Draws a run with flows: the cluster and the faults of the seed's ordinary run, with flows in place of most agents. */
export function drawFlowsPlan(seed: string, wishes: Wishes = {}): Plan {
  const random = new Random(seed).fork('flows plan');
  const drawn = withoutShortSenderMemory(drawBasePlan(seed, wishes));
  // The other workloads would only take time.
  const { picky: _p, extensions: _x, disaster: _e, burst: _s, timesOperations: _i, ...ordinary } = withoutQuotas(drawn);
  const { upgrades: _u, backups: _b, registrants: _r, tallies: _t, desks: _d, ...plan } = ordinary;
  const flows = drawFlows(random.fork('flows'), wishes);
  // A short queue refuses some of the tasks that a flow agent gets at once, and these are repeated after a pause.
  const hasCapacity = drawn.settings?.agentQueueMax === undefined;
  const isTimed = drawn.timesOperations && hasCapacity && random.fork('timing').chance(0.5);
  return {
    ...plan,
    ...(isTimed && { timesOperations: true }),
    agentsMax: 100,
    // A sleep ends by the wall clock, so a large offset keeps runs from meeting further faults.
    clockOffsetMsMax: random.pick([0, 300, 2_000, 60_000]),
    workload: { ...plan.workload, agents: Math.min(2, plan.workload.agents ?? 1), clients: 1 },
    // A journal is a hundred times as large as a counter.
    settings: {
      ...plan.settings,
      statePartBytes: random.pick([1_000, 16_384]),
      stateChunkBytes: random.pick([2_000, 262_144]),
      copyPieceBytes: random.pick([8_000, 1_048_576]),
      stateChangesMax: random.pick([8, 256]),
      stateChangesBytesMax: random.pick([4_000, 500_000]),
      // A part of a blob is a hundred times as large again. A node takes only so many parts in a tick, so a timed
      // copy of a state in tiny parts would wait by design.
      ...((flows.blobs || isTimed) && { statePartBytes: 16_384, stateChunkBytes: 65_536, copyPieceBytes: 262_144 }),
    },
    flows,
  };
}

function drawFlows(random: Random, { faults }: Wishes): FlowSettings {
  const crashEveryMs = random.pick([0, 700, 3_000]);
  const upgradeEveryMs = random.pick([0, 0, 4_000]);
  const restore = random.fork('restore');
  const limits = random.fork('limits');
  const blobs = random.fork('blobs');
  const agents = random.pick([1, 2, 3, 3]);
  return {
    agents,
    holders: random.pick([1, 2, 3, 3, 3]),
    users: random.pick([3, 5, 8]),
    keepMs: random.pick([300, 3_000, flowLimits.keepMsDefault]),
    cacheBytesMax: random.pick([0, 0, 20_000]),
    lingerMs: random.pick([5, 100, 1_000]),
    busyChance: random.pick([0, 0.1, 0.4]),
    cancelChance: random.pick([0, 0.2, 0.5]),
    raceChance: random.fork('races').pick([0, 0.5]),
    overlapChance: random.fork('overlaps').pick([0, 0.15, 0.3]),
    exhaustChance: random.fork('exhaustion').pick([0, 0.5]),
    abandonChance: random.fork('abandonment').pick([0, 0.2]),
    catchChance: random.fork('catches').pick([0, 0.15]),
    holdChance: random.fork('holds').pick([0, 0.2, 0.5]),
    chatChance: random.fork('chats').pick([0, 0.2]),
    killChance: random.fork('kills').pick([0, 0.2]),
    labelChance: random.fork('labels').pick([0, 0.5, 1]),
    deleteRunChance: random.fork('deleted runs').pick([0, 0.5]),
    ...(crashEveryMs > 0 && (faults?.includes('agentCrash') ?? true) && { crashEveryMs }),
    ...(upgradeEveryMs > 0 && (faults?.includes('upgrade') ?? true) && { upgradeEveryMs }),
    ...(random.fork('deletions').chance(0.5) && (faults?.includes('remove') ?? true) && { deleteEveryMs: 3_000 }),
    ...(restore.chance(1 / 3) && { newNodes: restore.pick([1, 3, 3, 5]) }),
    ...(limits.chance(1 / 4) && { limits: drawLimits(limits) }),
    // A few calls fill such a window, and those to other agents have to go on.
    ...(agents > 1 && random.fork('window').chance(1 / 2) && { inFlightMax: agents }),
    ...(blobs.chance(1 / 5) && { blobs: drawBlobs(blobs) }),
  };
}

const drawBlobs = (random: Random): BlobSettings => ({
  keptMs: random.pick([300, 1_000, 3_000]),
  sweepEveryMs: random.pick([100, 500]),
  everyMsMax: random.pick([100, 400]),
  // Few faults keep an agent silent for as long as a sweep waits in a live node.
  ...(random.chance(3 / 4) && { sweepTtlMs: random.pick([100, 300]) }),
});

/** A simulated run takes 1 to 20 kB, and has up to some 30 operations. */
function drawLimits(random: Random): NonNullable<FlowSettings['limits']> {
  return {
    runBytesMax: random.pick([5_000, 12_000, flowLimits.runBytesMax]),
    operationsMax: random.pick([6, flowLimits.operationsMax, flowLimits.operationsMax]),
  };
}

import { Random } from '../engine/random.ts';
import { type AmbientKind, ambientKinds, type FaultKind, faultKinds, faults } from '../faults/catalog.ts';
import type { FaultGroup } from '../faults/kinds/fault.ts';
import { drawPlan, firstLossChance, type Plan, type Pressure, type Wishes } from '../faults/plan.ts';
import { leaseDriftMax } from '../faults/settings.ts';
import type { Strike } from '../faults/strike.ts';

const groups: readonly FaultGroup[] = ['network', 'partition', 'crash', 'pause', 'disk', 'clock', 'wipe', 'aimed'];

/** Faults that apply without agents and operators. */
export const consensusFaults: readonly (FaultKind | AmbientKind)[] = [
  ...faultKinds.filter((kind) => groups.includes(faults[kind].group)),
  ...(Object.keys(ambientKinds) as AmbientKind[]),
];

/**
 * Draws the load and the limits. With small limits a few entries fill a request, a window or the backlog, so that a new
 * leader brings the log of an earlier one in many steps.
 */
function drawPressure(random: Random, clockDriftMax: number): Pressure {
  return {
    underWayMax: random.pick([1, 4, 12, 30]),
    aimsAtLeader: true,
    options: {
      entriesPerMessageMax: random.pick([1, 2, 7, 256]),
      messageBytesMax: random.pick([1, 300, 512 * 1024]),
      messagesInFlightMax: random.pick([1, 2, 16]),
      bytesInFlightMax: random.pick([1, 500, 4 * 1024 * 1024]),
      backlogEntriesMax: random.pick([4, 30, 4096, 4096]),
      backlogBytesMax: random.pick([2_000, 8 * 1024 * 1024]),
      committedPerOutputMax: random.pick([1, 3, 1024]),
      keptBytesMax: random.pick([1, 600, 8 * 1024 * 1024]),
      snapshotChunksInFlightMax: random.pick([1, 4]),
      readsWaitingMax: random.pick([4, 4096, 4096]),
      leaseReads: clockDriftMax <= leaseDriftMax && random.chance(0.4),
      largeClusterAbove: random.pick([2, 8, 8]),
      bytesInFlightMin: random.pick([1, 300, 64 * 1024]),
    },
  };
}

/** Time between two strikes at the leader, and their duration, ms: longer than a lease, and than an election after it. */
const unplugEveryMs = 4_000;
const unpluggedMs = 1_000;

/** Adds strikes that cut the leader off. Leases are at risk only then, and few other strikes close all its connections. */
function withUnpluggedLeaders(random: Random, { strikes, faultsMs }: Plan): Strike[] {
  const all = [...strikes];
  for (let atMs = random.below(unplugEveryMs); atMs < faultsMs; atMs += unplugEveryMs) {
    all.push({ atMs, kind: 'unplug', lastsMs: unpluggedMs, draw: random.below(2 ** 31), variant: 'unpluggedLeader' });
  }
  return all.sort((a, b) => a.atMs - b.atMs);
}

/** Draws the plan for a run of consensus alone, with only the faults that apply to it. */
export function drawConsensusPlan(seed: string, wishes: Wishes = {}): Plan {
  const wanted = wishes.faults ?? consensusFaults;
  const plan = drawPlan(seed, { ...wishes, faults: consensusFaults.filter((kind) => wanted.includes(kind)) });
  const pressure = drawPressure(new Random(seed).fork('pressure'), plan.clockDriftMax);
  if (plan.mixedSettings?.leaseReads !== undefined && wanted.includes('unplug') && !plan.faultsFromStart) {
    plan.strikes = withUnpluggedLeaders(new Random(seed).fork('unplugged leaders'), plan);
  }
  // Work is never preempted. On a slower core, a node that keeps restarting would stop all others for an election timeout.
  if (plan.processor !== undefined) plan.processor = { ...plan.processor, slowness: 1 };
  return { ...plan, ...(plan.network.lossChance !== 0 && { firstLossChance }), alone: 'consensus', pressure };
}

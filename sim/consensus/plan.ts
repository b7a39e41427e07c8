import { defaultOptions, type RaftOptions } from '../../consensus/options.ts';
import type { SessionLimits } from '../../consensus/sessions.ts';
import { Random } from '../engine/random.ts';
import { type AmbientKind, ambientKinds, type FaultKind, faultKinds, faults, type Strike } from '../faults/catalog.ts';
import type { FaultGroup } from '../faults/fault.ts';
import { firstLossChance, type Plan, type Wishes } from '../faults/plan.ts';
import { leaseDriftMax } from '../faults/settings.ts';
import { drawPlan } from '../workloads/all.ts';

/** How a run of consensus alone ends one term after the other; see `sim/consensus/churn.ts`. */
export interface ChurnSettings {
  /** Longest time for which a leader is left alone after its first commit. */
  termMsMax: number;
  /** Probability that the previous leader gets the head start in an election. */
  returnChance: number;
  /** Probability that a message which crosses a cut arrives late; otherwise the message is lost. */
  lateChance: number;
  /** Probability that a new or weak leader is asked for a change of voters. */
  changeChance: number;
  /** Probability that a node crashes after it has written a term, a vote, a configuration, a truncation or a snapshot. */
  crashChance: number;
  /** Largest number of commands in a burst at a new or weak leader. */
  burstMax: number;
}

/** Load and limits of a run of consensus alone. */
export interface Pressure {
  /** Maximum number of requests that a client has under way. */
  underWayMax: number;
  /** Options of consensus that differ from the defaults. */
  options: Partial<RaftOptions>;
  /** Whether faults know which node leads. The stored plans without it run as they did. */
  aimsAtLeader?: boolean;
  /** Only the strikes end terms when omitted. */
  churn?: ChurnSettings;
}

declare module '../faults/plan.ts' {
  interface Plan {
    /** Simulates only consensus; the whole node when omitted. */
    alone?: 'consensus';
    /** How runs of consensus alone press the log; a client has one request under way when omitted. */
    pressure?: Pressure;
  }
}

/** Log settings for runs of consensus alone. The limits are small, so that a minute contains many snapshots. */
export interface ConsensusSettings {
  compactEntries: number;
  keptEntries: number;
  options: Partial<RaftOptions>;
  sessions: SessionLimits;
}

/** Number of results that a session keeps, if its client has no more requests under way. */
const resultsMax = 4;

export function drawSettings(random: Random, pressure?: Pressure): ConsensusSettings {
  return {
    // A term under churn has few entries.
    compactEntries: random.pick(pressure?.churn ? [2, 5, 20, 1_000_000] : [5, 20, 100, 1_000_000]),
    keptEntries: random.pick([0, 3, 20]),
    options: {
      snapshotChunkBytes: random.pick([64, 200, 10_000]),
      directLearnersMin: random.pick([1, 2, 16]),
      commitDelayMsMax: random.pick([0, 5, 30]),
      ...pressure?.options,
    },
    sessions: {
      sessionsMax: random.pick([3, 100]),
      resultsMax: Math.max(resultsMax, pressure?.underWayMax ?? 0),
      idleEntriesMax: random.pick([30, 1_000_000]),
    },
  };
}

/** Approximate size of a client's command in the log. */
const commandBytes = 100;

/** Number of entries that a leader sends to a follower before it waits for an answer. */
export function entriesPerRoundTrip(options: Partial<RaftOptions>): number {
  const { entriesPerMessageMax, messageBytesMax, messagesInFlightMax, bytesInFlightMax } = {
    ...defaultOptions,
    ...options,
  };
  const perMessage = Math.max(1, Math.min(entriesPerMessageMax, Math.floor(messageBytesMax / commandBytes)));
  return perMessage * Math.min(messagesInFlightMax, Math.ceil(bytesInFlightMax / (perMessage * commandBytes)));
}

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

/** Probability of `Churn` in a run that may have all kinds of faults. */
const churnChance = 0.5;

function drawChurn(random: Random): ChurnSettings {
  return {
    termMsMax: random.pick([30, 100, 400]),
    returnChance: random.pick([0.3, 0.6]),
    lateChance: random.pick([0.3, 0.9]),
    changeChance: random.pick([0, 0.3, 0.8]),
    crashChance: random.pick([0, 0.03, 0.15]),
    burstMax: random.pick([4, 12, 40]),
  };
}

/** The timeouts of the Raft paper (9.3). Most of the time of a run with churn passes in election timeouts. */
const shortTimeouts = { heartbeatIntervalMs: 50, electionTimeoutMsMin: 150, electionTimeoutMsMax: 300 };

/** Whether a healthy leader gets its replies well within `shortTimeouts`. */
const isFast = ({ network, disk, processor }: Plan): boolean =>
  (network.latencyMsMax ?? 0) <= 10 && (disk.syncMsMax ?? 0) <= 10 && processor === undefined;

/** Draws the plan for a run of consensus alone, with only the faults that apply to it. */
export function drawConsensusPlan(seed: string, wishes: Wishes = {}): Plan {
  const wanted = wishes.faults ?? consensusFaults;
  const kinds = consensusFaults.filter((kind) => wanted.includes(kind));
  const random = new Random(seed).fork('churn');
  const hasChurn = kinds.length === consensusFaults.length && wishes.minutes !== 0 && random.chance(churnChance);
  // With five voters, an entry can be on two disks and still be replaced.
  const size = hasChurn && { nodes: random.pick([3, 4, 5, 5, 5, 5, 6]) };
  const plan = drawPlan(seed, { ...size, ...wishes, faults: kinds });
  const pressure = drawPressure(new Random(seed).fork('pressure'), plan.clockDriftMax);
  if (plan.mixedSettings?.leaseReads !== undefined && wanted.includes('unplug') && !plan.faultsFromStart) {
    plan.strikes = withUnpluggedLeaders(new Random(seed).fork('unplugged leaders'), plan);
  }
  if (hasChurn) {
    pressure.churn = drawChurn(random);
    if (isFast(plan)) Object.assign(pressure.options, shortTimeouts);
    // Amid all strikes, a cluster is without a majority for much of the time, and has few elections.
    const keptShare = random.pick([0, 0.1, 0.5]);
    plan.strikes = plan.strikes.filter(() => random.chance(keptShare));
  }
  // Work is never preempted. On a slower core, a node that keeps restarting would stop all others for an election timeout.
  if (plan.processor !== undefined) plan.processor = { ...plan.processor, slowness: 1 };
  return { ...plan, ...(plan.network.lossChance !== 0 && { firstLossChance }), alone: 'consensus', pressure };
}

import type { Settings } from '../../node/kernel/model/settings.ts';
import type { DiskSettings } from '../engine/disk.ts';
import type { NetworkSettings } from '../engine/network.ts';
import type { ProcessorSettings } from '../engine/processor.ts';
import { Random } from '../engine/random.ts';
import { offersOf, type Traits } from '../world/needs.ts';
import { crewMax } from '../world/operators.ts';
import { LoweredLimits } from '../world/oracle/lowered-limits.ts';
import { type AmbientKind, ambientKinds, type FaultKind, faultKinds, faults, type Strike } from './catalog.ts';
import {
  drawMixedSettings,
  drawSettings,
  drawTaskLimits,
  leaseDriftMax,
  type MixedSettings,
  valuesOf,
} from './settings.ts';
import { drawLastStrike, drawStrikes } from './strikes.ts';

/** Many nodes on one machine, as after `conclave up 20 --processes`: their handshakes alone keep its cores busy. */
export interface Crowd {
  processor: ProcessorSettings;
  /** Duration of the faults in virtual minutes. */
  minutes: number;
}

/** Such a run costs as much as several others, so it is rare, and short unless the user gives its length. */
const crowdChance = 0.01;
const minutes = 0.05;
const minutesMax = 0.5;

/** Draws a crowd of 12 to 20 nodes; undefined in most runs, and if the user wishes a long one. */
function drawCrowd(random: Random, wishedMinutes = minutes): Crowd | undefined {
  if (wishedMinutes > minutesMax || !random.chance(crowdChance)) return undefined;
  return { processor: { cores: 2, slowness: 1, nodes: 12 + random.below(9) }, minutes };
}

/**
 * Everything that defines a run; plain JSON, so that a run can be stored, repeated and minimized. These fields describe
 * the cluster and its faults. Each workload adds its own.
 */
export interface Plan {
  seed: string;
  nodes: number;
  /** Number of nodes that found the cluster, more than half of them; all when omitted. The others join it. */
  expect?: number;
  /** The size that the other nodes announce, which the cluster may never reach; only with `expect`. */
  growsTo?: number;
  /** Time during which faults strike, ms. */
  faultsMs: number;
  /** Nodes start within this time of each other, ms. */
  startSpreadMs: number;
  /** Whether the first faults strike while the cluster is being founded. */
  faultsFromStart: boolean;
  /** Maximum number of agents on a node. */
  agentsMax: number;
  /** Whether the agents that operators deploy need memory and ports that only some nodes have left. */
  isTight?: boolean;
  /** Number of sites that the machines are spread over; 1 when omitted. */
  sites?: number;
  /** Number of nodes on one machine, as with several containers; 1 when omitted. */
  perMachine?: number;
  /**
   * Settings of the nodes that differ from the defaults: small limits, so that a minute has many snapshots of the log.
   */
  settings?: Partial<Settings>;
  /** Settings that each start of a node draws anew, in place of those above; none when omitted. */
  mixedSettings?: MixedSettings;
  /** Messages and requests that reach a node within this time are passed to it together, ms; 0 when omitted. */
  gatherMsMax?: number;
  /** Time limit of a task without a later deadline, ms; see `RunnerSettings`. */
  taskTimeoutMs?: number;
  clockOffsetMsMax: number;
  clockDriftMax: number;
  network: Partial<NetworkSettings>;
  disk: Partial<DiskSettings>;
  /** Whether a node quarantines a damaged store and joins as a new member; otherwise it ends. */
  rejoins?: boolean;
  /** Machines on which work takes time; when omitted, it takes none. */
  processor?: ProcessorSettings;
  /** Whether a node has the name of its machine, which a successor keeps; otherwise its name is its id. */
  hasNames?: true;
  /** Whether every request has a trace context, as with the `OTEL_` variables. */
  isTraced?: true;
  /** Whether the nodes run without `CONCLAVE_NETWORK_KEY_FILE`. */
  isKeyless?: true;
  /** Number of nodes whose addresses every node is given to join; 3 when omitted. */
  joins?: number;
  strikes: Strike[];
  /** One more fault, when the cluster has recovered from the others; none when omitted. */
  lastStrike?: Strike;
  /** Probability that the first message of a type between two nodes is lost as everything heals; 0 when omitted. */
  firstLossChance?: number;
}

/** Settings that a user chooses for a run; the seed determines the rest. */
export interface Wishes {
  nodes?: number;
  /** Duration of the faults in virtual minutes. */
  minutes?: number;
  /** Kinds of faults that may occur; all when omitted. */
  faults?: readonly (FaultKind | AmbientKind)[];
  /** Enables every kind that may occur, at its highest rate, instead of a random selection. */
  everything?: boolean;
}

export const faultsMinutesDefault = 0.2;
export const nodesMax = 200;
/**
 * Largest number of nodes with random settings: in larger worlds, snapshots of the whole state every few entries would
 * take all the time.
 */
export const smallMax = 20;
/** Number of agents that operators can deploy beside those of the workload. */
const extraAgentsMax = 4 + crewMax;

/** The default plan, which has no faults. Stored plans are differences from it, so changing a value changes their runs. */
export function calmPlan(seed: string, parts: Partial<Plan> = {}): Plan {
  return {
    seed,
    nodes: 5,
    faultsMs: 0,
    startSpreadMs: 300,
    faultsFromStart: false,
    agentsMax: 100,
    clockOffsetMsMax: 60_000,
    clockDriftMax: 0,
    network: {},
    disk: {},
    workload: {},
    strikes: [],
    ...parts,
  };
}

/** Probability that all nodes share one machine. */
const sharedChance = 0.1;

/** Kinds that take long and have no effect while much else fails: some runs focus on one of them. */
const plots: readonly FaultKind[] = [
  'holdersLost',
  'holdersLost',
  'missedMoves',
  'outrun',
  'outrun',
  'slowHost',
  'noRoom',
  'splitAgain',
  'olderCopy',
  'atMerge',
];
const plotChance = 0.35;
/** Probability of each other kind in a run that focuses on one. */
export const besidePlot = 0.1;

/** What the draws of a plan depend on. */
export interface Draw {
  random: Random;
  wishes: Wishes;
  /** The kind of fault on which the run focuses, if any. */
  plot: FaultKind | undefined;
  isOn(kind: FaultKind | AmbientKind): boolean;
  /** The limits on tasks that the run lowers. */
  limits: LoweredLimits;
  /** False if the user has chosen the faults: such a run has no operators and clients beside the loads. */
  hasAllFaults: boolean;
  /** True for a small cluster with all faults and without a user's agents. Only such a run has rare experiments. */
  isOrdinary: boolean;
}

/**
 * Draws a cluster and its faults. Each kind of fault is off in half of the runs, as in swarm testing (Groce et al. 2012):
 * a run with all kinds at once makes no progress, and hides the effects of a few kinds together. Some runs focus on one
 * kind, with few others.
 */
export function drawCluster(seed: string, wishes: Wishes): { plan: Plan; draw: Draw } {
  const random = new Random(seed).fork('plan');
  const plot = drawPlot(random.fork('plot'));
  const isOn = (kind: FaultKind | AmbientKind): boolean => {
    const drawn =
      random.fork(`on ${kind}`).chance(plot === undefined ? 0.5 : kind === plot ? 1 : besidePlot) ||
      wishes.everything === true;
    return drawn && (wishes.faults?.includes(kind) ?? true);
  };
  const ambient = (kind: AmbientKind, values: readonly number[]): number =>
    isOn(kind) ? random.fork(kind).pick(values) : 0;
  const { nodes, faultsMs, processor } = drawSize(random, wishes, plot);
  const hasAllFaults = wishes.faults === undefined;
  // A user's own agents are simulated with the limits that they have on real nodes.
  const limits = hasAllFaults && wishes.guests === undefined ? drawTaskLimits(random.fork('task limits')) : {};
  const faultsFromStart = random.fork('from start').chance(0.2);
  const clockDriftMax = ambient('drift', [0.001, leaseDriftMax, 0.1]);
  const plan = calmPlan(seed, {
    nodes,
    ...drawFounding(random.fork('expect'), nodes),
    faultsMs,
    startSpreadMs: random.fork('spread').pick([0, 300, 300, 5_000]),
    faultsFromStart,
    isTight: random.fork('tight').chance(0.6),
    sites: random.fork('sites').pick([1, 1, 2, 3]),
    perMachine: random.fork('machines').pick([1, 1, 2]),
    ...(nodes <= smallMax ? drawNodeSettings(random, wishes, clockDriftMax, limits) : { settings: {} }),
    gatherMsMax: random.fork('gather').pick([0, 0.3, 2]),
    // With the shorter limit many tasks have a later deadline. The reaction of a user's own code to a cancellation
    // could not be replayed.
    taskTimeoutMs: wishes.guests === undefined ? random.fork('task timeout').pick([1_000, 10_000]) : 10_000,
    clockDriftMax,
    network: drawNetwork(ambient),
    disk: drawDisk(random.fork('disk'), isOn('slowDisk')),
    rejoins: random.fork('rejoins').chance(0.5),
    ...(processor && { processor, joins: nodes }),
    ...(hasAllFaults && drawNodeOptions(random)),
    strikes: drawStrikes(random, faultsMs, faultKinds.filter(isOn), {
      often: wishes.everything === true,
      fromStart: faultsFromStart,
      areChosen: !hasAllFaults,
      plot,
    }),
    ...(hasAllFaults && faultsMs > 0 && isOn('loss') && drawLateFaults(random)),
  });
  const isOrdinary = hasAllFaults && wishes.guests === undefined && nodes <= smallMax;
  return {
    plan: withScrubs(withOneMachine(random.fork('one machine'), plan)),
    draw: { random, wishes, plot, isOn, limits: new LoweredLimits(limits), hasAllFaults, isOrdinary },
  };
}

/**
 * Draws the limit of agents per node. In half of the runs the smallest majority has capacity for `agents`, and little
 * more.
 */
export const drawAgentsMax = (random: Random, agents: number): number =>
  random.fork('capacity').chance(0.5) ? 100 : Math.ceil((agents + extraAgentsMax) / 2) + 1;

const drawNodeOptions = (random: Random): Partial<Plan> => ({
  ...(random.fork('names').chance(0.15) && { hasNames: true }),
  ...(random.fork('traces').chance(0.1) && { isTraced: true }),
  ...(random.fork('keyless').chance(0.1) && { isKeyless: true }),
});

/** In most plans with a shared processor, all nodes also report the same machine, as after `conclave up --processes`. */
function withOneMachine(random: Random, plan: Plan): Plan {
  const { processor, settings } = plan;
  if (processor === undefined || !random.chance(0.7)) return plan;
  return { ...plan, sites: 1, perMachine: processor.nodes, settings: { ...settings, machineCores: processor.cores } };
}

/** Only a scrub finds damage in rows that nobody reads. */
function withScrubs(plan: Plan): Plan {
  if (!plan.strikes.some(({ kind }) => faults[kind].group === 'rows')) return plan;
  return {
    ...plan,
    settings: { ...plan.settings, scrubEveryMs: Math.min(plan.settings?.scrubEveryMs ?? 10_000, 10_000) },
  };
}

/** Draws the settings of the nodes. `fixed`: those that other parts of the plan need. */
const drawNodeSettings = (random: Random, wishes: Wishes, clockDriftMax: number, fixed: Partial<Settings>) => ({
  settings: { ...drawSettings(random.fork('settings'), clockDriftMax), ...fixed },
  ...drawMixedSettings(random.fork('mixed'), clockDriftMax, wishes.faults !== undefined),
});

/** Draws the number of nodes, their machine, and the duration of the faults. */
function drawSize(random: Random, wishes: Wishes, plot: FaultKind | undefined) {
  const { minutes, ...others } = wishes;
  const isOrdinary = plot === undefined && Object.keys(others).length === 0;
  const crowd = isOrdinary ? drawCrowd(random.fork('crowd'), minutes) : undefined;
  const faultsMs = Math.round((minutes ?? crowd?.minutes ?? faultsMinutesDefault) * 60_000);
  const nodes = wishes.nodes ?? crowd?.processor.nodes ?? random.fork('nodes').pick(sizesFor(plot));
  return { nodes, faultsMs, processor: crowd?.processor ?? drawProcessor(random.fork('processor'), nodes) };
}

/** A network that loses messages loses a few more during the recovery, where no later fault makes a node send them again. */
export const firstLossChance = 0.5;

const drawLateFaults = (random: Random): Partial<Plan> => ({
  firstLossChance,
  lastStrike: drawLastStrike(random.fork('last strike')),
});

/** Numbers of nodes with which a run that focuses on this kind makes sense. */
function sizesFor(plot: FaultKind | undefined): readonly number[] {
  if (plot === undefined) return [3, 3, 4, 5, 5, 5, 6, 7];
  // A lost replica has no replacement only if all nodes are replicas.
  return plot === 'splitAgain' ? [7] : plot === 'outrun' ? [3] : [5, 5, 6, 7];
}

/** Draws the kind that a run focuses on; undefined for an ordinary run. */
function drawPlot(random: Random): FaultKind | undefined {
  return random.chance(plotChance) ? random.pick(plots) : undefined;
}

/** In some runs a part of the nodes founds the cluster. In half of these the others ask to be admitted together. */
function drawFounding(random: Random, nodes: number): Pick<Plan, 'expect' | 'growsTo'> {
  if (!random.chance(0.3)) return {};
  const expect = Math.floor(nodes / 2) + 1;
  return random.chance(0.5) ? { expect } : { expect, growsTo: nodes + random.pick([0, 0, 5]) };
}

/** `ambient` draws one of the values, or 0 if that kind of fault is off. */
const drawNetwork = (ambient: (kind: AmbientKind, values: readonly number[]) => number): Partial<NetworkSettings> => ({
  lossChance: ambient('loss', [0.001, 0.005, 0.02]),
  strayChance: ambient('duplicate', [0.01, 0.05]),
  reorderChance: ambient('reorder', [0.002, 0.01]),
  latencyMsMax: ambient('delay', [5, 10, 25]) || 1.2,
});

function drawDisk(random: Random, slow: boolean): Partial<DiskSettings> {
  return slow ? { syncMsMax: random.pick([1.5, 10, 40]), stallChance: random.pick([0.001, 0.02]) } : {};
}

/** Draws a machine that all nodes share and on which work takes time; undefined in most runs. */
function drawProcessor(random: Random, nodes: number): ProcessorSettings | undefined {
  if (nodes > smallMax || !random.chance(sharedChance)) return undefined;
  return { cores: random.pick([1, 2]), slowness: random.pick([1, 2, 4]), nodes };
}

/** Returns the kinds of faults in a plan. */
export function kindsOf(plan: Plan): (FaultKind | AmbientKind)[] {
  const { lossChance, strayChance, reorderChance, latencyMsMax = 0 } = plan.network;
  const there: Record<AmbientKind, boolean> = {
    loss: (lossChance ?? 0) > 0,
    duplicate: (strayChance ?? 0) > 0,
    reorder: (reorderChance ?? 0) > 0,
    delay: latencyMsMax > 1.2,
    drift: plan.clockDriftMax > 0,
  };
  const ambient = (Object.keys(ambientKinds) as AmbientKind[]).filter((kind) => there[kind]);
  return [...new Set(plan.strikes.map(({ kind }) => kind)), ...ambient];
}

const traceContext = { traceparent: `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`, tracestate: 'sim=1' };

/** In a run with faults, the share of a runner's reasons that are too long for a message. */
const longReasons = 0.3;

/** What a workload adds to the profile of a machine. */
export interface Offers {
  traits?: Traits | undefined;
  capabilities?: readonly string[] | undefined;
}

/** Converts a plan to the options of the world. Of the traits in `offersAt`, the first ones count. */
export function worldOf(plan: Plan, offersAt: (index: number) => readonly Offers[] = () => []) {
  const { seed, nodes, startSpreadMs, gatherMsMax, clockOffsetMsMax, clockDriftMax, network, disk, settings } = plan;
  const { taskTimeoutMs, processor, joins, rejoins } = plan;
  const chunkBytes = settings?.stateChunkBytes;
  return {
    seed,
    nodes,
    startSpreadMs,
    clockOffsetMsMax,
    clockDriftMax,
    network,
    disk,
    ...(gatherMsMax !== undefined && { gatherMsMax }),
    ...(processor && { processor }),
    ...(rejoins !== undefined && { rejoins }),
    ...(joins !== undefined && { joins }),
    ...(plan.expect !== undefined && { expect: plan.expect }),
    ...(plan.growsTo !== undefined && { growsTo: plan.growsTo }),
    ...(plan.isTraced && { traceContext }),
    ...(plan.isKeyless && { isKeyless: true }),
    clocksAlwaysRun: valuesOf(plan, 'leaseReads').includes(true),
    runner: {
      longReasons: plan.strikes.length > 0 ? longReasons : 0,
      ...(chunkBytes !== undefined && { chunkBytes }),
      ...(taskTimeoutMs !== undefined && { taskTimeoutMs }),
    },
    // Nodes stand on the same site in pairs.
    profile: (index: number) => ({
      ...(plan.hasNames && { name: `node-${index + 1}` }),
      agentsMax: plan.agentsMax,
      ...offersOf(
        index,
        offersAt(index).find(({ traits }) => traits)?.traits,
        offersAt(index).flatMap(({ capabilities = [] }) => capabilities),
      ),
      site: `site-${1 + (Math.floor(index / 2) % (plan.sites ?? 1))}`,
      ...((plan.perMachine ?? 1) > 1 && { machine: `machine-${1 + Math.floor(index / (plan.perMachine ?? 1))}` }),
    }),
  };
}

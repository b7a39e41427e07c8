import type { RaftOptions } from '../../consensus/options.ts';
import type { ShardLimits } from '../../node/features/blobs/protocol.ts';
import type { JournalLimits } from '../../node/features/flows/journal/journal.ts';
import { limits as realLimits, type Settings } from '../../node/kernel/model/settings.ts';
import type { DiskSettings } from '../engine/disk.ts';
import type { NetworkSettings } from '../engine/network.ts';
import type { ProcessorSettings } from '../engine/processor.ts';
import { Random } from '../engine/random.ts';
import { type AdministratorSettings, drawAdministrator } from '../workloads/access/administrator.ts';
import { type AdmissionSettings, drawAdmissions } from '../workloads/access/admissions.ts';
import { drawKeyChanges, type KeyChangeSettings } from '../workloads/access/key-changes.ts';
import { type BackupSettings, drawBackups } from '../workloads/backup/backup-operator.ts';
import { drawCancelChance } from '../workloads/branches/cancellations.ts';
import { drawFlood } from '../workloads/branches/flood.ts';
import { drawTallyTimers } from '../workloads/branches/messages.ts';
import { drawForkOperator, drawTallyRollouts } from '../workloads/branches/operators.ts';
import type { TallySettings } from '../workloads/branches/tallies.ts';
import { type BurstSettings, drawBurst, withRealSizes } from '../workloads/burst/workload.ts';
import type { WorkloadSettings } from '../workloads/counters/counters.ts';
import { drawExtensions, type ExtensionSettings, installedAt } from '../workloads/extensions/extensions.ts';
import { drawGateways, type GatewaySettings } from '../workloads/gateway/workload.ts';
import type { GuestSettings } from '../workloads/guests/guests.ts';
import { drawNoteBursts } from '../workloads/kv/notes.ts';
import { drawRegister, type RegisterSettings } from '../workloads/kv/register.ts';
import type { DeskSettings } from '../workloads/messaging/desks.ts';
import { drawNamesakes, type NamesakeSettings } from '../workloads/namesakes/workload.ts';
import { drawInspector, type InspectorSettings } from '../workloads/operations/inspector.ts';
import { drawLateCommands, type LateCommand } from '../workloads/operations/late-commands.ts';
import { drawPicky, type PickySettings } from '../workloads/placement/picky-sets.ts';
import { type Allowed, drawQuotas, type FillerSettings } from '../workloads/quotas/workload.ts';
import { type DisasterSettings, drawDisaster } from '../workloads/recovery/faults.ts';
import { drawRegistrants, drawRemoteSpec, type RegistrantSettings } from '../workloads/registrants/programs.ts';
import { crewNode } from '../workloads/sites/crews.ts';
import { drawUpgrades, type UpgradeSettings } from '../workloads/upgrade/workload.ts';
import { labelled, type Needs, offersOf } from '../world/needs.ts';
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
import { drawLastStrike, drawOpenings, drawStanding, drawVariant } from './strikes.ts';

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
export function drawCrowd(random: Random, wishedMinutes = minutes): Crowd | undefined {
  if (wishedMinutes > minutesMax || !random.chance(crowdChance)) return undefined;
  return { processor: { cores: 2, slowness: 1, nodes: 12 + random.below(9) }, minutes };
}

/** A fault between home and its sites; `kind` is one of `sitesFaults`. */
export type SitesStrike = Omit<Strike, 'kind'> & { kind: string };

/** How a line can stay broken: cut in one direction or both, refusing connections, or cut again and again. */
export const lineBreaks = ['both', 'up', 'down', 'refused', 'flapping'] as const;

export interface LineBreak {
  /** Index of the site. */
  site: number;
  how: (typeof lineBreaks)[number];
}

/** The sites of a run. Its times are the means between two requests of a kind, ms. */
export interface RemoteSites {
  /** Number of nodes of each site. */
  nodes: number[];
  intentEveryMs: number;
  allowanceEveryMs: number;
  moveEveryMs: number;
  taskEveryMs: number;
  strikes: SitesStrike[];
  /** Whether at first only a bare majority of each cluster heals; everything heals at once when omitted. */
  leavesMinority?: true;
  /** Whether the nodes have a built-in type, which home orders without code. */
  hasBuiltinType?: true;
  /** Whether the agents that move are of that type, whose code all nodes then share; only with `hasBuiltinType`. */
  movesBuiltinType?: true;
  /** Whether home orders agents of all runtimes and with resources, and the owners change what they allow of these. */
  variesRuntimes?: true;
  /** Mean time between two upgrades of the type of the agents that move, ms; none when omitted. */
  upgradeEveryMs?: number;
  /** Whether home and a site have agents of one name that come and go, and the site restores its one from backups. */
  hasNamesakes?: true;
  /** One cluster whose nodes take few agents. Home has the index 0. */
  tight?: { cluster: number; agentsMax: number };
  /** The index of the one cluster whose limits the plan's fillers fill; home when omitted. */
  filled?: number;
  /** What the agents that move require of a node; nothing when omitted. */
  roamerNeeds?: Needs;
  /** A line that stays broken as long as the minorities do; only with `leavesMinority`. */
  brokenLine?: LineBreak;
  /** Whether a link between two followers of each recovered cluster is broken. */
  breaksLinks?: true;
  /** Probability that a task makes its agent send a message or set a timer; without it, none does. */
  messageChance?: number;
  /** Probability that such a message names its receiver as `<site>:<agent>`; without it, none does. */
  siteNameChance?: number;
  /** Probability that such a message crashes its receiver until it is dead-lettered; without it, none does. */
  messagePoisonChance?: number;
  /** Probability that a client tries to cancel its task; without it, none does. */
  cancelChance?: number;
  /** Probability that a client abandons a task whose refusal says that nothing was changed; without it, none does. */
  abandonChance?: number;
  /** Probability that home is also asked for a history, an output or a mailbox at a site; without it, it never is. */
  inspectChance?: number;
  /** Probability that a client of home sends several tasks with one key at once; without it, none does. */
  keyChance?: number;
  /** Bandwidth of a line, kB/s, while a last burst of large tasks crosses it after the faults; none when omitted. */
  burstBytesPerMs?: number;
  /** A cluster that is lost for good after the run, and whose place a restored one takes. */
  takeOver?: TakeOverSettings;
}

/** The loss of home or of a site, and its restore with `--take-over`. */
export interface TakeOverSettings {
  lost: 'home' | 'site';
  /** Number of nodes of the new cluster. */
  nodes: number;
  /** Time for which the old cluster goes on after its backup, ms. */
  goesOnMs: number;
  /** Whether a minority of the new cluster fails during the restore, and stays broken until the links are back. */
  losesMinority?: true;
  /** Whether the cluster loses only its majority, and is recovered from a survivor in place of a restore, if it can be. */
  isRecovered?: true;
}

/** The flows of a run. Its times are the means between two events of a kind, ms. */
export interface FlowSettings {
  agents: number;
  holders: number;
  /** Number of users, each of which has one run at a time. */
  users: number;
  /** Size of the finished runs that an agent keeps. */
  finishedBytesMax: number;
  /** Limits of a journal that the users' runs reach; those of production when omitted. */
  limits?: Omit<JournalLimits, 'finishedBytesMax'>;
  /** Messages that an agent has under way; as many as in production when omitted. */
  inFlightMax?: number;
  /** Size of the parts in which a journal is cleaned. */
  segmentBytes: number;
  /** Time for which a function that waits stays in its executor, ms. */
  lingerMs: number;
  /** Probability that the provider of models answers 429. */
  busyChance: number;
  /** Probability that a user cancels a run, and then retries it. */
  cancelChance: number;
  /** Probability that a step fails beside branches with many short steps, in place of an ordinary `all`. */
  raceChance?: number;
  /** Probability that operations are awaited late or meet in a `Promise.race`, in place of an ordinary action. */
  overlapChance?: number;
  /** Probability that a step that fails does so by its timeout or by using up its retries, and not by a final error. */
  exhaustChance?: number;
  /** Probability that a run has a call that never answers, so that its user cancels the run for good. */
  abandonChance?: number;
  /** Probability that a function catches a failure or shares the name of an event, in place of an ordinary action or end. */
  catchChance?: number;
  /** Probability that a run consists of reservations, which it and the runs that it calls have to release. */
  holdChance?: number;
  /** Probability that a run is a loop that races events against sleeps. */
  chatChance?: number;
  /** Probability that a user's cancellation is a kill, or is followed by one. */
  killChance?: number;
  /** No executor crashes, and the type is not upgraded, when omitted. */
  crashEveryMs?: number;
  upgradeEveryMs?: number;
  /** Mean time between two attempts to delete an agent that has an unfinished run, ms; none when omitted. */
  deleteEveryMs?: number;
  /** Number of nodes of a new cluster that gets a backup with unfinished runs; no backup is taken when omitted. */
  newNodes?: number;
  /** No blob is written when omitted. */
  blobs?: BlobSettings;
}

/** The lowered limits of the shards of blobs, and the longest time between two requests of their users, ms. */
export interface BlobSettings extends Omit<ShardLimits, 'shardBytesMax'> {
  everyMsMax: number;
  /** How long a sweep waits for an agent's references until everything heals; as long as in a live node when omitted. */
  sweepTtlMs?: number;
}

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

/** Everything that defines a run; plain JSON, so that a run can be stored, repeated and minimized. */
export interface Plan {
  seed: string;
  /** Simulates only consensus; the whole program when omitted. */
  alone?: 'consensus';
  /** How runs of consensus alone press the log; a client has one request under way when omitted. */
  pressure?: Pressure;
  /** Other clusters, which join this one as its sites; none when omitted. */
  remoteSites?: RemoteSites;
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
  /** Whether a node sets a damaged store aside and joins as a new member; otherwise it ends. */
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
  workload: Partial<WorkloadSettings>;
  /** A user's own agents, beside those of the workload. */
  guests?: GuestSettings;
  /** An operator who invites and removes nodes; none when omitted. */
  admissions?: AdmissionSettings;
  /** Agents with the autonomous partition policy; none when omitted. */
  tallies?: TallySettings;
  /** Agents that send by type, by key and by topic; none when omitted. */
  desks?: DeskSettings;
  /** Flows and their users; none when omitted. */
  flows?: FlowSettings;
  /** Programs that register and hold leases; none when omitted. */
  registrants?: RegistrantSettings;
  /** An operator who changes the keys; none when omitted. */
  keyChanges?: KeyChangeSettings;
  /** An operator who takes backups and restores them; none when omitted. */
  backups?: BackupSettings;
  /** An operator who upgrades the nodes and takes them back; all run the present program when omitted. */
  upgrades?: UpgradeSettings;
  /** An operator who sets and removes accounts, secrets and the like; none when omitted. */
  administrator?: AdministratorSettings;
  /** Whether a client sends the operations that no other one does. */
  rareOperations?: true;
  /** Model gateways that borrow from a provider's limit and report usage; none when omitted. */
  gateways?: GatewaySettings;
  /** An operator who reads views and applies plans; none when omitted. */
  inspector?: InspectorSettings;
  /** An operator who uses one name for agent after agent; none when omitted. */
  namesakes?: NamesakeSettings;
  /** Clients that read and change one key; none when omitted. */
  register?: RegisterSettings;
  /** Clients that fill the limits in `settings.quotas`, and an agent's timers; none when omitted. */
  fillers?: FillerSettings;
  /** Nodes with labels, taints and counted resources, and agents with constraints; none when omitted. */
  picky?: PickySettings;
  /** Custom strategies, built-in types, interpreters and container engines, and their agents; none when omitted. */
  extensions?: ExtensionSettings;
  /** What an operator begins while only a bare majority is healed; nothing when omitted. */
  lateCommands?: LateCommand[];
  /** Largest number of bursts of commands at a leader that was just cut off; none when omitted. */
  noteBursts?: number;
  /** Number of agents of a new type that are deployed at the end, to see where they are placed; none when omitted. */
  spreadAgents?: number;
  /** Whether ordinary operations are timed in the recovered cluster. */
  timesOperations?: true;
  /** Whether a link between two followers of the recovered cluster is broken. */
  breaksLink?: true;
  /** Whether one end of that link then restarts, so that it never has a connection to the other. */
  restartsLinkEnd?: true;
  /** Whether a node of the recovered cluster is asked to stop. */
  stopsAtEnd?: true;
  /** Large requests on narrow lines at the end; none when omitted. */
  burst?: BurstSettings;
  /** The loss of a majority and `conclave recover`, after all other checks; none when omitted. */
  disaster?: DisasterSettings;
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
  workload?: Partial<WorkloadSettings>;
  guests?: GuestSettings;
  /** Enables every kind that may occur, at its highest rate, instead of a random selection. */
  everything?: boolean;
  /** Whether a run with sites must end with a take-over. */
  takeOver?: boolean;
}

/** Whether a cluster may have no place for an agent that moves or is ordered. */
export const isScarce = (sites: RemoteSites | undefined): boolean => (sites?.tight ?? sites?.roamerNeeds) !== undefined;

export const faultsMinutesDefault = 0.2;
export const nodesMax = 200;
const strikesMax = 20_000;
/**
 * Largest number of nodes with random settings: in larger worlds, snapshots of the whole state every few entries would
 * take all the time.
 */
const smallMax = 20;
/** Number of agents that operators can deploy beside those of the workload. */
const extraAgentsMax = 4 + crewMax;

/** A plan without faults. */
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
const besidePlot = 0.1;

/** Kinds that cannot do lasting harm to a cluster that is not founded yet. */
const foundingKinds: ReadonlySet<FaultKind> = new Set([
  'crash',
  'powerLoss',
  'pause',
  'partition',
  'oneWay',
  'reset',
  'twoFounders',
]);

/**
 * Draws a run. Each kind of fault is off in half of the runs, as in swarm testing (Groce et al. 2012): a run with all
 * kinds at once makes no progress, and hides the effects of a few kinds together. Some runs focus on one kind, with few
 * others.
 */
export function drawPlan(seed: string, wishes: Wishes = {}): Plan {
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
  // A user's own agents are simulated with the limits that they have on real nodes.
  const limits =
    wishes.faults === undefined && wishes.guests === undefined ? drawTaskLimits(random.fork('task limits')) : {};
  const lowered = new LoweredLimits(limits);
  // After an accepted loss or a forgotten result the checkers identify tasks by their ids.
  const needsUniqueIds = isOn('holdersLost') || lowered.isLowered('resultsMax');
  const workload = { ...drawWorkloadFor(random, plot, needsUniqueIds), ...wishes.workload };
  const tallies = drawTallies(random.fork('tallies'));
  const desks = drawDesks(random.fork('desks'));
  const registrants = wishes.faults === undefined ? drawRegistrants(random.fork('registrants')) : undefined;
  if (registrants?.offers && registrants.remoteAgents)
    workload.remoteSpec = drawRemoteSpec(random.fork('remote spec'), registrants.offers);
  const operators = wishes.faults === undefined ? drawOperators(random, plot) : {};
  const others = (desks ? desks.desks + desks.booths : 0) + (operators.namesakes ? 2 : 0);
  const agents = (workload.agents ?? 1) + tallies.merging + tallies.plain + others;
  const faultsFromStart = random.fork('from start').chance(0.2);
  const clockDriftMax = ambient('drift', [0.001, leaseDriftMax, 0.1]);
  return withLateDraws(random, wishes, {
    seed,
    nodes,
    ...drawFounding(random.fork('expect'), nodes),
    faultsMs,
    startSpreadMs: random.fork('spread').pick([0, 300, 300, 5_000]),
    faultsFromStart,
    agentsMax: isRoomy(random, registrants) ? 100 : tightFor(agents + (wishes.guests?.count ?? 0)),
    isTight: random.fork('tight').chance(0.6),
    sites: random.fork('sites').pick([1, 1, 2, 3]),
    perMachine: random.fork('machines').pick([1, 1, 2]),
    ...(nodes <= smallMax ? drawNodeSettings(random, wishes, clockDriftMax, limits) : { settings: {} }),
    gatherMsMax: random.fork('gather').pick([0, 0.3, 2]),
    // With the shorter limit many tasks have a later deadline. The reaction of a user's own code to a cancellation
    // could not be replayed.
    taskTimeoutMs: wishes.guests === undefined ? random.fork('task timeout').pick([1_000, 10_000]) : 10_000,
    clockOffsetMsMax: drawClockOffset(random.fork('clock offset'), registrants),
    clockDriftMax,
    network: drawNetwork(ambient),
    disk: drawDisk(random.fork('disk'), isOn('slowDisk')),
    rejoins: random.fork('rejoins').chance(0.5),
    ...(processor && { processor, joins: nodes }),
    workload,
    ...(wishes.guests && { guests: wishes.guests }),
    tallies: wishes.faults === undefined ? { ...tallies, ...drawTrials(random, faultsMs, lowered) } : tallies,
    ...(desks && { desks }),
    ...(registrants && { registrants }),
    ...operators,
    ...(wishes.faults === undefined && drawNodeOptions(random, operators)),
    ...(wishes.faults === undefined && drawUpkeep(random, wishes)),
    ...(wishes.guests === undefined && drawSpread(random.fork('spread agents'), nodes)),
    strikes: drawStrikes(random, faultsMs, faultKinds.filter(isOn), {
      often: wishes.everything === true,
      fromStart: faultsFromStart,
      areChosen: wishes.faults !== undefined,
      plot,
    }),
    ...(wishes.faults === undefined && faultsMs > 0 && isOn('loss') && drawLateFaults(random)),
  });
}

/** Adds the parts that depend on the rest of the plan. */
function withLateDraws(random: Random, wishes: Wishes, drawn: Plan): Plan {
  const plan = withOneMachine(random.fork('one machine'), drawn);
  const stops = wishes.faults === undefined && random.fork('stop at the end').chance(0.3);
  const picky = withPicky(random.fork('picky'), wishes, stops ? { ...plan, stopsAtEnd: true } : plan);
  const placed = withExtensions(random.fork('extensions'), wishes, picky);
  const whole = withBurst(random.fork('burst'), wishes, withQuotas(random, wishes, placed));
  const timed = withTiming(random.fork('timing'), wishes, withBrokenLink(random.fork('broken link'), wishes, whole));
  return withShortSenderMemory(random.fork('senders'), wishes, timed);
}

/** In most plans with a shared processor, all nodes also report the same machine, as after `conclave up --processes`. */
function withOneMachine(random: Random, plan: Plan): Plan {
  const { processor, settings } = plan;
  if (processor === undefined || !random.chance(0.7)) return plan;
  return { ...plan, sites: 1, perMachine: processor.nodes, settings: { ...settings, machineCores: processor.cores } };
}

/** Breaks a link in some of the ordinary runs whose nodes have room for every state. */
function withBrokenLink(random: Random, { faults: chosen, guests }: Wishes, plan: Plan): Plan {
  const isOrdinary = chosen === undefined && guests === undefined && plan.nodes <= smallMax;
  // Such a cluster notices no broken link, as docs/operations.md says.
  const isOverloaded = (plan.perMachine ?? 1) > 8 * (plan.settings?.machineCores ?? Number.POSITIVE_INFINITY);
  if (!(isOrdinary && !isOverloaded && !plan.fillers?.states && random.chance(0.3))) return plan;
  return { ...plan, breaksLink: true, ...(random.chance(0.4) && { restartsLinkEnd: true }) };
}

/** Times operations in some of the ordinary runs whose nodes have room for further agents, types and keys. */
function withTiming(random: Random, { faults: chosen, guests }: Wishes, plan: Plan): Plan {
  const isOrdinary = chosen === undefined && guests === undefined && plan.nodes <= smallMax;
  const hasRoom = plan.agentsMax >= 100 && !plan.fillers?.types && !plan.fillers?.keys;
  if (!(isOrdinary && hasRoom && random.chance(0.5))) return plan;
  // A node copies a limited number of state parts per tick. With tiny parts, one background copy would use them all.
  const hasTinyParts = (plan.settings?.statePartBytes ?? 100) < 100;
  return {
    ...plan,
    ...(hasTinyParts && { settings: { ...plan.settings, statePartBytes: 100 } }),
    timesOperations: true,
  };
}

/**
 * Lets hosts forget deleted senders soon, to see that they forget no others. A copy of a message may live for longer than
 * a run lasts, so this is safe only without the parts that delete or replace an agent that has sent messages.
 */
function withShortSenderMemory(random: Random, { faults: chosen, guests }: Wishes, plan: Plan): Plan {
  const isOrdinary = chosen === undefined && guests === undefined && plan.nodes <= smallMax;
  const deletesSenders = plan.namesakes || plan.backups || plan.disaster || plan.registrants || plan.fillers;
  if (!isOrdinary || deletesSenders || !random.chance(0.5)) return plan;
  return { ...plan, settings: { ...plan.settings, sendersGoneMs: 2_000 } };
}

/** Takes that back, for a run that adds parts which delete or move senders. */
export function withoutShortSenderMemory(plan: Plan): Plan {
  const { sendersGoneMs, ...settings } = plan.settings ?? {};
  return sendersGoneMs === undefined ? plan : { ...plan, settings };
}

/** Adds a burst to some of the ordinary runs whose nodes have room for its agents and data. */
function withBurst(random: Random, { faults: chosen, guests }: Wishes, plan: Plan): Plan {
  const isOrdinary = chosen === undefined && guests === undefined && plan.nodes <= smallMax;
  const hasRoom = plan.agentsMax >= 100 && !plan.fillers && plan.settings?.agentQueueMax === undefined;
  if (!isOrdinary || !hasRoom || plan.disaster || !random.chance(0.6)) return plan;
  return { ...plan, settings: withRealSizes(plan.settings), burst: drawBurst(random) };
}

/** Lowers limits on queues, tables and kept states in some of the ordinary runs, and adds the clients that fill them. */
function withQuotas(random: Random, { faults: chosen, guests }: Wishes, plan: Plan): Plan {
  if (chosen !== undefined || guests !== undefined || plan.nodes > smallMax) return plan;
  const drawn = drawQuotas(random, allowedQuotas(plan));
  return drawn ? { ...plan, settings: { ...plan.settings, quotas: drawn.quotas }, fillers: drawn.fillers } : plan;
}

/** The limits that the rest of a plan allows to lower. */
function allowedQuotas(plan: Plan): Allowed {
  const { settings = {}, tallies, disaster, registrants } = plan;
  const { statePartBytes = 0, stateChunkBytes = 0, stateFetchBytesMax = 0 } = settings;
  // A branch delivers no messages, so a small mailbox soon refuses every task that sends one.
  const canBranch = !disaster && !new LoweredLimits(settings).isLowered('messagesMax') && !tallies?.isSplitAtEnd;
  // A large state would take minutes in small pieces.
  const copiesFast = statePartBytes >= 100 && stateChunkBytes > 200 && stateFetchBytesMax > 500;
  // Other autonomous agents would take the room of the tallies' branches.
  const hasOthers =
    plan.picky || plan.namesakes?.isAutonomous || plan.extensions?.deployments.some(({ isAutonomous }) => isAutonomous);
  return {
    // `conclave recover` has no settings, and would apply the log under the real limits. Rare operations leave keys behind.
    keys: !disaster && !plan.rareOperations,
    branches: !disaster && tallies?.forkOperator !== undefined && !tallies.isSplitAtEnd,
    forks: canBranch && tallies !== undefined && tallies.plain > 0,
    // The agent needs room on the nodes, and its refusals must have no other cause.
    tasks: plan.agentsMax >= 100 && tallies?.flood?.atMs === undefined && settings.agentQueueMax === undefined,
    // A full mailbox is replicated with each step, which takes seconds in the smallest chunks.
    timers: stateChunkBytes >= 200 && stateFetchBytesMax >= 500,
    // Desks expect the late answer to each of their dead-lettered messages.
    awaited: plan.desks === undefined,
    // The filler's agents are pinned to nodes, which must be able to take them.
    states: !disaster && tallies !== undefined && copiesFast && plan.agentsMax >= 100 && !plan.picky,
    tallies: canBranch && tallies !== undefined && !hasOthers ? tallies.merging + tallies.plain : 0,
    membersMax: membersMaxFor(plan),
    // Picky agents and extensions have many types.
    types: disaster || plan.picky || plan.extensions ? undefined : plan.upgrades ? 'groups' : 'restores',
    reaching:
      disaster || !registrants?.remoteAgents ? 0 : Math.ceil(plan.nodes / (registrants.reach === 'all' ? 1 : 2)),
  };
}

/** Kinds of which each strike may bring one new member: a further node, or the successor of a lost disk. */
const addingMembers: ReadonlySet<FaultKind> = new Set([
  'scale',
  'wipe',
  'bitRot',
  'lostWrites',
  'mixedStore',
  'olderCopy',
]);

/**
 * A limit on members that leaves room for every node that the faults may add; undefined if it would take many nodes to
 * reach it. A successor without room could wait forever, since a dead holder is a member until it is replaced.
 */
function membersMaxFor({ nodes, strikes, admissions, disaster }: Plan): number | undefined {
  const added = strikes.filter(({ kind }) => addingMembers.has(kind)).length;
  // In a smaller cluster a newcomer would be a holder for good, and could not make room.
  return admissions || disaster || nodes < realLimits.holdersMax || added > 3 ? undefined : nodes + added + 1;
}

/** The plan with the real limits on queues and tables, and without the clients that fill them. */
export function withoutQuotas({ fillers, ...plan }: Plan): Plan {
  const { quotas: _, ...settings } = plan.settings ?? {};
  return fillers ? { ...plan, settings } : plan;
}

/** Adds extensions to some of the ordinary runs whose nodes have room for their agents. */
function withExtensions(random: Random, { faults: chosen, guests }: Wishes, plan: Plan): Plan {
  const isOrdinary = chosen === undefined && guests === undefined && plan.nodes <= smallMax;
  if (!isOrdinary || plan.agentsMax < 100 || !random.chance(0.35)) return plan;
  return { ...plan, extensions: drawExtensions(random, plan.nodes) };
}

/**
 * Adds constraints to some of the runs that can have them. Taints would leave too little room where nodes are nearly full
 * or agents depend on registrants, and an invitation replaces the site and the labels of a node.
 */
function withPicky(random: Random, { faults: chosen, guests }: Wishes, plan: Plan): Plan {
  const { nodes, sites = 1, agentsMax, admissions, registrants } = plan;
  const isOrdinary = chosen === undefined && guests === undefined && nodes <= smallMax;
  if (!isOrdinary || agentsMax < 100 || admissions || registrants?.remoteAgents || !random.chance(0.5)) return plan;
  const picky = drawPicky(random, nodes, sites);
  const strikes = picky.varying ? withDrains(random.fork('drains'), plan) : plan.strikes;
  // The probes take the place of the agents that are spread at the end, whose checker knows no taints.
  return { ...plan, spreadAgents: 0, picky, strikes };
}

/** The plan's strikes and three drains of hosts of the varying group, which other drains seldom meet. */
function withDrains(random: Random, { strikes, faultsMs, faultsFromStart }: Plan): Strike[] {
  const fromMs = faultsFromStart ? foundingMs : 0;
  const drains = Array.from({ length: faultsMs > fromMs ? 3 : 0 }, (): Strike => {
    const atMs = Math.floor(random.between(fromMs, faultsMs));
    const lastsMs = faults.evacuate.lastsMsMin;
    return { atMs, kind: 'evacuate', lastsMs, draw: random.below(2 ** 31), variant: 'varyingHost' };
  });
  return [...strikes, ...drains].sort((a, b) => a.atMs - b.atMs || a.draw - b.draw);
}

/** Draws the settings of the nodes. `fixed`: those that other parts of the plan need. */
const drawNodeSettings = (random: Random, wishes: Wishes, clockDriftMax: number, fixed: Partial<Settings>) => ({
  settings: { ...drawSettings(random.fork('settings'), clockDriftMax), ...fixed },
  ...drawMixedSettings(random.fork('mixed'), clockDriftMax, wishes.faults !== undefined),
});

/** Draws names, traces and the lack of a key. Runs with invitations have no names: a living member's name is refused. */
const drawNodeOptions = (random: Random, { admissions }: Partial<Plan>): Partial<Plan> => ({
  ...(admissions === undefined && random.fork('names').chance(0.15) && { hasNames: true }),
  ...(random.fork('traces').chance(0.1) && { isTraced: true }),
  ...(random.fork('keyless').chance(0.1) && { isKeyless: true }),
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

/** Draws the operators and further clients who act during all the faults, each in a part of the runs. */
function drawOperators(random: Random, plot: FaultKind | undefined): Partial<Plan> {
  // An operator who removes the nodes that are cut off would cut short the fault on which the run focuses.
  const mayRemove = plot === undefined || random.fork('admissions beside a plot').chance(2 * besidePlot);
  const admissions = mayRemove ? drawAdmissions(random.fork('admissions')) : undefined;
  const keyChanges = drawKeyChanges(random.fork('key changes'));
  const administrator = drawAdministrator(random.fork('administrator'));
  // The gateways take the administrator's place, so that a run has no more commands than without them.
  const gateways = administrator && drawGateways(random.fork('gateways'));
  const inspector = drawInspector(random.fork('inspector'));
  const namesakes = drawNamesakes(random.fork('namesakes'));
  const register = drawRegister(random.fork('register'));
  return {
    ...drawNoteBursts(random.fork('note bursts')),
    ...(register && { register }),
    ...(admissions && { admissions }),
    ...(keyChanges && { keyChanges }),
    ...(gateways ? { gateways } : administrator && { administrator }),
    ...(administrator && !gateways && random.fork('rare operations').chance(0.5) && { rareOperations: true }),
    ...(inspector && { inspector }),
    ...(namesakes && { namesakes }),
  };
}

/** Draws backups or upgrades, a disaster, and late commands. */
function drawUpkeep(random: Random, { guests }: Wishes): Partial<Plan> {
  const backups = guests === undefined ? drawBackups(random.fork('backups')) : undefined;
  const upgrades = drawUpgrades(random.fork('upgrades'));
  const disaster = guests === undefined && drawDisaster(random.fork('disaster'));
  const late = guests === undefined && drawLateCommands(random.fork('late commands'));
  return { ...(backups ?? (upgrades && { upgrades })), ...disaster, ...late };
}

/** Draws agents for the end of some runs: more than one for each node, so that a node is chosen again. */
const drawSpread = (random: Random, nodes: number): Pick<Plan, 'spreadAgents'> =>
  random.chance(0.4) ? { spreadAgents: Math.min(nodes + 2, smallMax) } : {};

/** Numbers of nodes with which a run that focuses on this kind makes sense. */
function sizesFor(plot: FaultKind | undefined): readonly number[] {
  if (plot === undefined) return [3, 3, 4, 5, 5, 5, 6, 7];
  // A lost holder has no replacement only if all nodes are holders.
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

/** Wall clocks that begin far apart would let few of the hub's messages expire while they are listed. */
const drawClockOffset = (random: Random, registrants: RegistrantSettings | undefined): number =>
  registrants?.hub !== undefined && random.chance(0.7) ? 0 : 60_000;

/** Limit of agents per node: enough room on the smallest majority, and little more. */
const tightFor = (agents: number): number => Math.ceil((agents + extraAgentsMax) / 2) + 1;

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

function drawWorkloadFor(
  random: Random,
  plot: FaultKind | undefined,
  needsUniqueIds: boolean,
): Partial<WorkloadSettings> {
  // With two holders an agent waits for an operator only when its host is missing as well.
  const fewest = plot === 'holdersLost' || plot === 'outrun' ? [3] : [2, 3];
  return {
    ...drawWorkload(random.fork('workload')),
    sharedIdChance: needsUniqueIds ? 0 : random.fork('shared ids').pick([0, 0, 0.1]),
    ...(plot !== undefined && { holders: random.fork('few').pick(fewest) }),
  };
}

function drawWorkload(random: Random): Partial<WorkloadSettings> {
  return {
    agents: random.pick([1, 2, 4, 8]),
    clients: random.pick([2, 4, 8]),
    holders: random.pick([1, 2, 2, 3, 3, 4, 5]),
    isolation: random.fork('isolation').pick(['agent', 'type']),
    strategy: random.pick(['round_robin', 'least_loaded']),
    ttlMs: random.pick([500, 3_000, 10_000]),
    thinkMsMin: 50,
    thinkMsMax: random.pick([200, 600]),
    burstChance: random.pick([0, 0.1, 0.3]),
    poisonChance: random.pick([0, 0, 0.01, 0.05]),
    cancelChance: random.pick([0, 0.05, 0.2]),
    sendChance: random.pick([0, 0.1, 0.3]),
    progressChance: random.fork('progress').pick([0, 0, 0, 0.5]),
  };
}

function drawTallies(random: Random): TallySettings {
  return {
    merging: random.pick([1, 1, 2]),
    plain: random.pick([0, 1, 1]),
    clients: random.pick([1, 2, 4]),
    holders: random.pick([1, 2, 3, 3, 4, 5]),
    thinkMsMax: random.pick([200, 1_000, 4_000]),
    sendChance: random.pick([0, 0.2, 0.5]),
  };
}

/** Draws what the autonomous agents meet besides plain tasks, each in a part of the runs. */
const drawTrials = (random: Random, faultsMs: number, limits: LoweredLimits): Partial<TallySettings> => ({
  flood: drawFlood(random.fork('flood'), faultsMs),
  // A branch delivers no messages, so a small mailbox soon refuses every task that sends one.
  isCutOffAtEnd: random.fork('cut off at the end').chance(0.2) && !limits.isLowered('messagesMax'),
  // Only a small deduplication window is outgrown with few tasks.
  isSplitAtEnd: limits.isLowered('resultsMax'),
  timers: drawTallyTimers(random.fork('tally timers')),
  cancelChance: drawCancelChance(random.fork('tally cancellations')),
  forkOperator: drawForkOperator(random.fork('fork operator')),
  rollouts: drawTallyRollouts(random.fork('tally rollouts')),
});

/** Draws whether nodes have room to spare. Remote agents need that, as only a few nodes may reach their registrants. */
const isRoomy = (random: Random, registrants: RegistrantSettings | undefined): boolean =>
  random.fork('capacity').chance(0.5) || (registrants?.remoteAgents ?? 0) > 0;

/** Draws the desks, which only half of the runs have, since they make a run longer. */
function drawDesks(random: Random): DeskSettings | undefined {
  if (random.chance(0.5)) return undefined;
  return {
    desks: random.pick([1, 2, 3]),
    booths: random.pick([2, 3]),
    clients: random.pick([1, 2]),
    holders: random.pick([1, 2, 3, 3]),
    thinkMsMax: random.pick([400, 1_500]),
    optionsChance: random.fork('message options').pick([0, 0.5]),
    areGroup: random.fork('group').chance(0.4),
    changesGroup: true,
  };
}

interface Times {
  /** Every kind strikes as often as it ever does. */
  often: boolean;
  /** The faults begin with the cluster. */
  fromStart: boolean;
  /** The kind on which the run focuses: it takes long, so it begins at once. */
  plot: FaultKind | undefined;
  /** The caller has chosen the kinds. */
  areChosen: boolean;
}

function drawStrikes(
  random: Random,
  faultsMs: number,
  kinds: readonly FaultKind[],
  { often, fromStart, plot, areChosen }: Times,
): Strike[] {
  const strikes: Strike[] = [];
  for (const kind of kinds) {
    const { everyMsMin, everyMsMax, lastsMsMin, lastsMsMax } = faults[kind];
    const drawn = random.fork(`strikes ${kind}`);
    const everyMs = often ? everyMsMin : drawn.between(everyMsMin, everyMsMax);
    // Intervals of a Poisson process: there are both clusters of faults and long calm periods.
    const firstMs =
      fromStart && kind === 'twoFounders' ? 0 : kind === plot ? drawn.between(0, plotWithinMs) : gap(drawn, everyMs);
    for (let atMs = firstMs; atMs < faultsMs; atMs += gap(drawn, everyMs)) {
      const lastsMs = Math.round(drawn.between(lastsMsMin, lastsMsMax));
      const early = fromStart && atMs < foundingMs;
      const variant = drawVariant(drawn, kind, atMs, areChosen);
      strikes.push({ atMs: Math.round(atMs), kind, lastsMs, draw: drawn.below(2 ** 31), ...variant });
      if (early && !foundingKinds.has(kind)) strikes.pop();
      if (strikes.length >= strikesMax) break;
    }
  }
  if (!fromStart && faultsMs > 0) strikes.push(...drawOpenings(random, kinds, areChosen));
  const foundedMs = fromStart ? foundingMs : 0;
  if (faultsMs > foundedMs) strikes.push(...drawStanding(random, kinds, foundedMs));
  return strikes.sort((a, b) => a.atMs - b.atMs || a.draw - b.draw);
}

const plotWithinMs = 500;
/** Time in which a cluster without faults is founded, ms. */
const foundingMs = 10_000;
/** Draws the time until the next event of a Poisson process, ms. */
export const gap = (random: Random, meanMs: number): number => -Math.log(1 - random.next()) * meanMs;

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

/** Converts a plan to the options of the world. */
export function worldOf(plan: Plan) {
  const { seed, nodes, startSpreadMs, gatherMsMax, clockOffsetMsMax, clockDriftMax, network, disk, settings } = plan;
  const { taskTimeoutMs, processor, joins, rejoins, extensions } = plan;
  const chunkBytes = settings?.stateChunkBytes;
  const forCrews = plan.remoteSites?.variesRuntimes && crewNode;
  const traitsAt = (index: number) =>
    plan.picky?.nodes[index] ??
    (plan.remoteSites?.roamerNeeds && index === 1 ? labelled(forCrews?.traits) : forCrews?.traits);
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
      ...offersOf(index, traitsAt(index), [
        ...(extensions ? installedAt(extensions, index).capabilities : []),
        ...(forCrews?.capabilities ?? []),
      ]),
      site: `site-${1 + (Math.floor(index / 2) % (plan.sites ?? 1))}`,
      ...((plan.perMachine ?? 1) > 1 && { machine: `machine-${1 + Math.floor(index / (plan.perMachine ?? 1))}` }),
    }),
  };
}

import type { TaskLimits } from '../../../node/agents/model/task.ts';
import { defaultSettings, type Settings, timeoutProfiles } from '../../../node/kernel/model/settings.ts';
import { Random } from '../../engine/random.ts';
import { type AmbientKind, ambientKinds, type FaultKind, faultKinds, faults } from '../../faults/catalog.ts';
import type { FaultGroup } from '../../faults/fault.ts';
import { calmPlan, type Plan, type Wishes } from '../../faults/plan.ts';
import { valuesOf } from '../../faults/settings.ts';
import { gap } from '../../faults/strikes.ts';
import { drawBasePlan } from '../all.ts';
import type { TallySettings } from '../branches/tallies.ts';
import { withoutShortSenderMemory } from '../messaging/workload.ts';
import { withoutQuotas } from '../quotas/workload.ts';
import { burstBandwidths, type SitesFault, sitesFaults } from './faults.ts';
import { drawScarcity } from './scarcity.ts';
import { isScarce, type RemoteSites, type SitesStrike, wanBreaks } from './settings.ts';

const groups: readonly FaultGroup[] = ['network', 'partition', 'crash', 'pause', 'disk', 'clock', 'aimed'];
/** Further faults that can interrupt a move between clusters. Other operator faults would delete or upgrade the agents. */
const kinds: readonly FaultKind[] = [
  'agentCrash',
  'agentMemory',
  'agentHang',
  'agentSlow',
  'agentLong',
  'crashLoop',
  'migrate',
  'lead',
  'drain',
];

/** The faults of a single cluster that a run with sites has. */
export const faultsWithSites: readonly (FaultKind | AmbientKind)[] = [
  ...faultKinds.filter((kind) => groups.includes(faults[kind].group) || kinds.includes(kind)),
  ...(Object.keys(ambientKinds) as AmbientKind[]),
];

/** Long enough for a WAN to be cut, noticed and back several times. */
const minutesDefault = 0.4;

/** Probability that home has autonomous agents. */
const talliesChance = 0.15;

/** Probability that a cluster is lost after the run, and restored with `--take-over`. */
const takeOverChance = 1 / 8;

/** Probability that a cluster of one of the other runs loses its majority in the end, and is recovered. */
const recoveryChance = 1 / 7;

/** Probability that a run keeps the lowered limits of its ordinary plan. */
const quotasChance = 0.3;

/** Probability that bursts of large tasks cross the WANs. Such a run takes longer. */
const burstsChance = 0.2;

const shortQueue: Partial<TaskLimits> = { agentQueueMax: 2 };

/** The parts of an ordinary plan that a run with sites leaves out. It has all others, also those that are added later. */
export const leftOutWithSites = [
  // Further agents and clients of a single cluster. They never use a WAN, and three clusters would pay for them.
  'desks',
  'registrants',
  'namesakes',
  'register',
  'rows',
  'lateIds',
  'fullDisks',
  'noteBursts',
  'administrator',
  'rareOperations',
  'gateways',
  'inspector',
  'keyChanges',
  'spreadAgents',
  'timesOperations',
  'breaksLink',
  'restartsLinkEnd',
  'stopsAtEnd',
  'burst',
  // The clusters would have to be given other addresses or keys before they could be linked again.
  'admissions',
  'disaster',
  // `remoteSites.tight` and `remoteSites.roamerNeeds` take the place of these.
  'agentsMax',
  'isTight',
  // The sites join before the first fault.
  'faultsFromStart',
] as const satisfies readonly (keyof Plan)[];

/** Tasks share no ids: with a short window the checkers identify tasks by their ids. */
const lightWorkload = { agents: 1, clients: 1, thinkMsMin: 500, thinkMsMax: 2_000, sharedIdChance: 0 };

/** Draws a run of home and two sites. Each strike of a single cluster hits one of the three. */
export function drawSitesPlan(seed: string, wishes: Wishes = {}): Plan {
  const random = new Random(seed).fork('remote sites');
  const wanted = wishes.faults ?? faultsWithSites;
  // With more than three nodes, a link may end at a node that does not vote.
  const nodes = wishes.nodes ?? random.fork('nodes of home').pick([3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
  const size = { nodes, minutes: wishes.minutes ?? minutesDefault };
  const withFaults = drawBasePlan(seed, { ...size, faults: faultsWithSites.filter((kind) => wanted.includes(kind)) });
  // A plan whose faults were chosen has few settings.
  const full = wishes.faults === undefined ? drawBasePlan(seed, size) : withFaults;
  const ordinary = withoutShortSenderMemory(withoutQuotas(full));
  const { tallies, ...others } = ordinary;
  const taken: Partial<Plan> = {
    ...others,
    // Every ordinary plan has tallies, and a flood would take longer than the rest of the run.
    ...(tallies &&
      wishes.faults === undefined &&
      random.fork('tallies').chance(talliesChance) && { tallies: withoutFlood(tallies) }),
  };
  for (const part of leftOutWithSites) delete taken[part];
  const remoteSites: RemoteSites = {
    nodes: [1, 2].map(() => wishes.nodes ?? random.pick([1, 3, 3])),
    intentEveryMs: random.pick([300, 1_000, 4_000]),
    allowanceEveryMs: random.pick([1_500, 5_000, 60_000]),
    moveEveryMs: random.pick([150, 500, 2_000]),
    taskEveryMs: random.pick([200, 600]),
    strikes: drawStrikes(random, ordinary.faultsMs, wanted),
    ...(random.fork('minority').chance(0.5) && { leavesMinority: true, ...drawBreak(random.fork('line'), wanted) }),
    ...(random.fork('built-in type').chance(0.4) && {
      hasBuiltinType: true,
      ...(random.fork('built-in roamers').chance(0.4) && { movesBuiltinType: true }),
    }),
    ...(random.fork('runtimes').chance(0.4) && { variesRuntimes: true }),
    ...drawCallers(random),
    ...drawTakeOver(random.fork('take-over'), wishes),
  };
  if (wishes.faults === undefined)
    Object.assign(remoteSites, drawScarcity(random.fork('room'), { ...taken, nodes }, remoteSites));
  if (isScarce(remoteSites))
    remoteSites.strikes.push(...drawScarcityStrikes(random.fork('room strikes'), ordinary.faultsMs));
  Object.assign(remoteSites, drawUpgrades(random.fork('upgrades of roamers'), remoteSites));
  // In an overlay, a broken link is noticed only between nodes that watch each other.
  const isMesh = wishes.faults === undefined && ordinary.settings?.fullMeshMax === undefined;
  if (isMesh && random.fork('broken links').chance(0.3)) remoteSites.breaksLinks = true;
  const limits = wishes.faults === undefined && random.fork('task limits').chance(0.2) ? shortQueue : {};
  // A short queue would hide the other limits.
  const { fillers, quotas } = limits === shortQueue ? {} : drawQuotasKept(random.fork('quotas'), full, remoteSites);
  if (fillers) remoteSites.filled = random.fork('filled cluster').pick([0, 0, 1, 2]);
  if (!quotas && wanted.includes('throttle')) addBursts(random.fork('bursts'), remoteSites, ordinary.faultsMs);
  // A crash loop takes an agent off its host. Its tasks would then wait for capacity, in a cluster that counts as healthy.
  const poison = isScarce(remoteSites) && { poisonChance: 0 };
  if (wishes.faults === undefined && !isScarce(remoteSites)) addPoisonAndNamesakes(random, remoteSites);
  return calmPlan(seed, {
    ...taken,
    ...(fillers && { fillers }),
    // In half of the runs the clusters are left in peace, so that many moves get to their last steps.
    strikes: random.chance(0.5) ? withFaults.strikes : [],
    settings: {
      ...ordinary.settings,
      ...(remoteSites.leavesMinority && moveTimeoutOf(ordinary)),
      ...limits,
      ...(quotas && { quotas }),
    },
    workload: { ...ordinary.workload, ...poison, ...lightWorkload },
    remoteSites,
  });
}

/**
 * A link may stay at a node whose disk hangs for good. That node applies no new directives, so the site learns of them
 * only with its next heartbeat. A lowered timeout of moves must outlast that, also where a profile makes heartbeats
 * rarer. It must also outlast the 2 s of sealing and the last steps, each of which may take a second with the smallest
 * fetches.
 */
function moveTimeoutOf(plan: Plan): Partial<Settings> {
  const timeoutMs = plan.settings?.migrationTimeoutMs ?? defaultSettings.migrationTimeoutMs;
  const ofProfiles = valuesOf(plan, 'timeoutProfile').map((profile) => timeoutProfiles[profile].election);
  const areCopiesSlow = (plan.settings?.copyPieceBytes ?? defaultSettings.copyPieceBytes) <= 1_000;
  const factor = Math.max(...ofProfiles, areCopiesSlow ? 2 : 1);
  return timeoutMs < defaultSettings.migrationTimeoutMs ? { migrationTimeoutMs: timeoutMs * factor } : {};
}

/** Some runs keep the lowered limits on keys, tasks, requests or messages. All clusters have them, and one is filled. */
function drawQuotasKept(
  random: Random,
  { fillers, settings }: Plan,
  sites: RemoteSites,
): Partial<Pick<Plan, 'fillers'> & Pick<Settings, 'quotas'>> {
  const { keys, tasks, requests, messages, forks } = fillers ?? {};
  // The fillers' agents need capacity, and programs that a restored cluster lacks. Forks need tallies.
  const isPossible = (keys ?? tasks ?? requests ?? messages) && !forks && !sites.tight && !sites.takeOver;
  return fillers && isPossible && random.chance(quotasChance) ? { fillers, quotas: settings?.quotas } : {};
}

function addPoisonAndNamesakes(random: Random, sites: RemoteSites): void {
  if (sites.messageChance && random.fork('poison messages').chance(0.3)) sites.messagePoisonChance = 0.03;
  // A take-over mistakes agents of one name for copies of one agent.
  if (!sites.takeOver && random.fork('namesakes').chance(0.3)) sites.hasNamesakes = true;
}

/** Not for runs with lowered limits, which may have no capacity for a large task. */
function addBursts(random: Random, sites: RemoteSites, faultsMs: number): void {
  if (!random.chance(burstsChance)) return;
  sites.burstBytesPerMs = random.pick(burstBandwidths);
  for (let atMs = gap(random, 6_000); atMs < faultsMs; atMs += 6_000 + gap(random, 8_000)) {
    const lastsMs = Math.round(random.between(1_000, 12_000));
    sites.strikes.push({ atMs: Math.round(atMs), kind: 'lineBusy', lastsMs, draw: random.below(2 ** 31) });
  }
}

/** What the callers do beside sending tasks and reading states. */
function drawCallers(random: Random): Partial<RemoteSites> {
  return {
    ...drawMessages(random),
    ...(random.fork('cancellations').chance(0.4) && { cancelChance: 0.5 }),
    ...(random.fork('abandonments').chance(0.6) && { abandonChance: 0.5 }),
    ...(random.fork('inspections').chance(0.5) && { inspectChance: 0.2 }),
    ...(random.fork('keys').chance(0.35) && { keyChance: 0.25 }),
  };
}

function drawMessages(random: Random): Pick<RemoteSites, 'messageChance' | 'siteNameChance'> {
  if (!random.fork('messages').chance(0.6)) return {};
  const messageChance = random.fork('share of messages').pick([0.3, 0.9]);
  return { messageChance, ...(random.fork('names with sites').chance(0.6) && { siteNameChance: 0.5 }) };
}

/** A rollout, or code that only one side has, keeps a roamer in its place. So no run that demands moves has upgrades. */
function drawUpgrades(random: Random, sites: RemoteSites): Pick<RemoteSites, 'upgradeEveryMs'> {
  const demandsMoves = sites.leavesMinority || sites.takeOver || isScarce(sites);
  if (demandsMoves || sites.movesBuiltinType || !random.chance(0.5)) return {};
  return { upgradeEveryMs: random.pick([1_500, 5_000]) };
}

function drawTakeOver(random: Random, { nodes, faults: chosen, takeOver }: Wishes): Pick<RemoteSites, 'takeOver'> {
  // A take-over brings faults of its own.
  const isDrawn = random.chance(takeOverChance) && chosen === undefined;
  const isRecovered = !isDrawn && !takeOver && chosen === undefined && random.fork('recovery').chance(recoveryChance);
  if (!isDrawn && !takeOver && !isRecovered) return {};
  const lost = random.pick(['home', 'site'] as const);
  const settings = { lost, nodes: nodes ?? random.pick([1, 3, 3]), goesOnMs: random.pick([0, 100, 500, 2_000]) };
  if (isRecovered) return { takeOver: { ...settings, isRecovered } };
  return { takeOver: { ...settings, ...(settings.nodes >= 3 && random.chance(0.5) && { losesMinority: true }) } };
}

function withoutFlood(tallies: TallySettings): TallySettings {
  const { flood: _, ...others } = tallies;
  return others;
}

/** `--faults` selects each way to break a WAN as it selects the strike of the same kind. */
function drawBreak(random: Random, wanted: readonly string[]): Pick<RemoteSites, 'brokenLine'> {
  const like = { both: 'partition', up: 'oneWay', down: 'oneWay', refused: 'reset', flapping: 'partition' };
  const how = random.pick(wanBreaks);
  return random.chance(0.6) && wanted.includes(like[how]) ? { brokenLine: { site: random.below(2), how } } : {};
}

/** Only runs with little capacity or with constraints have these strikes, and all of them do. */
function drawScarcityStrikes(random: Random, faultsMs: number): SitesStrike[] {
  const strikes: SitesStrike[] = [];
  for (let atMs = gap(random, 3_000); atMs < faultsMs; atMs += 2_000 + gap(random, 4_000)) {
    const lastsMs = Math.round(random.between(50, random.pick([1_000, 6_000])));
    strikes.push({ atMs: Math.round(atMs), kind: 'roomTaken', lastsMs, draw: random.below(2 ** 31) });
  }
  return strikes;
}

/** Each kind is off in half of the runs, as the faults of a single cluster are, unless it has a share of its own. */
function drawStrikes(random: Random, faultsMs: number, wanted: readonly string[]): SitesStrike[] {
  const strikes: SitesStrike[] = [];
  for (const [kind, { like, share }] of Object.entries<SitesFault>(sitesFaults)) {
    const drawn = random.fork(`strikes ${kind}`);
    if (kind === 'roomTaken' || kind === 'lineBusy') continue;
    if (!drawn.chance(share ?? 0.5) || !wanted.includes(like)) continue;
    const strikeAt = (atMs: number): void => {
      const lastsMs = Math.round(drawn.between(50, drawn.pick([1_000, 4_000, 12_000])));
      strikes.push({ atMs: Math.round(atMs), kind, lastsMs, draw: drawn.below(2 ** 31) });
    };
    if (share !== undefined) {
      strikeAt(drawn.between(0, 0.8 * faultsMs));
      continue;
    }
    const everyMs = drawn.between(8_000, 50_000) / (kind === 'atMoveStep' ? 4 : 1);
    for (let atMs = gap(drawn, everyMs); atMs < faultsMs; atMs += gap(drawn, everyMs)) strikeAt(atMs);
  }
  return strikes.sort((a, b) => a.atMs - b.atMs || a.draw - b.draw);
}

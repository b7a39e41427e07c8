import { registrantProtocols } from '../../node/features/registrants/registrant.ts';
import { faultKinds } from '../faults/catalog.ts';
import {
  type BlobSettings,
  lineBreaks,
  nodesMax,
  type Plan,
  type RemoteSites,
  type SitesStrike,
  type TakeOverSettings,
} from '../faults/plan.ts';
import { areMixedSettings } from '../faults/settings.ts';
import { isBurst } from '../workloads/burst/workload.ts';
import { areExtensions } from '../workloads/extensions/extensions.ts';
import { noteBurstsMax } from '../workloads/kv/notes.ts';
import { areLateCommands } from '../workloads/operations/late-commands.ts';
import { type PickySet, type PickySettings, pickyTypes } from '../workloads/placement/picky-sets.ts';
import { areFillers } from '../workloads/quotas/workload.ts';
import type { RegistrantSettings } from '../workloads/registrants/programs.ts';
import { sitesFaults } from '../workloads/sites/faults.ts';

const format = 1;

/** A run in a file: all that is needed to repeat it, and to verify that the repetition is identical. */
export interface Replay {
  format: number;
  /** Version of the program, and the hash of its code. */
  version: string;
  program: string;
  plan: Plan;
  /** Source code of the user's agents, by type. */
  modules: Record<string, string>;
  /** Hash of the trace, which the repeated run must reproduce. */
  hash: string;
  steps: number;
  footprints: string;
  violation?: { checker: string; what: string; atMs: number };
}

/** What a file lets the simulator repeat. A regression has only its plan, so its run has no hash to reproduce. */
type Repeatable = Pick<Replay, 'plan' | 'modules'> & { expected?: Pick<Replay, 'hash' | 'footprints'> };

/** The file is not a replay, or was made by another version of the program. */
export class ReplayRefused extends Error {
  override readonly name = 'ReplayRefused';
}

export function replayText(replay: Omit<Replay, 'format'>): string {
  return `${JSON.stringify({ format, ...replay }, undefined, 1)}\n`;
}

/**
 * Reads and checks a replay file, or a regression of `test/sim/regressions/`. Throws `ReplayRefused`. `force` accepts a
 * replay file from another version of the program.
 */
export function readReplay(text: string, program: { version: string; hash: string }, force: boolean): Repeatable {
  const replay = parse(text);
  if (!('format' in replay)) return readRegression(replay);
  if (replay.format !== format) {
    throw new ReplayRefused(`It has format ${String(replay.format)}, this program reads ${format}. Nothing was run.`);
  }
  const wrong = whatIsWrong(replay);
  if (wrong !== undefined)
    throw new ReplayRefused(`It is damaged: ${wrong}. Nothing was run. Make it anew from its seed.`);
  const isSame = replay.version === program.version && replay.program === program.hash;
  if (!isSame && !force) {
    const made = `version ${replay.version} (${replay.program.slice(0, 12)})`;
    const present = `version ${program.version} (${program.hash.slice(0, 12)})`;
    throw new ReplayRefused(
      `It was made by ${made}, and this is ${present}: the run may take another course. Nothing was run. ` +
        'Check out that version, or use --force to run it on this one.',
    );
  }
  const { plan, modules, hash, footprints } = replay;
  return { plan, modules, expected: { hash, footprints } };
}

interface Regression {
  plan: Plan;
  limits?: unknown;
}

function readRegression({ plan, limits }: Regression): Repeatable {
  if (limits !== undefined)
    throw new ReplayRefused(
      'It lowers fixed limits, which only a test can do. Nothing was run. Use "npx vitest run test/sim/regressions -t <file name>".',
    );
  const wrong = whatIsWrongInPlan(plan);
  if (wrong !== undefined) throw new ReplayRefused(`It is damaged: ${wrong}. Nothing was run. Correct that field.`);
  return { plan, modules: {} };
}

function parse(text: string): Replay | Regression {
  try {
    const value: unknown = JSON.parse(text);
    if (typeof value === 'object' && value !== null && ('format' in value || ('found' in value && 'plan' in value)))
      return value as Replay | Regression;
  } catch {
    // The error is thrown below.
  }
  throw new ReplayRefused(
    'It is not a replay file. Nothing was run. "conclave sim" writes one when a promise is broken.',
  );
}

const isCount = (value: unknown, max: number): boolean =>
  Number.isInteger(value) && (value as number) >= 0 && (value as number) <= max;

function whatIsWrong({ plan, hash, steps, version, program, modules, footprints }: Replay): string | undefined {
  if (typeof hash !== 'string' || !isCount(steps, 1e10) || typeof footprints !== 'string') return 'hash or steps';
  if (typeof version !== 'string' || typeof program !== 'string') return 'version or program';
  if (typeof modules !== 'object' || modules === null) return 'modules';
  return whatIsWrongInPlan(plan);
}

function whatIsWrongInPlan(plan: Plan): string | undefined {
  if (typeof plan !== 'object' || plan === null || typeof plan.seed !== 'string') return 'plan';
  if (!isCount(plan.nodes, nodesMax) || plan.nodes < 1) return `plan.nodes: 1 to ${nodesMax}`;
  if (!isCount(plan.faultsMs, 1e9)) return 'plan.faultsMs';
  if (!areStrikes(plan.strikes, faultKinds)) return 'plan.strikes';
  if (plan.lastStrike !== undefined && !areStrikes([plan.lastStrike], faultKinds)) return 'plan.lastStrike';
  if (typeof (plan.firstLossChance ?? 0) !== 'number') return 'plan.firstLossChance';
  if (plan.mixedSettings !== undefined && !areMixedSettings(plan.mixedSettings)) return 'plan.mixedSettings';
  if (plan.disaster !== undefined && !isCount(plan.disaster?.faultsMs, 1e9)) return 'plan.disaster';
  if (![undefined, 'best', 'any'].includes(plan.disaster?.findsLate)) return 'plan.disaster.findsLate';
  const flags = ['rareOperations', 'hasNames', 'isTraced', 'isKeyless', 'timesOperations'] as const;
  for (const flag of [...flags, 'breaksLink', 'restartsLinkEnd'] as const)
    if ((plan[flag] ?? true) !== true) return `plan.${flag}`;
  if (typeof (plan.administrator?.sharesDefaultSecret ?? false) !== 'boolean') return 'plan.administrator';
  if (typeof (plan.gateways?.hasMixedCalls ?? false) !== 'boolean') return 'plan.gateways';
  if (!isCount(plan.noteBursts ?? 0, noteBurstsMax)) return 'plan.noteBursts';
  if (!areLateCommands(plan.lateCommands ?? [])) return 'plan.lateCommands';
  if (plan.remoteSites !== undefined && !areSites(plan.remoteSites)) return 'plan.remoteSites';
  if (plan.registrants && !areRegistrants(plan.registrants)) return 'plan.registrants';
  if ((plan.inspector?.resends ?? true) !== true) return 'plan.inspector';
  if (plan.burst !== undefined && !isBurst(plan.burst)) return 'plan.burst';
  if (plan.picky !== undefined && !isPicky(plan.picky)) return 'plan.picky';
  if (plan.extensions !== undefined && !areExtensions(plan.extensions)) return 'plan.extensions';
  if (plan.fillers !== undefined && !areFillers(plan.fillers, plan.settings?.quotas)) return 'plan.fillers';
  const { newNodes = 1 } = plan.flows ?? {};
  if (!isCount(newNodes, nodesMax) || newNodes < 1) return `plan.flows.newNodes: 1 to ${nodesMax}`;
  if (plan.flows?.blobs !== undefined && !areBlobs(plan.flows.blobs)) return 'plan.flows.blobs';
  for (const part of [
    'network',
    'disk',
    'workload',
    ...(plan.flows === undefined ? [] : ['flows' as const]),
  ] as const) {
    if (!Object.entries(plan[part] ?? { missing: undefined }).every(isSetting)) return `plan.${part}`;
  }
  return undefined;
}

const areBlobs = (blobs: BlobSettings | null): boolean =>
  (['keptMs', 'sweepEveryMs', 'blobsOfShardMax', 'everyMsMax'] as const).every((name) => Number(blobs?.[name]) >= 1) &&
  (blobs?.sweepTtlMs ?? 1) >= 1;

function isSetting([name, value]: [string, { capabilities?: unknown } | undefined]): boolean {
  if (name === 'remoteSpec') return Array.isArray(value?.capabilities);
  if (name === 'limits' || name === 'blobs') return Object.values(value ?? [undefined]).every(Number.isInteger);
  return typeof value === 'number' || typeof value === 'string';
}

function areRegistrants({
  foundBy,
  offers = [],
  rival,
  prefersById = true,
  scoresVary = true,
  namesTargets = true,
}: RegistrantSettings): boolean {
  if (prefersById !== true || scoresVary !== true || namesTargets !== true) return false;
  if (![undefined, 'discovered', 'scanned'].includes(foundBy) || !Array.isArray(offers)) return false;
  if (!offers.every((offer) => Array.isArray(offer?.capabilities) && offer.resources)) return false;
  return [...offers, ...(rival ? [rival] : [])].every(({ protocol }) => registrantProtocols.includes(protocol));
}

function areStrikes(strikes: readonly SitesStrike[], kinds: readonly string[]): boolean {
  const isStrike = (strike: SitesStrike): boolean =>
    kinds.includes(strike?.kind) &&
    isCount(strike.atMs, 1e9) &&
    isCount(strike.lastsMs, 1e9) &&
    isCount(strike.draw, 2 ** 31);
  return Array.isArray(strikes) && strikes.every(isStrike);
}

function isPicky(picky: PickySettings | null): boolean {
  if (!Array.isArray(picky?.nodes) || !Array.isArray(picky.sets) || !Array.isArray(picky.probes)) return false;
  const { nodes, sets, probes, varying, rivals, endsUnmet = true, everyMs, cutOffMs = 0 } = picky;
  if (!isCount(cutOffMs, 1e9) || endsUnmet !== true) return false;
  const isSet = (set: PickySet): boolean =>
    pickyTypes.includes(set?.type) && isCount(set.count, 100) && Array.isArray(set.needs?.capabilities);
  if (varying !== undefined && !isSet(varying)) return false;
  if (rivals !== undefined && !(Array.isArray(rivals?.gangs) && [...rivals.gangs, rivals.gate].every(isSet)))
    return false;
  const areNodes = nodes.every((node) => [node?.labels, node?.taints, node?.dedicated].every(Array.isArray));
  return areNodes && sets.length > 0 && [...sets, ...probes].every(isSet) && isCount(everyMs, 1e9) && everyMs > 0;
}

function isTakeOver(takeOver: TakeOverSettings | null): boolean {
  if (takeOver?.lost !== 'home' && takeOver?.lost !== 'site') return false;
  if ((takeOver.losesMinority ?? true) !== true || (takeOver.isRecovered ?? true) !== true) return false;
  return isCount(takeOver.nodes, nodesMax) && takeOver.nodes > 0 && isCount(takeOver.goesOnMs, 1e9);
}

function areSites(sites: RemoteSites | null): boolean {
  if (!Array.isArray(sites?.nodes) || !areStrikes(sites.strikes, Object.keys(sitesFaults))) return false;
  const { leavesMinority, hasBuiltinType, movesBuiltinType, variesRuntimes, brokenLine: line } = sites;
  const flags = [leavesMinority, hasBuiltinType, movesBuiltinType, variesRuntimes, sites.hasNamesakes];
  if (flags.some((flag) => (flag ?? true) !== true)) return false;
  if (line !== undefined && !(isCount(line?.site, 1) && lineBreaks.includes(line.how))) return false;
  if (sites.takeOver !== undefined && !isTakeOver(sites.takeOver)) return false;
  const { tight, roamerNeeds, messageChance, siteNameChance, cancelChance, abandonChance, inspectChance } = sites;
  const chances = [
    messageChance,
    siteNameChance,
    sites.messagePoisonChance,
    cancelChance,
    abandonChance,
    inspectChance,
    sites.keyChance,
  ];
  if (chances.some((chance = 0) => typeof chance !== 'number')) return false;
  if (tight !== undefined && !(isCount(tight?.cluster, 2) && isCount(tight.agentsMax, 100) && tight.agentsMax > 0))
    return false;
  if (!isCount(sites.filled ?? 0, 2)) return false;
  if (roamerNeeds !== undefined && !Array.isArray(roamerNeeds?.capabilities)) return false;
  const { nodes, intentEveryMs, allowanceEveryMs, moveEveryMs, taskEveryMs, upgradeEveryMs = 1 } = sites;
  const { burstBytesPerMs = 1 } = sites;
  const areTimes = [intentEveryMs, allowanceEveryMs, moveEveryMs, taskEveryMs, upgradeEveryMs, burstBytesPerMs].every(
    (ms) => isCount(ms, 1e9) && ms > 0,
  );
  return areTimes && nodes.length === 2 && nodes.every((count) => isCount(count, nodesMax) && count > 0);
}

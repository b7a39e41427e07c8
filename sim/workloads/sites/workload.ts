import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { nodesMax, type Plan } from '../../faults/plan.ts';
import { valuesOf } from '../../faults/settings.ts';
import { areStrikes, droppingFrom, isCount, type Workload } from '../../harness/workload.ts';
import { labelled } from '../../world/needs.ts';
import { sitesFaults } from './faults.ts';
import { crewNode } from './operators.ts';
import { isScarce, type RemoteSites, type TakeOverSettings, wanBreaks } from './settings.ts';
import { SitesSimulation } from './simulation.ts';

/** Home and its sites, as clusters that share one timeline. Only `drawSitesPlan` draws them. */
export const sitesWorkload: Workload = {
  validate: ({ remoteSites }) => ({ remoteSites: remoteSites === undefined || areSites(remoteSites) }),
  simplifications: droppingFrom(
    'remoteSites',
    'takeOver',
    'messageChance',
    'siteNameChance',
    'messagePoisonChance',
    'cancelChance',
    'abandonChance',
    'inspectChance',
    'keyChance',
    'hasNamesakes',
    'burstBytesPerMs',
    'breaksLinks',
    'brokenLine',
    'leavesMinority',
    'movesBuiltinType',
    'hasBuiltinType',
    'variesRuntimes',
    'upgradeEveryMs',
    'tight',
    'roamerNeeds',
  ),
  span: (plan, workloads) => plan.remoteSites && new SitesSimulation(plan, workloads),
  offers({ remoteSites }, index) {
    const offers = remoteSites?.variesRuntimes && crewNode;
    return remoteSites?.roamerNeeds && index === 1 ? { ...offers, traits: labelled(offers?.traits) } : offers;
  },
  start({ plan, prompt }) {
    prompt.allow({ moveWaitMs: moveWaitMsOf(plan) });
    const needs = plan.remoteSites?.roamerNeeds;
    return needs && { needsOf: (agent) => (agent.startsWith('roamer-') ? needs : undefined) };
  },
};

/**
 * The leader answers an unfinished move after two thirds of the request timeout. Lack of capacity excuses that, and so does a
 * slow timeout profile: a link that the faults have left silent is then replaced long after the healing.
 */
function moveWaitMsOf(plan: Plan): number {
  const { settings, remoteSites } = plan;
  const mayWait = isScarce(remoteSites) || valuesOf(plan, 'timeoutProfile').some((name) => name !== 'lan');
  return mayWait ? (2 * (settings?.operationTimeoutMs ?? defaultSettings.operationTimeoutMs)) / 3 : 0;
}

function isTakeOver(takeOver: TakeOverSettings | null): boolean {
  if (takeOver?.lost !== 'home' && takeOver?.lost !== 'site') return false;
  if ((takeOver.losesMinority ?? true) !== true || (takeOver.isRecovered ?? true) !== true) return false;
  return isCount(takeOver.nodes, nodesMax) && takeOver.nodes > 0 && isCount(takeOver.goesOnMs, 1e9);
}

function areSites(sites: RemoteSites | null): boolean {
  if (!Array.isArray(sites?.nodes) || !areStrikes(sites.strikes, Object.keys(sitesFaults))) return false;
  const { leavesMinority, hasBuiltinType, movesBuiltinType, variesRuntimes, brokenLine: wan } = sites;
  const flags = [leavesMinority, hasBuiltinType, movesBuiltinType, variesRuntimes, sites.hasNamesakes];
  if (flags.some((flag) => (flag ?? true) !== true)) return false;
  if (wan !== undefined && !(isCount(wan?.site, 1) && wanBreaks.includes(wan.how))) return false;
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

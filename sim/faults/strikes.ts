import type { Random } from '../engine/random.ts';
import { type FaultKind, faults, type Strike } from './catalog.ts';
import type { Variant } from './fault.ts';

/** The variants that strikes of a kind have by chance. Each draws from a random stream of its own. */
const drawn: Partial<Record<FaultKind, { variant: Variant; chance: number; stream: string }>> = {
  atPlacement: { variant: 'laggingHolder', chance: 0.4, stream: 'lagging holder' },
  bitRot: { variant: 'rottenLog', chance: 0.5, stream: 'rotten log' },
  deploy: { variant: 'otherCode', chance: 0.3, stream: 'other code' },
  drain: { variant: 'unadmittedNode', chance: 0.3, stream: 'unadmitted node' },
  holdersLost: { variant: 'slowClock', chance: 0.4, stream: 'slow clock' },
  lateSwitch: { variant: 'drainedTarget', chance: 0.3, stream: 'drained target' },
  missedMoves: { variant: 'missedDeletion', chance: 0.4, stream: 'missed deletion' },
  olderCopy: { variant: 'outage', chance: 0.4, stream: 'outage' },
  twoFounders: { variant: 'restartedPledger', chance: 0.6, stream: 'restarted pledger' },
};

/** Variants that deploy, delete or drain. They are left out with `--faults`, `--sites` and `--consensus`. */
const ofOperators: ReadonlySet<Variant> = new Set(['drainedTarget', 'missedDeletion', 'otherCode']);

/** The probability that an aimed fault which is on also stands for the whole run. Few runs have the first three moments. */
const standingChances: Partial<Record<FaultKind, number>> = {
  atVote: 1,
  atVoterChange: 1,
  atSnapshot: 1,
  atTerm: 0.5,
  atPlacement: 0.5,
  atSeal: 0.5,
  atCopy: 1,
  atSwitchOver: 0.5,
  atDeletion: 1,
};

function drawVariant(random: Random, kind: FaultKind, atMs: number, areChosen: boolean): { variant?: Variant } {
  const rule = drawn[kind];
  if (rule === undefined || (areChosen && ofOperators.has(rule.variant))) return {};
  return random.fork(`${rule.stream} ${atMs}`).chance(rule.chance) ? { variant: rule.variant } : {};
}

/** Draws the standing faults of a run. Short outages leave time for further moments. */
function drawStanding(random: Random, kinds: readonly FaultKind[], atMs: number): Strike[] {
  return kinds.flatMap((kind): Strike[] => {
    const own = random.fork(`standing ${kind}`);
    if (!own.chance(standingChances[kind] ?? 0)) return [];
    return [{ atMs, kind, lastsMs: own.pick([50, 300, 1_500, 4_000]), draw: own.below(2 ** 31), variant: 'standing' }];
  });
}

/** Draws the variants that strike first in a run, each in a part of the runs, because other faults would spoil them. */
function drawOpenings(random: Random, kinds: readonly FaultKind[], areChosen: boolean): Strike[] {
  const draw = (stream: string, chance: number, kind: FaultKind, variant: Variant): Strike[] => {
    const own = random.fork(stream);
    if (!own.chance(chance)) return [];
    return [{ atMs: 0, kind, lastsMs: faults[kind].lastsMsMin, draw: own.below(2 ** 31), variant }];
  };
  return [
    // A task takes long to time out, and other faults would hold the rollout up until the version is fixed.
    ...(kinds.includes('upgrade') ? draw('hanging upgrade', 0.2, 'upgrade', 'hangingTasks') : []),
    // The cuts of other faults would keep the old host from acknowledging tasks.
    ...(areChosen ? [] : draw('stale target', 0.2, 'lateSwitch', 'staleTarget')),
    // Amid many faults few messages are sent, so the run need not have other moves.
    ...(areChosen ? [] : draw('repeated message', 0.3, 'migrate', 'repeatedMessage')),
  ];
}

/** Faults that lose no data and need no operator afterwards. */
const choices: readonly Pick<Strike, 'kind' | 'lastsMs'>[] = [
  { kind: 'reset', lastsMs: 0 },
  { kind: 'halfReset', lastsMs: 0 },
  // The node notices this pause, and is not declared dead.
  { kind: 'pause', lastsMs: 700 },
  { kind: 'crash', lastsMs: 700 },
  { kind: 'isolate', lastsMs: 3_000 },
  // The host gives the agent up within this time.
  { kind: 'crashLoop', lastsMs: 4_000 },
];

/**
 * Draws one fault for the cluster that has recovered from all others. Among many faults, the restarts and elections of
 * later ones repair what an earlier one has left behind.
 */
export const drawLastStrike = (random: Random): Strike => ({
  atMs: 0,
  ...random.pick(choices),
  draw: random.below(2 ** 31),
});

const strikesMax = 20_000;

const plotWithinMs = 500;

/** Time in which a cluster without faults is founded, ms. */
export const foundingMs = 10_000;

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

export function drawStrikes(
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

/** Draws the time until the next event of a Poisson process, ms. */
export const gap = (random: Random, meanMs: number): number => -Math.log(1 - random.next()) * meanMs;

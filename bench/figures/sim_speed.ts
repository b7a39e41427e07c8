import type { SeedsSpeed, Speed } from '../../sim/run/speed.ts';
import type { Bench, Figure, Measured } from '../figure.ts';
import { median } from '../sample.ts';
import { simulated } from '../simulated.ts';

const repetitions = 5;
/** Repetitions with the large cluster, where it takes most of a minute until 1,000 agents run. */
const largeRepetitions = 2;
const seedsForMs = 15_000;
/** Time until V8 has compiled most of the program: a swarm runs for much longer. */
const seedsWarmUpMs = 45_000;
const minuteMs = 60_000;
const hourMs = 3_600_000;

/**
 * Virtual time divided by real time, with its components as extra fields. `floor`: the same for an equal number of
 * events that do nothing.
 */
async function speedOf(bench: Bench, call: (seed: string) => string, times = repetitions): Promise<Measured> {
  const seeds = Array.from({ length: times + 1 }, (_, i) => `'bench ${i}'`);
  const [, ...measured] = await simulated<Speed>(bench, seeds.map(call));
  const stepUs = median(measured.map(({ realMs, steps }) => (realMs * 1_000) / steps)) ?? 0;
  const stepsPerVirtualS = median(measured.map(({ steps, virtualMs }) => steps / (virtualMs / 1_000))) ?? 0;
  const perVirtualS = median(measured.map(({ acknowledged, virtualMs }) => acknowledged / (virtualMs / 1_000))) ?? 0;
  return {
    values: measured.map(({ virtualMs, realMs }) => virtualMs / realMs),
    floor: 1e6 / ((await emptyStepUs(bench)) * stepsPerVirtualS),
    extra: {
      stepUs: Number(stepUs.toFixed(2)),
      stepsPerVirtualS: Math.round(stepsPerVirtualS),
      acknowledgedPerVirtualS: Number(perVirtualS.toFixed(1)),
    },
  };
}

async function emptyStepUs(bench: Bench): Promise<number> {
  const [, empty] = await simulated<Speed>(bench, ['speeds.emptySpeed(1e6)', 'speeds.emptySpeed(5e6)']);
  return empty === undefined ? Number.NaN : (empty.realMs * 1_000) / empty.steps;
}

const higher = { unit: 'x', better: 'higher' } as const;

/** Consensus alone: 5 nodes with load. */
export const simConsensus: Figure = {
  name: 'sim_consensus_speed',
  ...higher,
  measure: (bench) => speedOf(bench, (seed) => `speeds.consensusSpeed(${seed})`),
};

/** The whole system: 5 nodes, 20 agents with tasks, every kind of fault. */
export const simCluster: Figure = {
  name: 'sim_cluster_speed',
  ...higher,
  measure: (bench) => speedOf(bench, (seed) => `speeds.clusterSpeed(${seed})`),
};

/** The whole system: 100 nodes, 1,000 agents. */
export const simCluster100: Figure = {
  name: 'sim_cluster100_speed',
  ...higher,
  measure: (bench) => speedOf(bench, (seed) => `speeds.cluster100Speed(${seed})`, largeRepetitions),
};

const minutesPerHour = ({ virtualMs, realMs }: SeedsSpeed): number => (virtualMs / minuteMs / realMs) * hourMs;

/**
 * Seeds of a swarm with the whole system in an hour of one core. Each counts by its virtual minutes, since seeds differ
 * in length. `floor`: the same for the nodes alone.
 */
export const simSeeds: Figure = {
  name: 'sim_seeds_per_hour',
  unit: '1/h',
  better: 'higher',
  async measure(bench) {
    const [, alone, ...measured] = await simulated<SeedsSpeed>(bench, [
      `speeds.seedsSpeed(1, ${seedsWarmUpMs})`,
      `speeds.nodesAloneSpeed(1001, ${2 * seedsForMs})`,
      ...[1_001, 2_001, 3_001].map((first) => `speeds.seedsSpeed(${first}, ${seedsForMs})`),
    ]);
    const middle = (of: (speed: SeedsSpeed) => number): number => Math.round(median(measured.map(of)) ?? 0);
    return {
      values: measured.map(minutesPerHour),
      floor: alone === undefined ? Number.NaN : minutesPerHour(alone),
      extra: {
        countedSeedsPerHour: middle(({ seeds, realMs }) => (seeds / realMs) * hourMs),
        stepUs: middle(({ realMs, steps }) => (realMs * 1_000) / steps),
        stepsPerVirtualS: middle(({ steps, virtualMs }) => steps / (virtualMs / 1_000)),
      },
    };
  },
};

import type { Bench, Figure } from '../../figure.ts';
import { roundTripMs, syncMs } from '../../floor.ts';
import { median, rounded } from '../../sample.ts';
import { sized } from '../../size.ts';
import { FlowCluster } from './flow-cluster.ts';
import { Restate } from './restate.ts';

/** Runs a flow, or a workflow of Restate, through one of the nodes. */
type Runs = { run(node: number, flow: string, id: string, input: unknown): Promise<number> };

const repetitions = sized(5, 1);
const stepsAlone = sized(500, 5);
const clients = sized(200, 4);
const stepsOfRun = sized(50, 2);

/** The first round warms up, and does not count. */
async function rounds(round: (number: number) => Promise<number>): Promise<number[]> {
  const values: number[] = [];
  for (let number = 0; number <= repetitions; number++) values.push(await round(number));
  return values.slice(1);
}

const stepTimes = (system: Runs) => rounds((number) => system.run(number, 'steps', `alone-${number}`, stepsAlone));

/** The time includes the start of each run and the reading of its result. */
const stepRates = (system: Runs) =>
  rounds(async (number) => {
    const startMs = performance.now();
    await Promise.all(
      Array.from({ length: clients }, (_, at) => system.run(at, 'steps', `many-${number}-${at}`, stepsOfRun)),
    );
    return (clients * stepsOfRun * 1_000) / (performance.now() - startMs);
  });

/** The peer is Restate with three nodes. */
async function beside(bench: Bench, nodes: number, measure: (system: Runs) => Promise<number[]>) {
  const values = await FlowCluster.with(bench, nodes, measure);
  const alone = median((await Restate.with(bench, 1, measure)) ?? []);
  const peer = median((await Restate.with(bench, 3, measure)) ?? []);
  return {
    values,
    ...(peer !== undefined && { peer, extra: { peer_name: 'Restate', peer_one_node: rounded(alone) } }),
  };
}

/** Median time of a step that does nothing, as the function sees it, with 3 nodes and synced writes. */
export const stepTime: Figure = {
  name: 'step_ms',
  unit: 'ms',
  measure: async (bench) => ({
    floor: syncMs(bench) + 2 * (await roundTripMs()),
    ...(await beside(bench, sized(3, 1), stepTimes)),
  }),
};

/** Steps of many runs at a time, with 5 nodes. */
export const stepRate: Figure = {
  name: 'steps_per_s',
  unit: '1/s',
  better: 'higher',
  measure: (bench) => beside(bench, sized(5, 1), stepRates),
};

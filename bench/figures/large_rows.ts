import { setTimeout as delay } from 'node:timers/promises';
import type { FleetNode } from '../../docker/fleet.ts';
import { Cluster, killNow } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import { type Repetition, repeated } from '../repetition.ts';
import { median, rounded } from '../sample.ts';
import { sized } from '../size.ts';
import { readTimeline } from '../timeline.ts';

const rowBytes = 1_024;
const rowsPerFill = sized(4_096, 256);
/** 2 GiB of rows. */
const fills = sized(512, 2);
const rounds = sized(15, 1);
const tasksPerRound = sized(200, 3);
const failovers = sized(7, 1);

/** The number of rows that `fillRows` stores. */
export const filledRows = fills * rowsPerFill;

/** A task appends `fill` rows, or else one. With `read` it only says whether that row is there. */
const source = `
import { randomBytes } from 'node:crypto';
export default {
  init: () => ({ rows: 0 }),
  async handle(state, { fill = 1, read }, { store }) {
    if (read) return { state, result: (await store.get(['row', read]))?.length === ${rowBytes} };
    for (let left = fill; left > 0; left--) store.put(['row', state.rows++], randomBytes(${rowBytes}));
    return { state, result: state.rows };
  },
};
`;

/** Deploys the agents `rows-1`, which is filled, and `rows-2`. */
export async function fillRows(bench: Bench, cluster: Cluster): Promise<void> {
  await cluster.deploy(2, 'rows', { agent_type: 'rows', source });
  const { leader } = await cluster.settled();
  for (let i = 0; i < fills; i++) {
    const task = { payload: { fill: rowsPerFill }, ttl_ms: 60_000 };
    const { status, text } = await cluster.send(leader, 'POST', '/agents/rows-1/tasks', task, 61_000);
    if (status !== 200) throw new Error(`a task was refused: ${text}`);
    if (i % 64 === 63) bench.say(`${((i + 1) * rowsPerFill * rowBytes) / 2 ** 20} MiB of rows`);
  }
}

/** Time of a task that appends a row to 2 GiB of rows, divided by that of an agent with none, on the same host. */
export const rowTaskGrowth: Figure = {
  name: 'row_task_growth',
  unit: 'x',
  async measure(bench) {
    const cluster = await Cluster.open(bench, 3);
    await fillRows(bench, cluster);
    const { leader } = await cluster.settled();
    await cluster.gather(['rows-1', 'rows-2'], leader);
    const meanMs = async (agent: string, round: number): Promise<number> => {
      const startMs = performance.now();
      for (let i = 0; i < tasksPerRound; i++) await cluster.giveTask([leader], agent, `append-${round}-${i}`);
      return (performance.now() - startMs) / tasksPerRound;
    };
    const times: { full: number; empty: number }[] = [];
    for (let round = 0; round <= rounds; round++)
      times.push({ full: await meanMs('rows-1', round), empty: await meanMs('rows-2', round) });
    await cluster.close();
    // The first round warms the code up.
    const measured = times.slice(1);
    const extra = { full_ms: rounded(median(measured.map(({ full }) => full))) };
    return { values: measured.map(({ full, empty }) => full / empty), extra };
  },
};

/** Time from SIGKILL of the host of an agent with 2 GiB of rows until it has acknowledged a task on another node. */
export const largeFailover: Figure = {
  name: 'large_failover_ms',
  unit: 'ms',
  async measure(bench) {
    const cluster = await Cluster.open(bench, 3);
    await fillRows(bench, cluster);
    const measured = await repeated(bench, failovers, (i) => failOver(bench, cluster, i));
    await cluster.close();
    return measured;
  },
};

async function failOver(bench: Bench, cluster: Cluster, i: number): Promise<Repetition> {
  const { nodes, leader } = await cluster.settled();
  const host = nodes.find((node) => node !== leader) as FleetNode;
  await cluster.gather(['rows-1'], host);
  const survivors = nodes.filter((node) => node !== host);
  // These tasks open a connection to each survivor.
  for (const [number, node] of survivors.entries()) await cluster.giveTask([node], 'rows-1', `warm-${i}-${number}`);
  await delay(500 + Math.random() * 500, undefined, { signal: bench.signal });
  const { start, wallMs } = killNow(host);
  await cluster.giveTask(survivors, 'rows-1', `bench-${i}`);
  const ms = performance.now() - start;
  await cluster.restart(host);
  await cluster.settled();
  return { ms, timeline: await readTimeline(cluster, survivors, wallMs) };
}

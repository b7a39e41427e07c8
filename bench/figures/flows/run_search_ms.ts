import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { DockerFleet } from '../../../docker/docker-fleet.ts';
import { EngineUnreachable } from '../../../docker/engine.ts';
import { Cluster } from '../../cluster.ts';
import type { Bench, Figure, Measured } from '../../figure.ts';
import { rounded } from '../../sample.ts';
import { sized } from '../../size.ts';
import { conclave, secondsOf } from '../backup/thousand-agents.ts';
import { filledRows, fillRows } from '../large_rows.ts';
import { FlowCluster } from './flow-cluster.ts';

const nodes = 3;
const memoryBytes = 512 * 2 ** 20;
const runs = sized(1_000_000, 60);
const found = 20;
const customers = runs / found;
const searches = sized(200, 3);
const clients = 64;

/**
 * Time for the 20 runs with one label among a million finished ones. Each search is for another label.
 *
 * The cluster is the largest that a benchmark builds, so it also shows that size is no matter of memory: its three
 * nodes have 512 MiB each and an agent with 2 GiB of rows, and its backup is restored into another such cluster.
 */
export const runSearch: Figure = {
  name: 'run_search_ms',
  unit: 'ms',
  measure: (bench) =>
    measure(bench).catch((error: unknown) => {
      if (!(error instanceof EngineUnreachable)) throw error;
      bench.say(error.message);
      return { values: [] };
    }),
};

async function measure(bench: Bench): Promise<Measured> {
  const file = join(bench.scratch.directory, 'large.backup');
  const cluster = await Cluster.openInContainers(bench, nodes, memoryBytes);
  await FlowCluster.deploy(bench, cluster, nodes);
  await fillRows(bench, cluster);
  const { values, ...before } = await FlowCluster.using(bench, cluster, async (flows) => {
    const nodeMb: (number | null)[] = [];
    for (let tenth = 0; tenth < 10; tenth++) {
      await finishRuns(flows, (tenth * runs) / 10, ((tenth + 1) * runs) / 10);
      nodeMb.push(await largestNodeMb(cluster));
      bench.say(`${((tenth + 1) * runs) / 10} runs, ${nodeMb.at(-1)} MB`);
    }
    const values = await search(flows);
    const backupS = await secondsOf(() => conclave(bench, cluster, 'backup', '--out', file));
    await largestNodeMb(cluster);
    return { values, node_mb_at_each_tenth: nodeMb, backup_s: rounded(backupS) };
  });
  const fileMb = Math.round((await stat(file)).size / 1e6);
  bench.say(`a backup of ${fileMb} MB in ${before.backup_s} s`);
  return { values, extra: { runs, ...before, file_mb: fileMb, ...(await restore(bench, file)) } };
}

async function finishRuns(flows: FlowCluster, from: number, until: number): Promise<void> {
  let started = from;
  const client = async (node: number): Promise<void> => {
    while (started < until) {
      const at = started++;
      const labels = { customer: String(at % customers) };
      const { id } = await flows.ask<{ id: string }>(node, 'POST', '/flows/bench/runs', { input: at, labels });
      // Waiting for the end of every hundredth run keeps the queues short.
      if (at % 100 === 0 || until - at <= clients) await flows.result(node, 'bench', id);
    }
  };
  await Promise.all(Array.from({ length: clients }, (_, node) => client(node)));
}

/** The time of each search, ms. */
async function search(flows: FlowCluster): Promise<number[]> {
  const times: number[] = [];
  for (let at = 0; at < searches; at++) {
    const path = `/runs?flow=bench&limit=${found}&label=customer=${Math.floor((at * customers) / searches)}`;
    const startMs = performance.now();
    const answer = await flows.ask<{ runs: unknown[] }>(at, 'GET', path);
    times.push(performance.now() - startMs);
    if (answer.runs.length !== found) throw new Error(`${path} has ${answer.runs.length} runs`);
  }
  return times;
}

/** Restores the backup into a new cluster, and looks for runs and rows there. */
async function restore(bench: Bench, file: string): Promise<Record<string, number | null>> {
  const cluster = await Cluster.openInContainers(bench, nodes, memoryBytes);
  const seconds = await secondsOf(() => conclave(bench, cluster, 'restore', file, '--resume'));
  return FlowCluster.using(bench, cluster, async (flows) => {
    await search(flows);
    for (let at = 1; at <= searches; at++) {
      const payload = { read: Math.floor((at * filledRows) / searches) - 1 };
      const { result } = await flows.ask<{ result: boolean }>(at, 'POST', '/cluster/agents/rows-1/tasks', { payload });
      if (!result) throw new Error(`the restored agent lacks the row ${payload.read}`);
    }
    return { restore_s: rounded(seconds), restored_node_mb: await largestNodeMb(cluster) };
  });
}

/** The memory of a container's processes, without files in the kernel's cache. Throws if one was ended for its memory. */
async function largestNodeMb({ fleet }: Cluster): Promise<number | null> {
  const { engine } = fleet as DockerFleet;
  const each = (await fleet.list()).map(async ({ name, handle }) => {
    const { State, RestartCount } = await engine.getContainer(handle).inspect();
    if (State.OOMKilled || RestartCount > 0) throw new Error(`${name} has run out of memory, or has ended`);
    type Stats = { memory_stats: { stats: { anon?: number; rss: number } } };
    const query = { stream: false, 'one-shot': true };
    const { stats } = (await engine.api.json<Stats>(`GET /containers/${handle}/stats`, { query })).memory_stats;
    // The two versions of control groups name it differently.
    return (stats.anon ?? stats.rss) / 1e6;
  });
  return rounded(Math.max(...(await Promise.all(each))));
}

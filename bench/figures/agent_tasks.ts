import type { Isolation } from '../../node/agents/model/agent-spec.ts';
import { Cluster } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import { measureParts, type Parts, partsLine } from '../floor.ts';
import type { LoadOrder } from '../load/order.ts';
import { type Loaded, load } from '../load/run.ts';
import { MachineStalls } from '../machine-stalls.ts';
import { median, rounded } from '../sample.ts';
import { sized } from '../size.ts';

const repetitions = sized(5, 1);
const warmUpMs = 1_000;
const measureMs = 3_000;
/** Clients during warm-up. A single client would leave most of the code unoptimized. */
const clientsWarmUp = 64;
/**
 * Warm-up runs of the large cluster. Five processes on two cores take long to compile their code: a task needs a
 * third less processor time after half a minute of load.
 */
const clusterWarmUps = sized(10, 0);

interface Kind {
  name: string;
  unit: Figure['unit'];
  nodes: number;
  agents: number;
  clients: number;
  /** Number of warm-up runs, which are not counted; 1 by default. */
  warmUps?: number;
  /** Whether agents of a type share a thread; by default each has its own. */
  isShared?: boolean;
  valueOf(loaded: Loaded): number;
  floorOf(parts: Parts): number;
}

/** Result of a run, and how long the machine itself was stalled during it, in ms. */
type Run = Loaded & { stalledMs: number };

/**
 * Measures tasks for agents of the example type. A task is acknowledged when its effect is on the disks of a
 * majority of the replicas.
 */
const figureOf = (kind: Kind): Figure => ({
  name: kind.name,
  unit: kind.unit,
  ...(kind.unit === '1/s' ? { better: 'higher' } : {}),
  async measure(bench) {
    const parts = await measureParts(bench);
    const stalls = new MachineStalls(bench.scratch);
    const results = await runs(bench, stalls, kind, kind.isShared ? 'type' : 'agent');
    const own = kind.isShared ? await runs(bench, stalls, kind, 'agent') : [];
    const beside = own.length > 0 && { own_threads: rounded(median(own.map(kind.valueOf))) };
    const extra = { ...summary(results), ...beside, ...partsLine(parts) };
    return { values: results.map(kind.valueOf), floor: kind.floorOf(parts), extra };
  },
});

async function runs(
  bench: Bench,
  stalls: MachineStalls,
  { nodes: count, agents, clients, warmUps = sized(1, 0) }: Kind,
  isolation: Isolation,
): Promise<Run[]> {
  const cluster = await Cluster.open(bench, count);
  await cluster.deploy(agents, 'bench', { isolation });
  const { nodes, agents: deployed } = await cluster.settled();
  const order: LoadOrder = {
    system: 'conclave',
    operation: 'task',
    agents: deployed.map(({ id }) => id),
    valueBytes: 0,
    urls: nodes.map(({ admin }) => admin),
    token: cluster.token,
    clients,
    warmUpMs,
    measureMs,
  };
  const pids = nodes.map(({ handle }) => Number(handle));
  for (let i = 0; i < warmUps; i++) {
    await load(bench, { ...order, clients: Math.max(clients, clientsWarmUp), warmUpMs: 0 }, pids);
  }
  const results: Run[] = [];
  for (let i = 0; i < repetitions; i++) {
    const loaded = await load(bench, order, pids);
    const run = { ...loaded, stalledMs: stalls.within({ atMs: Date.now(), ms: measureMs }) };
    results.push(run);
    bench.say(`${i + 1} of ${repetitions}, isolation ${isolation}: ${describe(run)}`);
  }
  await cluster.close();
  return results;
}

const describe = ({ perSecond, p50Ms, p99Ms, cpuUsEach, cores, stalledMs }: Run): string =>
  `${perSecond.toFixed(0)}/s, p50 ${p50Ms.toFixed(2)} ms, p99 ${p99Ms.toFixed(2)} ms, ${cpuUsEach.toFixed(0)} µs of CPU each (${cores.toFixed(2)} cores), machine held back ${stalledMs.toFixed(0)} ms`;

function summary(results: readonly Run[]): Record<string, number | null> {
  const middle = (of: (result: Run) => number): number | null => rounded(median(results.map(of)));
  return {
    task_p50_ms: middle((result) => result.p50Ms),
    task_p99_ms: middle((result) => result.p99Ms),
    cpu_us: middle((result) => result.cpuUsEach),
    cores: middle((result) => result.cores),
    stalled_ms: middle((result) => result.stalledMs),
  };
}

const perSecond = ({ perSecond: value }: Loaded): number => value;
/** Lower bound for one task after the other, each with one disk sync and one round trip. */
const oneByOne = ({ syncMs, roundTripMs }: Parts): number => 1_000 / (syncMs + roundTripMs);

export const agentTasks = figureOf({
  name: 'agent_tasks_per_s',
  unit: '1/s',
  nodes: 3,
  agents: 1,
  clients: 64,
  valueOf: perSecond,
  floorOf: oneByOne,
});
export const clusterTasks = figureOf({
  name: 'cluster_tasks_per_s',
  unit: '1/s',
  nodes: sized(5, 3),
  agents: sized(200, 4),
  clients: sized(200, 4),
  warmUps: clusterWarmUps,
  isShared: true,
  valueOf: perSecond,
  floorOf: oneByOne,
});
/** The lower bound has three round trips: client to node, node to host, and host to replica. */
export const taskLatency = figureOf({
  name: 'task_latency_ms',
  unit: 'ms',
  nodes: 3,
  agents: 1,
  clients: 1,
  valueOf: ({ p50Ms }) => p50Ms,
  floorOf: ({ syncMs, roundTripMs }) => syncMs + 3 * roundTripMs,
});

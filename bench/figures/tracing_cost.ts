import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { Cluster } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import type { LoadOrder } from '../load/order.ts';
import { type Loaded, load } from '../load/run.ts';
import { median, rounded } from '../sample.ts';
import { sized } from '../size.ts';

const repetitions = sized(5, 1);
const warmUps = sized(2, 0);

/** The variables of the three clusters. An empty endpoint overrides one that the shell has. */
const variants = (endpoint: string) => ({
  off: { OTEL_EXPORTER_OTLP_ENDPOINT: '', OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: '' },
  on: { OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: endpoint, OTEL_TRACES_SAMPLER: 'always_on' },
  sampled: {
    OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: endpoint,
    OTEL_TRACES_SAMPLER: 'parentbased_traceidratio',
    OTEL_TRACES_SAMPLER_ARG: '0.01',
  },
});

/**
 * The nodes' processor time for a task while every task is traced, divided by that without tracing. The clusters take
 * turns, so that a change in the machine's speed affects all alike.
 */
export const tracingCost: Figure = {
  name: 'tracing_cost',
  unit: 'x',
  async measure(bench) {
    let exportedBytes = 0;
    const collector = createServer((request, response) => {
      request.on('data', (chunk: Buffer) => (exportedBytes += chunk.byteLength)).on('end', () => response.end('{}'));
    });
    await once(collector.listen(0, '127.0.0.1'), 'listening');
    const closeCollector = bench.scratch.defer(async () => void collector.close().closeAllConnections());
    const endpoint = `http://127.0.0.1:${(collector.address() as AddressInfo).port}/v1/traces`;
    const sides: Side[] = [];
    for (const [name, variables] of Object.entries(variants(endpoint)))
      sides.push(await openSide(bench, name, variables));
    for (let round = -warmUps; round < repetitions; round++) {
      for (const { name, run, results } of sides) {
        const result = await run();
        if (round >= 0) results.push(result);
        bench.say(`tracing ${name}: ${result.perSecond.toFixed(0)}/s, ${result.cpuUsEach.toFixed(0)} µs of CPU each`);
      }
    }
    await firstSpans(bench, () => exportedBytes > 0);
    for (const { cluster } of sides) await cluster.close();
    await closeCollector();
    const [off, on] = sides as [Side, Side];
    const extra = sides.flatMap(({ name, results }) => [
      [`${name}_cpu_us`, rounded(median(results.map(({ cpuUsEach }) => cpuUsEach)))],
      [`${name}_per_s`, rounded(median(results.map(({ perSecond }) => perSecond)))],
    ]);
    const values = on.results.map(({ cpuUsEach }, at) => cpuUsEach / (off.results[at] as Loaded).cpuUsEach);
    return { values, extra: Object.fromEntries(extra) };
  },
};

/** Nodes export their spans in batches, some seconds apart. */
async function firstSpans({ signal }: Bench, haveArrived: () => boolean): Promise<void> {
  for (let polls = 0; !haveArrived(); polls++) {
    if (polls === 600) throw new Error('the collector got no spans');
    await delay(100, undefined, { signal });
  }
}

interface Side {
  name: string;
  cluster: Cluster;
  run(): Promise<Loaded>;
  results: Loaded[];
}

/** Starts three nodes with one agent. Nodes take their settings from the environment of this process, as with `up`. */
async function openSide(bench: Bench, name: string, variables: Record<string, string>): Promise<Side> {
  const before = process.env;
  process.env = { ...before, ...variables };
  const cluster = await Cluster.open(bench, sized(3, 1)).finally(() => {
    process.env = before;
  });
  await cluster.deploy(1, 'bench');
  const { nodes, agents } = await cluster.settled();
  const order: LoadOrder = {
    system: 'conclave',
    operation: 'task',
    agents: agents.map(({ id }) => id),
    valueBytes: 0,
    urls: nodes.map(({ admin }) => admin),
    token: cluster.token,
    clients: 64,
    warmUpMs: 1_000,
    measureMs: 3_000,
  };
  const pids = nodes.map(({ handle }) => Number(handle));
  return { name, cluster, run: () => load(bench, order, pids), results: [] };
}

import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Client } from '../client.ts';
import { Cluster } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import { sized } from '../size.ts';
import { untilAllRun } from './deploy_1000_s.ts';

const nodes = sized(5, 1);
const agents = sized(1_000, 5);
/** Prometheus scrapes for weeks, so the first scrapes, whose code is not compiled yet, do not count. */
const warmUps = sized(10, 0);
const repetitions = sized(100, 1);
const deployWithinMs = 120_000;

/** Time of one `GET /metrics` at the leader of 5 nodes with 1,000 agents. */
export const metricsScrape: Figure = {
  name: 'metrics_scrape_ms',
  unit: 'ms',
  async measure(bench) {
    const cluster = await Cluster.open(bench, nodes);
    const { leader } = await cluster.settled();
    const scrape = () => cluster.scrape(leader);
    const withoutAgents = median(await timesOf(scrape));
    await cluster.deploy(agents, 'bench', { isolation: 'type' });
    await untilAllRun(bench, cluster, leader, agents, performance.now() + deployWithinMs);
    const values = await timesOf(scrape);
    const text = await scrape();
    await cluster.close();
    const extra = { without_agents_ms: Number(withoutAgents.toFixed(2)), bytes: text.length };
    return { values, floor: await floorOf(bench, text), extra };
  },
};

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;

async function timesOf(request: () => Promise<unknown>): Promise<number[]> {
  const times: number[] = [];
  for (let i = 0; i < warmUps + repetitions; i++) {
    const start = performance.now();
    await request();
    times.push(performance.now() - start);
  }
  return times.slice(warmUps);
}

/** The time for the same text from a server that has it ready. */
async function floorOf(bench: Bench, text: string): Promise<number> {
  const server = createServer((_request, response) => response.end(text));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const client = new Client(bench.signal);
  const times = await timesOf(() => client.send('GET', `http://127.0.0.1:${(server.address() as AddressInfo).port}`));
  client.close();
  server.close();
  return median(times);
}

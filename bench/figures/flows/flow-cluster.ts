import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { FleetNode } from '../../../docker/fleet.ts';
import { Client } from '../../client.ts';
import { Cluster } from '../../cluster.ts';
import type { Bench } from '../../figure.ts';

const cli = fileURLToPath(new URL('../../../dist/cli.mjs', import.meta.url));

/** The flows read clocks outside of steps, which only a bench may do: no operation depends on them. */
const source = `
import { flow } from 'conclave/flow';
flow('steps', async (run, count) => {
  const times = [];
  for (let i = 0; i < count; i++) {
    const startMs = performance.now();
    await run.step('nothing', () => i);
    times.push(performance.now() - startMs);
  }
  return times.sort((a, b) => a - b)[count >> 1];
}, { parallel: 1000 });
flow('resume', (run) => run.step('hold', (step) => (step.try > 1 ? Date.now() : new Promise(() => {}))));
flow('sleeper', async (run, topic) => run.approval('Publish this?', { text: await run.step('draft', () => topic), timeout: '3 days' }), { parallel: 1000 });
async function firstTokenMs(base, number) {
  const body = JSON.stringify({ model: 'bench', stream: true, messages: [{ role: 'user', content: 'Question ' + number }] });
  const headers = { authorization: 'Bearer ' + process.env.OPENAI_API_KEY, 'content-type': 'application/json' };
  const startMs = performance.now();
  const answer = await fetch(base + '/chat/completions', { method: 'POST', headers, body });
  if (!answer.ok) throw new Error(await answer.text());
  let ms;
  for await (const part of answer.body) if (/"content":"[^"]/.test(Buffer.from(part).toString())) ms ??= performance.now() - startMs;
  return ms;
}
flow('gateway', (run, { direct, count }) => run.step('calls', async () => {
  const pairs = [];
  for (let i = 0; i < count; i++) pairs.push([await firstTokenMs(direct, i), await firstTokenMs(process.env.OPENAI_BASE_URL, i)]);
  return pairs;
}));
export default flow('bench', () => null);
`;

export interface RunJson {
  agent: string;
  status: string;
  steps: unknown[];
  result: unknown;
  error: { message: string } | null;
}

/** A cluster with the bench's flows, and an agent for them on each node. */
export class FlowCluster {
  readonly cluster: Cluster;
  readonly nodes: readonly FleetNode[];
  readonly #client: Client;

  private constructor(bench: Bench, cluster: Cluster, nodes: readonly FleetNode[]) {
    this.cluster = cluster;
    this.nodes = nodes;
    this.#client = new Client(bench.signal, { authorization: `Bearer ${cluster.token}` });
  }

  static async with<T>(bench: Bench, count: number, use: (flows: FlowCluster) => Promise<T>): Promise<T> {
    const cluster = await Cluster.open(bench, count);
    await FlowCluster.deploy(bench, cluster, count);
    return FlowCluster.using(bench, cluster, use);
  }

  static async deploy(bench: Bench, cluster: Cluster, count: number): Promise<void> {
    const folder = join(bench.scratch.directory, 'flows', 'bench');
    await mkdir(folder, { recursive: true });
    await writeFile(join(folder, 'agent.js'), source);
    const words = [cli, 'deploy', folder, '--count', String(count), '--name', basename(cluster.homeDirectory)];
    await promisify(execFile)(process.execPath, words, {
      env: { ...process.env, CONCLAVE_HOME: dirname(cluster.homeDirectory) },
    });
  }

  /** Uses a cluster that has the flows, and closes it. */
  static async using<T>(bench: Bench, cluster: Cluster, use: (flows: FlowCluster) => Promise<T>): Promise<T> {
    const flows = new FlowCluster(bench, cluster, (await cluster.settled()).nodes);
    try {
      return await use(flows);
    } finally {
      flows.#client.close();
      await cluster.close();
    }
  }

  /** `node` counts round the nodes. */
  ask<T>(node: number, method: string, path: string, body?: unknown): Promise<T> {
    return this.#client.ask(method, `${this.nodes[node % this.nodes.length]?.admin}/api/v1${path}`, body, 60_000);
  }

  start(node: number, flow: string, id: string, input: unknown): Promise<RunJson> {
    return this.ask(node, 'POST', `/flows/${flow}/runs`, { id, input });
  }

  async result<T = number>(node: number, flow: string, id: string): Promise<T> {
    for (;;) {
      const { status, result, error } = await this.ask<RunJson>(node, 'GET', `/flows/${flow}/runs/${id}?wait_ms=25000`);
      if (error !== null) throw new Error(`the run ${id} has failed: ${error.message}`);
      if (status === 'succeeded') return result as T;
    }
  }

  async run<T = number>(node: number, flow: string, id: string, input: unknown): Promise<T> {
    await this.start(node, flow, id, input);
    return this.result(node, flow, id);
  }
}

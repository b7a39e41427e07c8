import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Cluster } from '../../cluster.ts';
import type { Bench } from '../../figure.ts';
import { sized } from '../../size.ts';
import { untilAllRun } from '../deploy_1000_s.ts';

export const nodes = sized(5, 3);
export const agents = sized(1_000, 5);
const stateBytes = 100_000;
const withinMs = 300_000;

const source = `
export default {
  init: () => new Uint8Array(${stateBytes}).map(() => Math.random() * 256),
  handle: (state) => ({ state, result: state.length }),
  checkpoint: (state) => state,
  restore: (bytes) => bytes.slice(),
};
`;

/** A cluster whose 1,000 agents have 100 MB of state together. */
export async function openThousandAgents(bench: Bench): Promise<Cluster> {
  const cluster = await Cluster.open(bench, nodes);
  const { leader } = await cluster.settled();
  await cluster.deploy(agents, 'bench', { agent_type: 'bytes', source, isolation: 'type' });
  await untilAllRun(bench, cluster, leader, agents, performance.now() + withinMs);
  return cluster;
}

export async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await work();
  return (performance.now() - start) / 1_000;
}

/** Runs the command line against a cluster, and returns what it prints for programs. */
export async function conclave<T>(bench: Bench, cluster: Cluster, ...argv: string[]): Promise<T> {
  const admins = (await cluster.fleet.list()).map(({ admin }) => admin).join(',');
  const command = [
    join(bench.distDirectory, 'cli.mjs'),
    ...argv,
    '--json',
    '--admin',
    admins,
    '--token',
    cluster.token,
  ];
  const { stdout } = await promisify(execFile)(process.execPath, command, { signal: bench.signal });
  return JSON.parse(stdout) as T;
}

import { setTimeout as delay } from 'node:timers/promises';
import type { FleetNode } from '../../docker/fleet.ts';
import type { AgentJson } from '../../node/cli/commands/status.ts';
import { Cluster } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import { measureParts, partsLine } from '../floor.ts';
import { sized } from '../size.ts';

const nodes = sized(5, 3);
const agents = sized(1_000, 5);
const repetitions = sized(3, 1);
/**
 * Interval between two status requests. The answer contains all agents, so more frequent requests would distort the
 * measurement.
 */
const pollMs = 200;
const withinMs = 120_000;
const msPerS = 1_000;

/**
 * Time from the request to deploy 1,000 agents of one type, which share threads, until each of them runs and its
 * replicas have its state.
 */
export const deploy1000: Figure = {
  name: 'deploy_1000_s',
  unit: 's',
  async measure(bench) {
    const parts = await measureParts(bench);
    const values: number[] = [];
    for (let i = 0; i < repetitions; i++) values.push(await deployOnce(bench));
    // Three records per agent, all in consecutive disk syncs.
    const floor = (agents * parts.syncMs) / msPerS;
    return { values, floor, extra: partsLine(parts) };
  },
};

async function deployOnce(bench: Bench): Promise<number> {
  const cluster = await Cluster.open(bench, nodes);
  const { leader } = await cluster.settled();
  const start = performance.now();
  await cluster.deploy(agents, 'bench', { isolation: 'type' });
  await untilAllRun(bench, cluster, leader, agents, start + withinMs);
  const seconds = (performance.now() - start) / msPerS;
  bench.say(`all ${agents} run after ${seconds.toFixed(1)} s`);
  await cluster.close();
  return seconds;
}

/** Waits until `count` agents run. */
export async function untilAllRun(
  bench: Bench,
  cluster: Cluster,
  leader: FleetNode,
  count: number,
  deadlineMs: number,
): Promise<void> {
  for (;;) {
    const { status, text } = await cluster.send(leader, 'GET', '/agents');
    const all = status === 200 ? (JSON.parse(text) as { agents: AgentJson[] }).agents : [];
    const running = all.filter((agent) => agent.status === 'active').length;
    if (running === count) return;
    if (performance.now() > deadlineMs) throw new Error(`only ${running} of ${count} agents run`);
    await delay(pollMs, undefined, { signal: bench.signal });
  }
}

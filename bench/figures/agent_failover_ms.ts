import { setTimeout as delay } from 'node:timers/promises';
import type { FleetNode } from '../../docker/fleet.ts';
import { Cluster, killNow, type Settled } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import { roundTripMs, syncMs, workerStartMs } from '../floor.ts';
import { type Repetition, repeated } from '../repetition.ts';
import { sized } from '../size.ts';
import { readTimeline } from '../timeline.ts';

const nodes = sized(5, 3);
const agents = 5;
const repetitions = sized(15, 1);

/** Time from SIGKILL of an agent's host until the agent, with its state, has acknowledged a task on another node. */
export const agentFailover: Figure = {
  name: 'agent_failover_ms',
  unit: 'ms',
  async measure(bench) {
    const floor = (await workerStartMs()) + 3 * syncMs(bench) + 4 * (await roundTripMs());
    const cluster = await Cluster.open(bench, nodes);
    await cluster.deploy(agents, 'bench');
    const measured = await repeated(bench, repetitions, (i) => repeat(bench, cluster, i));
    await cluster.close();
    return { ...measured, floor };
  },
};

/** Measures one failover with a single request, which a survivor holds open until the agent has answered. */
async function repeat(bench: Bench, cluster: Cluster, i: number): Promise<Repetition> {
  const before = await cluster.settled();
  const { agent, host } = chooseVictim(before, i);
  const survivors = before.nodes.filter((node) => node !== host);
  // These tasks create a state to recover, and open a connection to each survivor.
  for (const [number, node] of survivors.entries()) await cluster.giveTask([node], agent, `warm-${i}-${number}`);
  await delay(500 + Math.random() * 500, undefined, { signal: bench.signal });
  const { start, wallMs } = killNow(host);
  const turned = survivors.map((_, index) => survivors[(i + index) % survivors.length] as FleetNode);
  await cluster.giveTask(turned, agent, `bench-${i}`);
  const ms = performance.now() - start;
  await cluster.restart(host);
  await cluster.settled();
  return { ms, timeline: await readTimeline(cluster, survivors, wallMs) };
}

/** Chooses an agent on a node that is not the leader. */
function chooseVictim({ agents: all, nodes: every, leader }: Settled, i: number): { agent: string; host: FleetNode } {
  const elsewhere = all.filter((agent) => agent.host_name !== leader.name);
  const agent = elsewhere[i % Math.max(1, elsewhere.length)];
  const host = every.find((node) => node.name === agent?.host_name);
  if (agent === undefined || host === undefined) throw new Error('every agent is on the leader');
  return { agent: agent.id, host };
}

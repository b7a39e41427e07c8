import { closeSync, fdatasyncSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { FleetNode } from '../../docker/fleet.ts';
import { Cluster, killNow } from '../cluster.ts';
import type { Bench, Figure, Measured } from '../figure.ts';
import { type Block, LoopBlocks } from '../loop-blocks.ts';
import { MachineStalls } from '../machine-stalls.ts';
import { median, rounded } from '../sample.ts';
import { sized } from '../size.ts';

const nodes = 4;
const large = 'large';
const smallTasks = sized(10, 1);
const stateBytes = sized(64 * 1024 * 1024 - 1024, 1024 * 1024);
const ttlMs = 60_000;

const source = `
export default {
  init: () => new Uint8Array(${stateBytes}).map((_, at) => (at * 2654435761) >>> 20),
  handle(state, { at }) {
    for (let i = 0; i < 100; i++) state[(at + i) % state.length] ^= 0xff;
    return { state, result: state[at % state.length] };
  },
  checkpoint: (state) => state,
  restore: (bytes) => bytes.slice(),
};
`;

interface Phase {
  tookMs: number;
  /** Longest turn on the node that hosts the agent at the end of the phase, and on any other node. */
  host: number;
  others: number;
  /** Longest turn in real time, and the longest without the time in which the event loop had no core. */
  wall: number;
  withCore: number;
  /**
   * Longest turn in processor time as the system accounts it, which includes the time in which the machine was
   * stalled.
   */
  charged: number;
}

/**
 * Longest turn of any node's event loop, in processor time, while an agent with 64 MiB of state is created, handles
 * tasks, is migrated and is recovered.
 */
export const largeStateBlock: Figure = {
  name: 'large_state_block_ms',
  unit: 'ms',
  measure,
};

async function measure(bench: Bench): Promise<Measured> {
  const blocks = await LoopBlocks.of(bench);
  const cluster = await Cluster.open({ ...bench, distDirectory: blocks.distDirectory }, nodes);
  const run = { bench, blocks, cluster, stalls: new MachineStalls(bench.scratch) };
  // The first agent of a node starts the process for agents, which must not be part of the measurement.
  await cluster.deploy(nodes, 'small');
  await cluster.settled();
  const first = await phase(run, 'the first state', async () => {
    await cluster.deploy(1, large, { agent_type: large, source });
    await give(cluster, 0);
  });
  const times: number[] = [];
  const small = await phase(run, 'small tasks', async () => {
    for (let i = 0; i < smallTasks; i++) {
      const start = performance.now();
      await give(cluster, i * 5_000_001);
      times.push(performance.now() - start);
    }
  });
  const moved = await phase(run, 'a move', async () => {
    const { nodes: all, agents } = await cluster.settled();
    const agent = agents.find(({ id }) => id === large);
    const target = all.find((node) => node.name !== agent?.host_name);
    if (agent !== undefined && target !== undefined) await cluster.gather([agent.id], target);
    await give(cluster, 7);
  });
  const recovered = await phase(run, 'a recovery', async () => {
    const { nodes: all, agents } = await cluster.settled();
    const agent = agents.find(({ id }) => id === large);
    const host = all.find((node) => node.name === agent?.host_name);
    if (host === undefined) throw new Error('the agent is nowhere');
    killNow(host);
    await give(cluster, 8, host);
  });
  await cluster.close();
  const phases = { first, small, moved, recovered };
  const longest = Math.max(...Object.values(phases).flatMap(({ host, others }) => [host, others]));
  const told = Object.entries(phases).flatMap(([name, { tookMs, host, others, wall, withCore, charged }]) => [
    [`${name}_ms`, rounded(tookMs)],
    [`${name}_block_host_ms`, rounded(host)],
    [`${name}_block_holders_ms`, rounded(others)],
    [`${name}_block_wall_ms`, rounded(wall)],
    [`${name}_block_with_core_ms`, rounded(withCore)],
    [`${name}_block_charged_ms`, rounded(charged)],
  ]);
  const extra = { ...Object.fromEntries(told), task_ms: rounded(median(times)), ...floorsOf(bench) };
  return { values: [longest], floor: copyMs(), extra };
}

interface Turn extends Block {
  name: string;
  stalledMs: number;
}

interface Run {
  bench: Bench;
  blocks: LoopBlocks;
  cluster: Cluster;
  stalls: MachineStalls;
}

async function phase({ bench, blocks, cluster, stalls }: Run, what: string, work: () => Promise<void>): Promise<Phase> {
  const sinceMs = Date.now();
  const start = performance.now();
  await work();
  const tookMs = performance.now() - start;
  const view = await hostOf(cluster);
  // The phase includes the writes of slower replicas.
  await delay(sized(2_000, 0), undefined, { signal: bench.signal });
  const turns = [...(await blocks.since(sinceMs))].flatMap(([name, told]) =>
    told.map((block): Turn => ({ ...block, name, stalledMs: stalls.within(block) })),
  );
  const longest = (lengthOf: (turn: Turn) => number): number =>
    turns.reduce((max, turn) => Math.max(max, lengthOf(turn)), 0);
  const told = {
    tookMs,
    host: longest((turn) => (turn.name === view ? turn.cpuMs - turn.stalledMs : 0)),
    others: longest((turn) => (turn.name === view ? 0 : turn.cpuMs - turn.stalledMs)),
    wall: longest(({ ms }) => ms),
    withCore: longest(({ ms, waitedMs, stalledMs }) => ms - waitedMs - stalledMs),
    charged: longest(({ cpuMs }) => cpuMs),
  };
  bench.say(`${what}: ${tookMs.toFixed(0)} ms, host ${told.host.toFixed(1)} ms, others ${told.others.toFixed(1)} ms`);
  return told;
}

async function hostOf(cluster: Cluster): Promise<string | undefined> {
  for (const node of await cluster.fleet.list()) {
    const { status, text } = await cluster.send(node, 'GET', `/agents/${large}`);
    if (status === 200) return (JSON.parse(text) as { host_name: string }).host_name;
  }
  return undefined;
}

/** Sends one task to the agent through the first node that accepts it. */
async function give(cluster: Cluster, at: number, except?: FleetNode): Promise<void> {
  const id = `${large}-${at}-${Date.now()}`;
  const body = { id, payload: { at }, ttl_ms: ttlMs };
  const deadline = performance.now() + ttlMs;
  while (performance.now() < deadline) {
    for (const node of await cluster.fleet.list()) {
      if (node.name === except?.name) continue;
      const { status } = await cluster.send(node, 'POST', `/agents/${large}/tasks`, body, ttlMs);
      if (status === 200) return;
    }
    await delay(20);
  }
  throw new Error(`task ${id} was not acknowledged`);
}

/** Time to copy that many bytes once in memory, in ms. */
function copyMs(): number {
  const from = new Uint8Array(stateBytes).fill(1);
  const to = new Uint8Array(stateBytes).fill(2);
  const start = performance.now();
  to.set(from);
  return performance.now() - start;
}

/** Time to write and sync that many bytes once, in ms. */
function floorsOf({ scratch }: Bench): Record<string, number | null> {
  const file = openSync(join(scratch.directory, 'large'), 'w');
  const bytes = Buffer.alloc(stateBytes, 'x');
  const start = performance.now();
  writeSync(file, bytes);
  fdatasyncSync(file);
  const tookMs = performance.now() - start;
  closeSync(file);
  return { write_and_sync_ms: rounded(tookMs) };
}

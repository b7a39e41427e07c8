import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import type { Isolation } from '../../node/agents/model/agent-spec.ts';
import { defaultWorkerLimits } from '../../node/host/threads/worker-runner.ts';
import { Cluster } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import { measureParts, partsLine } from '../floor.ts';
import { familyMb, familyOf, residentMb } from '../resident.ts';
import { rounded } from '../sample.ts';
import { sized } from '../size.ts';

const repetitions = sized(2, 1);
const idleMs = sized(8_000, 0);
/**
 * Share of memory that must be released before the final measurement. V8 releases unused memory after about 100 s
 * without work, and more than this share of what the creation of many agents left.
 */
const givenBack = 0.1;
const givenBackMsMax = sized(300_000, 0);
const lookEveryMs = 2_000;
const bareThreads = sized(50, 2);
const gbMb = 1_000;
/**
 * Number of agents in the shared case. It is so large that common costs, such as the agents' process, weigh as
 * little per agent as they would in a full GB.
 */
const sharing = sized(10_000, 20);
const alone = sized(200, 2);
const deployedAtOnce = 1_000;

/**
 * Number of idle agents of one type that fit into 10^9 bytes together with their node, when they share threads. The
 * output also has the number for agents with a thread each. Linux only.
 */
export const agentsPerGb: Figure = {
  name: 'agents_per_gb',
  unit: '1/GB',
  better: 'higher',
  async measure(bench) {
    if (process.platform !== 'linux') {
      bench.say('resident memory is read from /proc, which this system does not have');
      return { values: [] };
    }
    const parts = await measureParts(bench);
    const bareMb = await bareThreadMb(bench);
    const floor = (gbMb / bareMb) * defaultWorkerLimits.slotsMax;
    const values: number[] = [];
    const each: number[] = [];
    const most: number[] = [];
    for (let i = 0; i < repetitions; i++) {
      const { nodeMb, agentMb, mostMb } = await repeat(bench, 'type', sharing);
      bench.say(
        `${i + 1} of ${repetitions}: the node ${nodeMb.toFixed(0)} MB, each agent ${(agentMb * 1e3).toFixed(0)} kB`,
      );
      values.push((gbMb - nodeMb) / agentMb);
      each.push(agentMb);
      most.push(mostMb);
    }
    const { nodeMb, agentMb } = await repeat(bench, 'agent', alone);
    bench.say(`with a thread each: the node ${nodeMb.toFixed(0)} MB, each agent ${agentMb.toFixed(2)} MB`);
    const isolated = {
      per_gb: rounded((gbMb - nodeMb) / agentMb),
      agent_mb: rounded(agentMb),
      agents: alone,
      floor: rounded(gbMb / bareMb),
    };
    const shared = { agents: sharing, agent_mb: each.map(rounded), before_given_back_mb: most.map(rounded) };
    return { values, floor, extra: { ...shared, isolated, ...partsLine(parts) } };
  },
};

interface Resident {
  /** Memory of the node without agents. */
  nodeMb: number;
  agentMb: number;
  /** Total memory right after the agents were created. */
  mostMb: number;
}

async function repeat(bench: Bench, isolation: Isolation, agents: number): Promise<Resident> {
  const cluster = await openFor(bench, agents);
  const { leader } = await cluster.settled();
  await delay(idleMs, undefined, { signal: bench.signal });
  const nodeMb = await familyMb(Number(leader.handle));
  for (let left = agents; left > 0; left -= deployedAtOnce) {
    await cluster.deploy(Math.min(left, deployedAtOnce), `bench-${left}`, { isolation });
  }
  await cluster.settled();
  await delay(idleMs, undefined, { signal: bench.signal });
  const mostMb = await familyMb(Number(leader.handle));
  if (isolation === 'type') {
    await Promise.all(familyOf(Number(leader.handle)).map((pid) => untilGivenBack(bench, pid)));
  }
  const fullMb = await familyMb(Number(leader.handle));
  await cluster.close();
  return { nodeMb, agentMb: (fullMb - nodeMb) / agents, mostMb };
}

/**
 * Opens a cluster with a higher limit of agents. A node reads the limit from the environment in which it is started.
 */
async function openFor(bench: Bench, agents: number): Promise<Cluster> {
  const before = process.env['CONCLAVE_AGENTS_MAX'];
  process.env['CONCLAVE_AGENTS_MAX'] = String(agents);
  try {
    return await Cluster.open(bench, 1);
  } finally {
    if (before === undefined) delete process.env['CONCLAVE_AGENTS_MAX'];
    else process.env['CONCLAVE_AGENTS_MAX'] = before;
  }
}

async function untilGivenBack(bench: Bench, pid: number): Promise<void> {
  const mostMb = await residentMb(pid);
  const deadline = performance.now() + givenBackMsMax;
  while (performance.now() < deadline && (await residentMb(pid)) > (1 - givenBack) * mostMb) {
    await delay(lookEveryMs, undefined, { signal: bench.signal });
  }
}

const bareProgram = `
const { Worker } = require('node:worker_threads');
const started = [];
const idle = "require('node:worker_threads').parentPort.on('message', () => {})";
process.stdin.once('data', async () => {
  for (let i = 0; i < ${bareThreads}; i++) {
    const worker = new Worker(idle, { eval: true });
    started.push(worker);
    await new Promise((resolve) => worker.once('online', resolve));
  }
  process.stdout.write('up');
});
process.stdout.write('ready');
`;

/** Memory that a thread with an empty program adds to its process. */
async function bareThreadMb(bench: Bench): Promise<number> {
  const child = spawn(process.execPath, ['-e', bareProgram], { stdio: ['pipe', 'pipe', 'inherit'] });
  const end = bench.scratch.defer(() => child.kill('SIGKILL'));
  await once(child.stdout, 'data', { signal: bench.signal });
  const emptyMb = await residentMb(child.pid as number);
  child.stdin.write('start');
  await once(child.stdout, 'data', { signal: bench.signal });
  await delay(1_000, undefined, { signal: bench.signal });
  const fullMb = await residentMb(child.pid as number);
  await end();
  return (fullMb - emptyMb) / bareThreads;
}

import { setTimeout as delay } from 'node:timers/promises';
import type { Figure } from '../../figure.ts';
import { familyMb } from '../../resident.ts';
import { rounded } from '../../sample.ts';
import { sized } from '../../size.ts';
import { FlowCluster } from './flow-cluster.ts';

const runs = sized(40_000, 20);
const clients = 64;
/** Time for the executor to end, and for the node to return the memory of the requests. */
const idleMs = sized(60_000, 0);
const pollMs = 100;
const pollsMax = 600;

async function untilAllWait(flows: FlowCluster): Promise<void> {
  for (let polls = 0; polls < pollsMax; polls++) {
    const others = await flows.ask<{ runs: unknown[] }>(0, 'GET', '/runs?status=queued,running,succeeded,failed');
    if (others.runs.length === 0) return;
    await delay(pollMs);
  }
  throw new Error('not all runs wait');
}

/** Runs that have done a step and wait for a person, and that fit with their node into 10^9 bytes. Linux only. */
export const sleepingRuns: Figure = {
  name: 'sleeping_agents_per_gb',
  unit: '1/GB',
  better: 'higher',
  async measure(bench) {
    if (process.platform !== 'linux') return { values: [] };
    return FlowCluster.with(bench, 1, async (flows) => {
      const pid = Number(flows.nodes[0]?.handle);
      await delay(sized(8_000, 0), undefined, { signal: bench.signal });
      const nodeMb = await familyMb(pid);
      let started = 0;
      const client = async (): Promise<void> => {
        while (started < runs) await flows.start(0, 'sleeper', `run-${++started}`, `The draft about topic ${started}`);
      };
      await Promise.all(Array.from({ length: clients }, client));
      await delay(idleMs, undefined, { signal: bench.signal });
      await untilAllWait(flows);
      const fullMb = await familyMb(pid);
      const runMb = (fullMb - nodeMb) / runs;
      const extra = { runs, node_mb: rounded(nodeMb), full_mb: rounded(fullMb), run_kb: rounded(runMb * 1_000) };
      return { values: [(1_000 - nodeMb) / runMb], extra };
    });
  },
};

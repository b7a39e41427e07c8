import { setTimeout as delay } from 'node:timers/promises';
import { bringUp } from '../../node/cli/local-cluster/bring-up.ts';
import { openBenchFleet, removeFleet } from '../cluster.ts';
import type { Bench, Figure, Measured } from '../figure.ts';
import { cpuPerMinute } from '../load/cpu-time.ts';
import { median, rounded } from '../sample.ts';
import { idleSerf } from '../serf.ts';
import { sized } from '../size.ts';

const few = sized(5, 1);
const many = sized(40, 2);
/** By then, the nodes have closed the connections and returned the memory that they needed only to start and join. */
const settleMs = sized(105_000, 0);
const idleMs = sized(30_000, 500);
const upTimeoutMs = 180_000;

interface Idle {
  /** Processor time of each node, s. */
  perMinute: number[];
  upMs: number;
}

const clusters = new WeakMap<Bench['scratch'], Map<number, Promise<Idle>>>();

/** Measures an idle cluster of so many local processes, once in a run. */
function idle(bench: Bench, count: number): Promise<Idle> {
  const known = clusters.get(bench.scratch) ?? new Map<number, Promise<Idle>>();
  clusters.set(bench.scratch, known);
  const result = known.get(count) ?? measure(bench, count);
  known.set(count, result);
  return result;
}

async function measure(bench: Bench, count: number): Promise<Idle> {
  const { fleet, home } = await openBenchFleet(bench, 'processes', count);
  const close = bench.scratch.defer(() => removeFleet(fleet));
  const startMs = performance.now();
  await bringUp({ fleet, home, count, signal: bench.signal, timeoutMs: upTimeoutMs });
  const upMs = performance.now() - startMs;
  await delay(settleMs, undefined, { signal: bench.signal });
  const pids = (await fleet.list()).map(({ handle }) => Number(handle));
  const perMinute = await cpuPerMinute(pids, idleMs, bench.signal);
  await close();
  return { perMinute, upMs };
}

/** Measures on Linux only, where /proc has the processor time. */
const onLinux =
  (measured: (bench: Bench) => Promise<Measured>) =>
  async (bench: Bench): Promise<Measured> => {
    if (process.platform === 'linux') return measured(bench);
    bench.say('processor time is read from /proc, which this system does not have');
    return { values: [] };
  };

/** Processor time per minute of each of 5 nodes without agents; the peer is serf. */
export const idleCpu: Figure = {
  name: 'idle_cpu_s_per_min',
  unit: 's',
  measure: onLinux(async (bench) => {
    const peer = await idleSerf(bench, few, idleMs);
    const { perMinute } = await idle(bench, few);
    return { values: perMinute, ...(peer !== undefined && { peer, extra: { peer_name: 'serf' } }) };
  }),
};

/** The same with 40 nodes, divided by that with 5; all sizes, and serf at each of them, as extra fields. */
export const idleGrowth: Figure = {
  name: 'idle_cpu_growth',
  unit: 'x',
  measure: onLinux(async (bench) => {
    const extra: Record<string, number | null> = {};
    for (const count of sized([few, 10, 20, many], [few, many])) {
      const { perMinute, upMs } = await idle(bench, count);
      const serf = await idleSerf(bench, count, idleMs);
      extra[`with_${count}_nodes`] = rounded(median(perMinute) ?? 0);
      extra[`serf_${count}`] = serf === undefined ? null : rounded(serf);
      extra[`up_${count}_s`] = rounded(upMs / 1_000);
    }
    const cost = async (count: number): Promise<number> => median((await idle(bench, count)).perMinute) ?? 0;
    return { values: [(await cost(many)) / (await cost(few))], extra };
  }),
};

import { spawn } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { Cluster } from '../cluster.ts';
import type { Bench, Figure } from '../figure.ts';
import { residentMb } from '../resident.ts';
import { median, rounded } from '../sample.ts';
import { sized } from '../size.ts';

const nodes = sized(5, 1);
const clusters = sized(2, 1);
const idleMs = sized(10_000, 0);
const bareIdleMs = sized(2_000, 100);
const bareProcesses = sized(5, 1);

/** Resident memory of a node in a cluster without agents. Linux only. */
export const idleRss: Figure = {
  name: 'idle_rss_mb',
  unit: 'MB',
  async measure(bench) {
    if (process.platform !== 'linux') {
      bench.say('resident memory is read from /proc, which this system does not have');
      return { values: [] };
    }
    const floor = await bareNodeMb(bench);
    // The first nodes of a build compile the program. Those in containers never do, since the image has the compiled code.
    const first = await idleNodesMb(bench);
    const values: number[] = [];
    for (let i = 0; i < clusters; i++) values.push(...(await idleNodesMb(bench)));
    return { values, floor, extra: { first_cluster: rounded(median(first)) } };
  },
};

async function idleNodesMb(bench: Bench): Promise<number[]> {
  const cluster = await Cluster.open(bench, nodes);
  await delay(idleMs, undefined, { signal: bench.signal });
  const values = await Promise.all((await cluster.fleet.list()).map(({ handle }) => residentMb(Number(handle))));
  await cluster.close();
  return values;
}

/** Resident memory of an idle Node.js process. */
async function bareNodeMb(bench: Bench): Promise<number> {
  const bare = Array.from({ length: bareProcesses }, () =>
    spawn(process.execPath, ['-e', 'setInterval(() => {}, 1e6)'], { stdio: 'ignore' }),
  );
  const end = bench.scratch.defer(() => {
    for (const child of bare) child.kill('SIGKILL');
  });
  await delay(bareIdleMs, undefined, { signal: bench.signal });
  const values = await Promise.all(bare.map((child) => residentMb(child.pid as number)));
  await end();
  return median(values) as number;
}

import { join } from 'node:path';
import { firstCommit, hasFirstRelease } from '../../../test/cluster/first-release/program.ts';
import { FirstReleaseCluster } from '../../../test/cluster/upgrade/first-release-cluster.ts';
import { freePortsFrom } from '../../cluster.ts';
import type { Bench, Figure } from '../../figure.ts';

type Run = Awaited<ReturnType<FirstReleaseCluster['upgradeUnderLoad']>>;

const repetitions = 3;
/** Both figures come from the same upgrades. */
let runs: Promise<Run[]> | undefined;

/** Duration of `conclave upgrade-nodes` from the first release to this one: 5 processes, 50 agents, 100 tasks a second. */
export const upgrade5: Figure = {
  name: 'upgrade_5_s',
  unit: 's',
  async measure(bench) {
    runs ??= upgradeRepeatedly(bench);
    const all = await runs;
    const extra = { slowest_task_ms: Math.round(Math.max(0, ...all.map(({ longestMs }) => longestMs))) };
    return { values: all.map(({ tookMs }) => tookMs / 1_000), extra };
  },
};

/** Tasks that were refused, lost or doubled in all of these upgrades together, for a client that repeats no refused one. */
export const upgradeRefused: Figure = {
  name: 'upgrade_refused_tasks',
  unit: 'tasks',
  async measure(bench) {
    runs ??= upgradeRepeatedly(bench);
    const all = await runs;
    const failed = all.flatMap(({ refused, miscounted }) => [...refused, ...miscounted]);
    const acknowledged = all.reduce((sum, run) => sum + run.acknowledged, 0);
    return { values: all.length === 0 ? [] : [failed.length], extra: { acknowledged } };
  },
};

async function upgradeRepeatedly(bench: Bench): Promise<Run[]> {
  if (!(await hasFirstRelease())) {
    bench.say(`git does not have the commit ${firstCommit}`);
    return [];
  }
  const place = { name: `bench-${process.pid}-upgrade`, directory: join(bench.scratch.directory, 'upgrade') };
  const cluster = new FirstReleaseCluster({ ...place, kind: 'processes', portFirst: await freePortsFrom(5) });
  const end = bench.scratch.defer(() => cluster.conclave('down', '--volumes', '--yes'));
  await cluster.up();
  const all: Run[] = [];
  for (let i = 1; i <= repetitions; i++) {
    bench.signal.throwIfAborted();
    const run = await cluster.upgradeUnderLoad('--to', bench.distDirectory);
    all.push(run);
    bench.say(`${i} of ${repetitions}: ${(run.tookMs / 1_000).toFixed(1)} s, ${run.refused.length} tasks refused`);
    if (i < repetitions) await cluster.conclave('upgrade-nodes', '--back');
  }
  await end();
  return all;
}

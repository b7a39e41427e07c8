import { join } from 'node:path';
import { LoadedCluster } from '../../../test/cluster/upgrade/loaded-cluster.ts';
import { freePortsFrom } from '../../cluster.ts';
import type { Bench, Figure } from '../../figure.ts';
import { sized } from '../../size.ts';

type Run = Awaited<ReturnType<LoadedCluster['upgradeUnderLoad']>>;

const repetitions = sized(3, 1);
/** Both figures come from the same upgrades. */
let runs: Promise<Run[]> | undefined;

/** Duration of `conclave upgrade-nodes` from one build of this program to another: 5 processes, 50 agents, 100 tasks a second. */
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
    return { values: [failed.length], extra: { acknowledged } };
  },
};

async function upgradeRepeatedly(bench: Bench): Promise<Run[]> {
  const place = { name: `bench-${process.pid}-upgrade`, directory: join(bench.scratch.directory, 'upgrade') };
  const cluster = new LoadedCluster(
    {
      ...place,
      kind: 'processes',
      // `up` looks for the program in the package of its command line, so a copy of dist/ does not do.
      dist: join(import.meta.dirname, '..', '..', '..', 'dist'),
      portFirst: await freePortsFrom(5),
    },
    sized(undefined, { nodes: 3, agents: 2, tasksPerSecond: 5 }),
  );
  const end = bench.scratch.defer(() => cluster.conclave('down', '--volumes', '--yes'));
  const other = await cluster.up();
  const all: Run[] = [];
  for (let i = 1; i <= repetitions; i++) {
    bench.signal.throwIfAborted();
    const run = await cluster.upgradeUnderLoad('--to', other);
    all.push(run);
    bench.say(`${i} of ${repetitions}: ${(run.tookMs / 1_000).toFixed(1)} s, ${run.refused.length} tasks refused`);
    if (i < repetitions) await cluster.conclave('upgrade-nodes', '--back');
  }
  await end();
  return all;
}

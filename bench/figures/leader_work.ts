import { limits } from '../../node/kernel/model/settings.ts';
import type { Bench, Figure } from '../figure.ts';
import { LeaderAlone, threadCpuMs } from '../leader-alone.ts';
import { rounded } from '../sample.ts';
import { sized } from '../size.ts';

const members = sized(limits.membersMax, 20);
const agents = sized(limits.agentsMax, 100);
const repetitions = sized(5, 1);
const idleMs = sized(10_000, 1000);

/** Processor time of this thread for some work, ms. */
function cpuMs(work: () => void): number {
  const startMs = threadCpuMs();
  work();
  return threadCpuMs() - startMs;
}

/** Ids as long as those of real nodes, since they are most of an agent's record. */
const idOf = (number: number): string => `node-${number}`.padEnd(52, '.');

const clusters = new WeakMap<Bench['scratch'], { leader: LeaderAlone; deployMs: number }>();

/** A leader with as many members and agents as the limits allow, once in a run. */
function fullCluster(bench: Bench): { leader: LeaderAlone; deployMs: number } {
  let cluster = clusters.get(bench.scratch);
  if (cluster === undefined) {
    const leader = new LeaderAlone(members, idOf);
    leader.turnsMs.length = 0;
    clusters.set(bench.scratch, (cluster = { leader, deployMs: cpuMs(() => leader.deploy(agents)) }));
  }
  return cluster;
}

const idleMsPerS = (leader: LeaderAlone): number => (1_000 * cpuMs(() => leader.idle(idleMs))) / idleMs;

/** Processor time a second of the control loops in a full cluster where nothing changes; the floor has no agents. */
export const leaderIdle: Figure = {
  name: 'leader_idle_ms_per_s',
  unit: 'ms',
  measure(bench) {
    const { leader } = fullCluster(bench);
    const values = Array.from({ length: repetitions }, () => idleMsPerS(leader));
    return Promise.resolve({ values, floor: idleMsPerS(new LeaderAlone(members, idOf)) });
  },
};

/** Processor time of the leader to decide and apply the placement and activation of all agents of a full cluster. */
export const leaderDeploy: Figure = {
  name: 'leader_deploy_s',
  unit: 's',
  measure(bench) {
    const { leader, deployMs } = fullCluster(bench);
    const turnsMs = leader.turnsMs.toSorted((a, b) => b - a);
    const { heapUsed, rss } = process.memoryUsage();
    const extra = {
      turn_ms_max: rounded(turnsMs[0] ?? 0),
      turn_ms_p99: rounded(turnsMs[Math.floor(turnsMs.length / 100)] ?? 0),
      snapshot_mb: rounded(leader.snapshotBytes / 1e6),
      heap_mb: rounded(heapUsed / 1e6),
      rss_mb: rounded(rss / 1e6),
    };
    return Promise.resolve({ values: [deployMs / 1_000], extra });
  },
};

/** Processor time of the leader from the death of a member of a full cluster until all its replicas are replaced. */
export const leaderLoss: Figure = {
  name: 'leader_loss_ms',
  unit: 'ms',
  measure(bench) {
    const { leader } = fullCluster(bench);
    const values = Array.from({ length: repetitions }, (_, at) => cpuMs(() => leader.lose(idOf(10 * at + 12))));
    return Promise.resolve({ values });
  },
};

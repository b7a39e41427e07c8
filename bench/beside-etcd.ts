import { defaultOptions } from '../consensus/options.ts';
import { Cluster } from './cluster.ts';
import { Etcd, hasEtcd, type Timers } from './etcd.ts';
import type { Bench, Figure, Measured } from './figure.ts';

const nodes = 3;

/**
 * Conclave's election timeout, ms. etcd refuses a heartbeat interval above a fifth of that, which Conclave's is, so etcd
 * keeps its default one.
 */
const timers: Timers = {
  heartbeat: 100,
  election: defaultOptions.electionTimeoutMsMin,
};

/**
 * A figure that compares 3 nodes of Conclave with 3 of etcd, with the same election timeout, as a ratio. Above 1, Conclave is
 * better.
 */
export function besideEtcd(
  name: string,
  measure: (bench: Bench, cluster: Cluster, etcd: Etcd) => Promise<Measured>,
): Figure {
  return {
    name,
    unit: 'x',
    better: 'higher',
    async measure(bench) {
      if (!hasEtcd()) {
        bench.say('etcd is not on the PATH: nothing to compare with');
        return { values: [] };
      }
      const cluster = await Cluster.open(bench, nodes);
      const etcd = await Etcd.open(bench, nodes, timers);
      const measured = await measure(bench, cluster, etcd);
      await etcd.close();
      await cluster.close();
      return measured;
    },
  };
}

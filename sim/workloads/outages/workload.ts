import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { SimCluster } from '../../harness/cluster.ts';
import { dropping, isFlag, type Workload } from '../../harness/workload.ts';
import { slownessOf } from '../../invariants/prompt.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';
import { countersWorkload } from '../counters/workload.ts';
import { expectBypassed } from './broken-link.ts';

const name = 'eventually-stopped';
/** Time for a few heartbeats, and far below the limit at which a stopping node gives up, ms. */
const stepMs = 2_000;

export interface Stop {
  ledger: Ledger;
  node: NodeId;
  /** Factor by which the nodes of this run are slower than usual. */
  slowness: number;
  /** Limit for the whole stop, ms. */
  withinMs: number;
}

/**
 * Asks a node of a healthy cluster to stop. The log must soon have its drain, and the process must end soon after that
 * drain is done. A stop that runs into its time limit loses nothing, so no other checker notices it.
 */
export function expectStopped(world: World, { ledger, node, slowness, withinMs }: Stop): void {
  const { index: before } = ledger;
  const seen = new Set<string>();
  world.watch({
    reported(_node, { index, kind, details }) {
      if (index > before && details['node'] === node) seen.add(kind);
    },
    ended(ended) {
      if (ended === node) seen.add('ended');
    },
  });
  const hasEnded = (): boolean => seen.has('ended');
  world.stop(node);
  world.runUntil(() => hasEnded() || seen.has('drainBegun'), stepMs * slowness, `the drain of ${node}`, name);
  world.runUntil(() => hasEnded() || seen.has('drainDone'), withinMs, `the end of the stop of ${node}`, name);
  world.runUntil(hasEnded, stepMs * slowness, `the exit of the drained ${node}`, name);
}

declare module '../../faults/plan.ts' {
  interface Plan {
    /** Whether a link between two followers of the recovered cluster is broken. */
    breaksLink?: true;
    /** Whether one end of that link then restarts, so that it never has a connection to the other. */
    restartsLinkEnd?: true;
    /** Whether a node of the recovered cluster is asked to stop. */
    stopsAtEnd?: true;
  }
}

/** Outages that a healthy cluster has to ride out quickly: a broken link, and the shutdown of a node. */
export const outagesWorkload: Workload = {
  draw: ({ random, hasAllFaults }) =>
    hasAllFaults && random.fork('stop at the end').chance(0.3) && { stopsAtEnd: true },
  adapt(draw, plan) {
    const random = draw.random.fork('broken link');
    // Such a cluster has a timeout scale above 2, at which it notices no new broken link.
    const isOverloaded = (plan.perMachine ?? 1) > 8 * (plan.settings?.machineCores ?? Number.POSITIVE_INFINITY);
    if (!draw.isOrdinary || isOverloaded || !random.chance(0.3)) return plan;
    return { ...plan, breaksLink: true, ...(random.chance(0.4) && { restartsLinkEnd: true }) };
  },
  validate: (plan) => ({ breaksLink: isFlag(plan.breaksLink), restartsLinkEnd: isFlag(plan.restartsLinkEnd) }),
  simplifications: dropping('breaksLink', 'restartsLinkEnd'),
  start: (cluster) => ({
    epilogue() {
      if (cluster.plan.breaksLink) breakOneLink(cluster);
      if (cluster.plan.stopsAtEnd) stopOne(cluster);
    },
  }),
};

function breakOneLink(cluster: SimCluster): void {
  const { world, ledger, leaders, settleTimeoutMs } = cluster;
  expectBypassed(world, {
    ledger,
    leader: () => leaders.leader?.node,
    agents: cluster.of(countersWorkload).load.agents.filter((agent) => !cluster.isLost(agent) && !ledger.waits(agent)),
    isEligible: (agent, nodes) => cluster.isEligible(agent, nodes),
    restartsEnd: cluster.plan.restartsLinkEnd === true,
    isFullMesh: cluster.losses.isFullMesh,
    // With a single watcher, the suspicion of the leader is enough.
    resetsThird: cluster.losses.isFullMesh && cluster.plan.settings?.watchersMax !== 1,
    withinMs: settleTimeoutMs,
  });
  cluster.undoDrains();
  cluster.settleAfterRestart();
}

/** Stops a node of the healthy cluster, which is then restarted as every healthy node is. */
function stopOne(cluster: SimCluster): void {
  const { world, ledger, plan, settleTimeoutMs } = cluster;
  const node = world.random.fork('stopped at the end').pick(world.running);
  const slowness = slownessOf(plan) * cluster.slowestFactor('election');
  expectStopped(world, { ledger, node, slowness, withinMs: settleTimeoutMs });
  cluster.settleAfterRestart();
}

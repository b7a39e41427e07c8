import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Ledger } from '../../world/oracle/ledger.ts';
import type { World } from '../../world/world.ts';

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

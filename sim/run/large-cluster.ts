import type { TimeoutProfile } from '../../node/kernel/model/settings.ts';
import { type QuietCost, quietCost } from '../invariants/quiet.ts';
import { World } from '../world/world.ts';

/**
 * Time in which the nodes of a large cluster close the connections that they needed only to join, ms. The timeout scale
 * of the mass join has faded by then: it would make the nodes look cheaper than they are.
 */
const settleMs = 70_000;
/** Nodes that join together miss some first load reports of the others. Digests repair that in this time for each, ms. */
const repairMsPerNode = 180;
/** In a cluster of 100, each node reports its load once in this time, ms. */
const quietMs = 50_000;

/** A cluster of idle nodes that started one after the other. All of them know all members. */
function joined(seed: string, nodes: number, profile?: TimeoutProfile): World {
  const world = new World({ seed, nodes, expect: Math.min(nodes, 5), startSpreadMs: 10 * nodes });
  const known = new Map(world.nodes.map((node) => [node, new Set<unknown>()]));
  world.watch({
    reported: (node, { kind, details }) => void (kind === 'memberJoined' && known.get(node)?.add(details['node'])),
  });
  world.runUntil(
    () => known.values().every(({ size }) => size === nodes),
    120_000,
    'that every node knows all members',
  );
  if (profile !== undefined) world.request(world.random.pick(world.running), { type: 'setTimeouts', profile });
  world.runFor(settleMs + Math.max(0, repairMsPerNode * nodes - settleMs / 2));
  return world;
}

/** Measures what an idle node of a cluster gets in a minute. */
export function idleCostOf(nodes: number, profile?: TimeoutProfile): QuietCost {
  return quietCost(joined('quiet', nodes, profile), quietMs);
}

/**
 * Kills some nodes of an idle cluster, one after the other, and measures how long it takes until all others know of each
 * death. `how`: see `World.crash`.
 */
export function deathsKnownMs(nodes: number, deaths: number, how: 'noticed' | 'silent'): number[] {
  const world = joined('deaths', nodes);
  return Array.from({ length: deaths }, () => {
    const victim = world.random.pick(world.running);
    const unaware = new Set(world.running.filter((node) => node !== victim));
    const count = (node: string, kind: string, details: Record<string, unknown>): void => {
      if (kind === 'memberDead' && details['node'] === victim) unaware.delete(node);
    };
    world.watch({ reported: (node, { kind, details }) => count(node, kind, details) });
    world.crash(victim, how);
    const tookMs = world.runUntil(() => unaware.size === 0, 60_000, `that all know of the death of ${victim}`);
    world.restart(victim);
    world.runFor(10_000);
    return tookMs;
  });
}

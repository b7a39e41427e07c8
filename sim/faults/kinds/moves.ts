import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Scene } from './fault.ts';

const lookMs = 5;
/** Default limit of the wait for a condition, ms. */
export const soonMs = 4_000;

/**
 * Returns the counters, in random order, whose latest epoch is active on a running host and that have further holders.
 */
export function hosted({ world, losses, random }: Scene) {
  return random.shuffle([...losses.ledger.agents]).flatMap(([agent, { type, active, placement }]) => {
    if (type !== 'counter' || active === undefined || active !== placement || active.holders.length < 2) return [];
    // A leader that receives nothing would lose its leadership.
    if (active.host === losses.ledger.leader) return [];
    return world.host(active.host).state === 'running' ? [{ agent, ...active }] : [];
  });
}

/** Calls `then` as soon as a condition holds, if that is within `forMs`. */
export function soon(scene: Scene, isTime: () => boolean, then: () => void, forMs = soonMs): void {
  if (isTime()) then();
  else if (forMs > 0) scene.mend(lookMs, () => soon(scene, isTime, then, forMs - lookMs));
}

/** Blocks messages from one set of nodes to another for `forMs`. Returns a function that ends this early. */
export function separate(
  { world, mend }: Scene,
  from: readonly NodeId[],
  to: readonly NodeId[],
  forMs: number,
): () => void {
  let cuts = from.flatMap((one) => to.filter((other) => other !== one).map((other) => world.cut(one, other)));
  const heal = (): void => {
    for (const cut of cuts) world.mend(cut);
    cuts = [];
  };
  mend(forMs, heal);
  return heal;
}

/** Like `separate`, in both directions. */
export function isolate(scene: Scene, some: readonly NodeId[], others: readonly NodeId[], forMs: number): () => void {
  const heals = [separate(scene, some, others, forMs), separate(scene, others, some, forMs)];
  return () => heals.forEach((heal) => heal());
}

/** Crashes a node and restarts it after `forMs`. */
export function crashFor({ world, mend }: Scene, node: NodeId, forMs: number, how?: 'silent'): void {
  if (world.host(node).state !== 'running') return;
  world.crash(node, how);
  mend(forMs, () => {
    if (world.host(node).state === 'off') world.restart(node);
  });
}

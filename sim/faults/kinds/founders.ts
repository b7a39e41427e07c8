import type { Scene } from './fault.ts';
import { crashFor, isolate } from './moves.ts';

/** Time between a pledge and the isolation of its founder, ms. */
const delaysMs = [0, 0, 1, 5, 20];

/**
 * The node with the lowest id would found the cluster, but is isolated. The next one asks for pledges instead and is
 * isolated as it gets one, while the first comes back. Only one of them may found a cluster.
 */
export function twoFounders(scene: Scene): void {
  const { world, random, lastsMs } = scene;
  const [first, ...others] = [...world.nodes].sort();
  if (first === undefined) return;
  const comeBack = isolate(scene, [first], others, lastsMs);
  scene.next('pledge', (pledger, founder) => {
    if (founder === undefined || founder === first) return;
    world.timeline.after(random.pick(delaysMs), () => {
      if (scene.isOver()) return;
      world.act('fault', founder, 'it has a pledge, and is isolated');
      const rest = world.nodes.filter((node) => node !== founder);
      isolate(scene, [founder], rest, lastsMs);
      if (scene.variant === 'restartedPledger') crashFor(scene, pledger, 0);
      comeBack();
    });
  });
}

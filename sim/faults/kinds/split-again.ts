import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Scene } from './fault.ts';

/** Long enough for one side to detect that it has no majority, and for a branch to begin, ms. */
const phaseMs = 4_000;

/**
 * Partitions a minority from the majority, then splits the minority again, so that both parts continue with the
 * replicas that they have. After that some nodes of both parts meet, while the others and the majority are still
 * unreachable.
 */
export function splitAgain(scene: Scene): void {
  const { world, random, losses, lastsMs } = scene;
  const nodes = random.shuffle(world.nodes);
  const side = nodes.slice(0, Math.floor((nodes.length - 1) / 2));
  const rest = nodes.slice(side.length);
  if (side.length < 2 || !losses.isQuorum(new Set(rest))) return;
  const [one, other, ...others] = side as [NodeId, NodeId, ...NodeId[]];
  const cut = world.partition([side, rest]);
  scene.mend(phaseMs, () => {
    const parts = world.partition([[one], [other, ...others]]);
    scene.mend(phaseMs + lastsMs, () => {
      world.mend(parts);
      const meeting = others.length === 0 ? [] : world.partition([[one, other], others]);
      scene.mend(phaseMs, () => {
        world.mend(meeting);
        world.mend(cut);
      });
    });
  });
}

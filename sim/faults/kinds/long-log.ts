import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Scene } from './fault.ts';
import { crashFor, isolate, soon } from './moves.ts';

/** Longer than it takes until others have elected a leader, ms. */
const electedWithinMs = 3_000;
const commitsMsMax = 60;
/** Longer than an election timeout, ms. */
const stillMsMin = 1_300;
const stillMsMax = 2_500;

/**
 * The leader is isolated while its clients go on, so its log gets entries that no majority has. Others elect a leader,
 * which commits fewer and fails as the old one comes back. The longer log must not win.
 */
export function outgrow(scene: Scene): void {
  const { world, losses, random, mend, lastsMs } = scene;
  let leader: NodeId | undefined;
  let term = 0;
  world.watch({
    sent(node, _cluster, { type, body }) {
      // A relay sends entries in the name of its leader.
      if (type !== 'appendRequest' || body.leader !== '' || body.term <= term || scene.isOver()) return;
      leader = node;
      term = body.term;
    },
  });
  const begin = (): void => {
    const old = leader;
    const others = world.nodes.filter((node) => node !== old);
    if (old === undefined || !losses.isQuorum(new Set(others))) return;
    world.act('fault', old, 'it leads, is isolated, and its clients go on');
    const heal = isolate(scene, [old], others, lastsMs);
    const comeBack = (): void => {
      heal();
      const next = leader ?? old;
      if (next === old || world.host(next).state !== 'running') return;
      crashFor(scene, next, lastsMs, 'silent');
      // The others stand still, so the old leader is the first to ask for votes.
      for (const node of world.running.filter((other) => other !== old)) {
        world.pause(node);
        mend(random.between(stillMsMin, stillMsMax), () => world.resume(node));
      }
    };
    soon(
      scene,
      () => leader !== old,
      () => mend(random.between(0, commitsMsMax), comeBack),
      electedWithinMs,
    );
  };
  soon(scene, () => leader !== undefined, begin);
}

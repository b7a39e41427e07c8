import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import type { Scene } from './fault.ts';
import { hosted, separate } from './moves.ts';

/** Time for which the old host takes tasks again before it learns of the switch, ms. */
const resumedMs = 300;
const lateMs = defaultSettings.handoverHoldMs + resumedMs;
const pokeEveryMs = 50;

/**
 * An operator moves an agent, and neither host nor target learns of the switch until the host has resumed. Its new steps
 * do not reach the target, whose prepared copy is then older than what clients were told.
 */
export function outdateTarget(scene: Scene): void {
  const { world, losses, random, mend } = scene;
  const { leader = '' } = losses.ledger;
  if (!world.running.includes(leader)) return;
  // The host hears neither the leader nor the target, and still needs a majority of its holders.
  const moves = hosted(scene).flatMap(({ agent, host, holders }) =>
    world.running
      .filter((target) => target !== host && target !== leader)
      .filter((target) => holders.filter((node) => node !== leader && node !== target).length > holders.length / 2)
      .map((target) => ({ agent, host, target })),
  );
  if (moves.length === 0) return;
  const { agent, host, target } = random.pick(moves);
  world.act('fault', 'world', `an operator moves ${agent} from ${host} to ${target}, which will learn of it late`);
  scene.next('switch-over', () => {
    if (scene.isOver()) return;
    // The cuts cannot be scheduled, as they have to catch the message that is being sent.
    separate(scene, [leader], [host, target], lateMs);
    separate(scene, [host], [target], lateMs + resumedMs);
    for (let atMs = lateMs - resumedMs; atMs < lateMs; atMs += pokeEveryMs) mend(atMs, () => scene.poke(agent, host));
  });
  world.request(leader, { type: 'migrate', agent, target });
}

import { defaultSettings } from '../../../node/kernel/model/settings.ts';
import { aimInSeries } from './aim.ts';
import type { Scene } from './fault.ts';

const { autonomyAfterMs } = defaultSettings;
const pokeEveryMs = 300;
/** A reconciliation has about this many moments: the reports of the keepers, the copy, the merge, and its end. */
const momentsMax = 6;

/**
 * Cuts off a minority with a holder of an autonomous agent until its branch has done tasks, and aims at the
 * reconciliation. Most other partitions end only with the faults, so that their branches are merged undisturbed.
 */
export function disturbMerge(scene: Scene): void {
  const { world, random, losses, mend } = scene;
  const tallies = [...losses.ledger.agents].filter(([, { type }]) => type.endsWith('tally'));
  const [[agent, { active }] = ['', {}]] = random.shuffle(tallies);
  const [keeper] = random.shuffle(world.nodes.filter((node) => active?.holders.includes(node)));
  if (keeper === undefined) return;
  const others = random.shuffle(world.nodes.filter((node) => node !== keeper));
  const side = [keeper, ...others.splice(0, random.below(Math.max(1, Math.floor(others.length / 2))))];
  const cut = world.partition([side, others]);
  const forMs = autonomyAfterMs * random.between(1.8, 2.8);
  // A branch is fast-forwarded if the majority does nothing meanwhile.
  const entryNodes = random.chance(0.3) ? side : [...side, ...others.slice(0, 1)];
  for (let atMs = autonomyAfterMs; atMs < forMs; atMs += pokeEveryMs)
    mend(atMs, () => scene.poke(agent, random.pick(entryNodes)));
  mend(forMs, () => {
    world.mend(cut);
    aimInSeries(scene, 'merge', momentsMax);
  });
}

import type { NodeId } from '../../../node/core/wire/message.ts';
import type { Scene } from './fault.ts';
import { crash } from './machines.ts';
import type { Moment } from './moments.ts';

/** Time between the moment and the fault, ms. With 0 the message is under way, and the write behind it as well. */
const delaysMs = [0, 0, 0.3, 1, 3, 15];
const seriesMax = 3;

type Blow = (scene: Scene, node: NodeId, peer: NodeId) => void;

function cutOff({ world, random, lastsMs, mend }: Scene, nodes: readonly NodeId[]): void {
  const others = world.nodes.filter((other) => !nodes.includes(other));
  const cut = world.partition([nodes, others], random.chance(0.5) ? 'held' : 'lost');
  mend(lastsMs, () => world.mend(cut));
}

/** What follows a moment at one of its nodes: a kill, a cut, a pause or a lost answer. Kept plans depend on this list. */
const blowsAtOne: readonly Blow[] = [
  (scene, node) => crash(scene, [node], 'noticed'),
  (scene, node) => crash(scene, [node], 'silent'),
  (scene, node) => cutOff(scene, [node]),
  ({ world, random, lastsMs, mend }, node) => {
    if (world.host(node).state !== 'running') return;
    world.pause(node, random.chance(0.3));
    mend(lastsMs, () => world.resume(node));
  },
  ({ world, random, mend }, node, peer) => {
    const cut = world.cut(peer, node);
    mend(random.between(5, 100), () => world.mend(cut));
  },
];

/** Returns those of the nodes that were not replaced, each once. */
const remaining = ({ world }: Scene, ...nodes: (NodeId | undefined)[]): NodeId[] =>
  world.nodes.filter((node) => nodes.includes(node));

/** What may follow a moment in a series: also the loss of both of its nodes, of the leader, or of all nodes. */
const blowsInSeries: readonly Blow[] = [
  ...blowsAtOne,
  (scene, node, peer) => crash(scene, remaining(scene, node, peer), 'noticed'),
  (scene, node, peer) => cutOff(scene, remaining(scene, node, peer)),
  (scene) => crash(scene, remaining(scene, scene.losses.ledger.leader), 'noticed'),
  (scene) => crash({ ...scene, lastsMs: Math.min(scene.lastsMs, 500) }, scene.world.nodes, 'noticed'),
];

/** Lets `passed` moments pass, and strikes one of the nodes that are part of the next. Calls `then` afterwards. */
export function aim(scene: Scene, moment: Moment, passed: number, blows = blowsAtOne, then?: () => void): void {
  const { world, random } = scene;
  scene.next(moment, (node, peer) => {
    if (scene.isOver()) return;
    if (passed > 0) return aim(scene, moment, passed - 1, blows, then);
    const other = peer ?? random.pick(world.nodes);
    const [victim, witness] = random.chance(0.5) ? [node, other] : [other, node];
    world.timeline.after(random.pick(delaysMs), () => {
      if (scene.isOver() || world.gone.has(victim)) return;
      world.act('fault', victim, `struck at a ${moment}`);
      random.pick(blows)(scene, victim, witness);
      then?.();
    });
  });
}

/** Strikes at up to three moments in a row, so that the next fault hits the recovery from the last one. */
export function aimInSeries(scene: Scene, moment: Moment, passedMax: number): void {
  const { random } = scene;
  const strike = (left: number): void => {
    if (left > 0) aim(scene, moment, random.below(passedMax), blowsInSeries, () => strike(left - 1));
  };
  strike(1 + random.below(seriesMax));
}

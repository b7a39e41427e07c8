import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Scene } from './fault.ts';
import { crash } from './machines.ts';
import type { Moment } from './moments.ts';

/** Time between the moment and the fault, ms. With 0 the message is under way, and the write behind it as well. */
const delaysMs = [0, 0, 0.3, 1, 3, 15];
const seriesMax = 3;
/** A standing fault strikes at each of its moments with this probability, until it has struck that often. */
const standingChance = 0.5;
const standingMax = 3;
/** The moments whose message is a request. At the others, the node itself answers. */
const requests: ReadonlySet<Moment> = new Set(['voter change', 'snapshot', 'placement', 'switch-over', 'deletion']);

type Blow = (scene: Scene, node: NodeId, peer: NodeId) => void;

function cutOff({ world, random, lastsMs, mend }: Scene, nodes: readonly NodeId[]): void {
  const others = world.nodes.filter((other) => !nodes.includes(other));
  const cut = world.partition([nodes, others], random.chance(0.5) ? 'held' : 'lost');
  mend(lastsMs, () => world.mend(cut));
}

/** A kill, a cut or a pause. Kept plans depend on this list and on the next two. */
const outages: readonly Blow[] = [
  (scene, node) => crash(scene, [node], 'noticed'),
  (scene, node) => crash(scene, [node], 'silent'),
  (scene, node) => cutOff(scene, [node]),
  ({ world, random, lastsMs, mend }, node) => {
    if (world.host(node).state !== 'running') return;
    world.pause(node, random.chance(0.3));
    mend(lastsMs, () => world.resume(node));
  },
];

/** What follows a moment at one of its nodes: an outage, or the loss of the other node's next messages. */
const blowsAtOne: readonly Blow[] = [
  ...outages,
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
  scene.next(moment, (node, peer) => {
    if (scene.isOver()) return;
    if (passed > 0) aim(scene, moment, passed - 1, blows, then);
    else strikeAt(scene, { moment, node, peer }, blows, then);
  });
}

/** Injects a fault by chance at each occurrence of a protocol step, such as a vote, until the fault phase ends. */
export function stand(scene: Scene, moment: Moment, left = standingMax): void {
  const { random } = scene;
  scene.next(moment, (node, peer) => {
    if (scene.isOver()) return;
    const strikes = random.chance(standingChance);
    if (strikes && random.chance(1 / 3)) loseAnswer(scene, { moment, node, peer });
    else if (strikes) strikeAt(scene, { moment, node, peer }, outages);
    const rest = strikes ? left - 1 : left;
    // One decision is sent to all followers in one step, and counts as one moment.
    if (rest > 0) scene.mend(1, () => stand(scene, moment, rest));
  });
}

interface Occurrence {
  moment: Moment;
  node: NodeId;
  /** Undefined for a write. */
  peer: NodeId | undefined;
}

function strikeAt(scene: Scene, { moment, node, peer }: Occurrence, blows: readonly Blow[], then?: () => void): void {
  const { world, random } = scene;
  const other = peer ?? random.pick(world.nodes);
  const [victim, witness] = random.chance(0.5) ? [node, other] : [other, node];
  world.timeline.after(random.pick(delaysMs), () => {
    if (scene.isOver() || world.gone.has(victim)) return;
    world.act('fault', victim, `struck at a ${moment}`);
    random.pick(blows)(scene, victim, witness);
    then?.();
  });
}

/** Loses the answer that is part of a moment. The cut cannot be scheduled, as that answer may be about to leave. */
function loseAnswer({ world, random, mend }: Scene, { moment, node, peer }: Occurrence): void {
  const [answerer, asker] = peer !== undefined && requests.has(moment) ? [peer, node] : [node, peer];
  const askers = asker === undefined ? world.nodes.filter((other) => other !== node) : [asker];
  world.act('fault', answerer, `struck at a ${moment}: its answer is lost`);
  const cut = world.network.cut(askers.map((to) => [answerer, to]));
  mend(random.between(20, 200), () => world.mend(cut));
}

/** Strikes at up to three moments in a row, so that the next fault hits the recovery from the last one. */
export function aimInSeries(scene: Scene, moment: Moment, passedMax: number): void {
  const { random } = scene;
  const strike = (left: number): void => {
    if (left > 0) aim(scene, moment, random.below(passedMax), blowsInSeries, () => strike(left - 1));
  };
  strike(1 + random.below(seriesMax));
}

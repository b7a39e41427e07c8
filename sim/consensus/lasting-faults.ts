import type { NodeId } from '../../node/kernel/wire/message.ts';
import type { Random } from '../engine/random.ts';
import type { Cut } from '../engine/reach.ts';
import type { World } from '../world/world.ts';

/** Longer than an election timeout: each time the node stands for election, or would like to. */
const changesEveryMs = 1_500;
/** Time that each write takes on a disk that hangs, ms: longer than a leader may wait for its disk. */
const hungMs = 1_500;

interface Scene {
  world: World;
  random: Random;
  /** Whether the faults have ended after all. */
  isOver(): boolean;
}

/** Messages of `speakers` no longer reach `listeners`, whose connections stay open. */
function silence({ world }: Scene, speakers: readonly NodeId[], listeners: readonly NodeId[]): void {
  const directions = speakers.flatMap((from) => listeners.map((to) => [from, to] as const));
  world.drop(directions, `${listeners.join(', ')} never hear ${speakers.join(', ')} again`);
}

/** Restarts a node again and again, as a supervisor does with a process that keeps failing. */
function keepRestarting(scene: Scene, node: NodeId): void {
  const { world } = scene;
  if (scene.isOver()) return;
  if (world.host(node).state === 'off') world.restart(node);
  else world.crash(node);
  world.timeline.after(changesEveryMs, () => keepRestarting(scene, node));
}

/** Isolates a node and lets it return, again and again. */
function comeAndGo(scene: Scene, node: NodeId, others: readonly NodeId[], before?: Cut): void {
  const { world } = scene;
  if (scene.isOver()) return;
  if (before !== undefined) world.mend(before);
  const cut = before === undefined ? world.partition([[node], others]) : undefined;
  world.timeline.after(changesEveryMs, () => comeAndGo(scene, node, others, cut));
}

/** The disk answers after seconds, so a leader is of no use, though its heartbeats arrive. */
function hang({ world }: Scene, node: NodeId): void {
  world.act('fault', node, 'its disk hangs');
  world.host(node).disk.syncMsLeast = hungMs;
}

/** Faults of one node that never end; `others` are the nodes that it could reach. */
const lasting: readonly ((scene: Scene, node: NodeId, others: readonly NodeId[]) => void)[] = [
  ({ world }, node) => world.crash(node, 'silent'),
  ({ world }, node) => world.host(node).state === 'running' && world.pause(node),
  ({ world }, node, others) => world.partition([[node], others]),
  hang,
  hang,
  keepRestarting,
  comeAndGo,
  comeAndGo,
  // It asks for votes for ever, since it never hears of a leader.
  (scene, node, others) => silence(scene, others, [node]),
  (scene, node, others) => silence(scene, [node], others),
  (scene, node, others) => silence(scene, someOf(scene, others), [node]),
  (scene, node, others) => silence(scene, [node], someOf(scene, others)),
];

const someOf = ({ random }: Scene, nodes: readonly NodeId[]): NodeId[] =>
  random.shuffle(nodes).slice(0, 1 + random.below(nodes.length));

/** Gives each of these nodes a fault of its own that never ends. */
export function failForGood(scene: Scene, nodes: readonly NodeId[]): void {
  for (const node of nodes) {
    const others = scene.world.nodes.filter((other) => other !== node);
    scene.random.pick(lasting)(scene, node, others);
  }
}

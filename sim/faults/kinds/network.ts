import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Fault, fault, type Scene } from './fault.ts';
import { twoFounders } from './founders.ts';
import { outgrow } from './long-log.ts';
import { isolate } from './moves.ts';
import { splitAgain } from './split-again.ts';

function twoNodes({ world, random }: Scene): [NodeId, NodeId] | undefined {
  const [one, other] = random.shuffle(world.nodes);
  return one === undefined || other === undefined ? undefined : [one, other];
}

/** Partitions the nodes into this many groups. */
function split(scene: Scene, parts: number): void {
  const { world, random, lastsMs } = scene;
  if (world.nodes.length < parts) return;
  const shuffled = random.shuffle(world.nodes);
  const groups: NodeId[][] = Array.from({ length: parts }, () => []);
  for (const [i, node] of shuffled.entries()) groups[i < parts ? i : random.below(parts)]?.push(node);
  const cut = world.partition(groups, random.chance(0.5) ? 'held' : 'lost');
  scene.mend(lastsMs, () => world.mend(cut));
}

function unplug(scene: Scene, node: NodeId): void {
  const { world } = scene;
  const others = world.nodes.filter((other) => other !== node);
  const cut = world.partition([[node], others], 'lost');
  for (const other of others) world.network.halfReset(other, node);
  scene.mend(scene.lastsMs, () => world.mend(cut));
}

/** The bandwidths suit the small messages of a run: queues grow to seconds, and heartbeats overtake most of them. */
function throttle(scene: Scene): void {
  const { world, random } = scene;
  const node = random.pick(world.nodes);
  const bytesPerMs = random.pick([2, 10, 50]);
  world.act('fault', node, `it sends only ${bytesPerMs} kB a second`);
  world.network.throttle(node, { bytesPerMs, backlogBytesMin: bytesPerMs * random.pick([10, 100, 1_000]) });
  scene.mend(scene.lastsMs, () => {
    world.act('mend', node, 'it has its usual bandwidth');
    world.network.throttle(node, undefined);
  });
}

/** Faults between machines. Loss, duplication and delay of single messages are settings of a run's network. */
export const networkFaults = {
  partition: fault('partition', 'the network splits in two, and connections stay open', (scene) => split(scene, 2)),
  split: fault('partition', 'the network splits into three groups or more', (scene) =>
    split(scene, 3 + scene.random.below(2)),
  ),
  splitAgain: fault('partition', 'a side without a majority splits once more, and parts of it meet again', splitAgain, {
    everyMsMin: 15_000,
    everyMsMax: 60_000,
    lastsMsMin: 0,
    lastsMsMax: 4_000,
  }),
  outgrow: fault(
    'partition',
    'an isolated leader comes back with a longer log than its successor, which fails just then',
    outgrow,
    { everyMsMin: 3_000, everyMsMax: 15_000, lastsMsMin: 3_000 },
  ),
  twoFounders: fault(
    'partition',
    'a founder is isolated as it gets a pledge, and another node founds the cluster',
    twoFounders,
    { everyMsMin: 20_000, everyMsMax: 60_000 },
  ),
  oneWay: fault('partition', 'one direction between two nodes is cut', (scene) => {
    const pair = twoNodes(scene);
    if (pair === undefined) return;
    const cut = scene.world.cut(...pair);
    scene.mend(scene.lastsMs, () => scene.world.mend(cut));
  }),
  isolate: fault('partition', 'one node receives nothing from the others, or they receive nothing from it', (scene) => {
    const { world, random } = scene;
    const node = random.pick(world.nodes);
    const mute = random.chance(0.5);
    const others = world.nodes.filter((other) => other !== node);
    const cuts = others.map((other) => (mute ? world.cut(node, other) : world.cut(other, node)));
    scene.mend(scene.lastsMs, () => cuts.forEach((cut) => world.mend(cut)));
  }),
  disown: fault('partition', 'all nodes but the leader lose contact with a node', (scene) => {
    const { world, losses, random, lastsMs } = scene;
    if (world.nodes.length < 2) return;
    const { leader } = losses.ledger;
    const node = random.pick(world.nodes.filter((other) => other !== leader));
    const others = world.nodes.filter((other) => other !== node && other !== leader);
    // Others vouch for a silent node, so only a closed connection makes a node suspect it.
    for (const other of others) world.network.reset(node, other);
    isolate(scene, [node], others, lastsMs);
  }),
  unplug: fault('partition', 'one node is cut off, and only the others notice that its connections closed', (scene) => {
    if (scene.variant !== 'unpluggedLeader') return unplug(scene, scene.random.pick(scene.world.nodes));
    scene.next('heartbeat', (leader) => scene.mend(0, () => unplug(scene, leader)));
  }),
  reset: fault('network', 'a connection closes, and both ends notice', (scene) => {
    const pair = twoNodes(scene);
    if (pair === undefined) return;
    scene.world.act('fault', 'world', `reset between ${pair.join(' and ')}`);
    scene.world.network.reset(...pair);
  }),
  halfReset: fault('network', 'a connection closes, and only one end notices', (scene) => {
    const pair = twoNodes(scene);
    if (pair === undefined) return;
    scene.world.act('fault', 'world', `${pair[0]} loses its connection to ${pair[1]}, which is not told`);
    scene.world.network.halfReset(...pair);
  }),
  slowLink: fault('network', 'everything between two nodes takes 10 to 300 times as long', (scene) => {
    const pair = twoNodes(scene);
    if (pair === undefined) return;
    const times = Math.round(scene.random.between(10, 300));
    scene.world.act('fault', 'world', `frames between ${pair.join(' and ')} take ${times} times as long`);
    scene.world.network.slow(...pair, times);
    scene.mend(scene.lastsMs, () => {
      scene.world.act('mend', 'world', `frames between ${pair.join(' and ')} take their usual time`);
      scene.world.network.slow(...pair, 1);
    });
  }),
  throttle: fault(
    'network',
    'one node has little bandwidth, and its heartbeats overtake its other messages; with --sites, a line narrows too',
    throttle,
  ),
} satisfies Record<string, Fault>;

import type { NodeId } from '../../node/kernel/wire/message.ts';
import { type Fault, fault, type Scene } from './fault.ts';
import { crashFor, isolate, soon } from './moves.ts';

/** Time between a pledge and the isolation of its founder, ms. */
const delaysMs = [0, 0, 1, 5, 20];

/**
 * The node with the lowest id would found the cluster, but is isolated. The next one asks for pledges instead and is
 * isolated as it gets one, while the first comes back. Only one of them may found a cluster.
 */
function twoFounders(scene: Scene): void {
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
function outgrow(scene: Scene): void {
  const { world, losses, random, schedule, lastsMs } = scene;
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
        schedule(random.between(stillMsMin, stillMsMax), () => world.resume(node));
      }
    };
    soon(
      scene,
      () => leader !== old,
      () => schedule(random.between(0, commitsMsMax), comeBack),
      electedWithinMs,
    );
  };
  soon(scene, () => leader !== undefined, begin);
}

/** Long enough for one side to detect that it has no majority, and for a branch to begin, ms. */
const phaseMs = 4_000;

/**
 * Partitions a minority from the majority, then splits the minority again, so that both parts continue with the
 * replicas that they have. After that some nodes of both parts meet, while the others and the majority are still
 * unreachable.
 */
function splitAgain(scene: Scene): void {
  const { world, random, losses, lastsMs } = scene;
  const nodes = random.shuffle(world.nodes);
  const side = nodes.slice(0, Math.floor((nodes.length - 1) / 2));
  const rest = nodes.slice(side.length);
  if (side.length < 2 || !losses.isQuorum(new Set(rest))) return;
  const [one, other, ...others] = side as [NodeId, NodeId, ...NodeId[]];
  const cut = world.partition([side, rest]);
  scene.schedule(phaseMs, () => {
    const parts = world.partition([[one], [other, ...others]]);
    scene.schedule(phaseMs + lastsMs, () => {
      world.mend(parts);
      const meeting = others.length === 0 ? [] : world.partition([[one, other], others]);
      scene.schedule(phaseMs, () => {
        world.mend(meeting);
        world.mend(cut);
      });
    });
  });
}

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
  scene.schedule(lastsMs, () => world.mend(cut));
}

function unplug(scene: Scene, node: NodeId): void {
  const { world } = scene;
  const others = world.nodes.filter((other) => other !== node);
  const cut = world.partition([[node], others], 'lost');
  for (const other of others) world.network.halfReset(other, node);
  scene.schedule(scene.lastsMs, () => world.mend(cut));
}

/** The bandwidths suit the small messages of a run: queues grow to seconds, and heartbeats overtake most of them. */
function throttle(scene: Scene): void {
  const { world, random } = scene;
  const node = random.pick(world.nodes);
  const bytesPerMs = random.pick([2, 10, 50]);
  world.act('fault', node, `it sends only ${bytesPerMs} kB a second`);
  world.network.throttle(node, { bytesPerMs, backlogBytesMin: bytesPerMs * random.pick([10, 100, 1_000]) });
  scene.schedule(scene.lastsMs, () => {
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
    scene.schedule(scene.lastsMs, () => scene.world.mend(cut));
  }),
  isolate: fault('partition', 'one node receives nothing from the others, or they receive nothing from it', (scene) => {
    const { world, random } = scene;
    const node = random.pick(world.nodes);
    const mute = random.chance(0.5);
    const others = world.nodes.filter((other) => other !== node);
    const cuts = others.map((other) => (mute ? world.cut(node, other) : world.cut(other, node)));
    scene.schedule(scene.lastsMs, () => cuts.forEach((cut) => world.mend(cut)));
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
    scene.next('heartbeat', (leader) => scene.schedule(0, () => unplug(scene, leader)));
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
    scene.schedule(scene.lastsMs, () => {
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

import type { NodeId } from '../../node/kernel/wire/message.ts';
import { anyRunning, type Fault, fault, type Scene } from './fault.ts';

/** Ends processes, and starts them again after a while. */
export function crash(scene: Scene, nodes: readonly NodeId[], how: 'noticed' | 'silent'): void {
  for (const node of nodes) {
    if (scene.world.host(node).state === 'off') continue;
    scene.world.crash(node, how);
    scene.schedule(scene.lastsMs * scene.random.between(0.5, 1), () => restart(scene, node));
  }
}

/** Starts a process again, unless another fault has done so. */
export function restart({ world }: Scene, node: NodeId): void {
  if (world.host(node).state === 'off') world.restart(node);
}

function some({ world, random }: Scene): NodeId[] {
  return random.shuffle(world.nodes).slice(0, random.below(world.nodes.length) + 1);
}

/** Returns the nodes on the same machine as `node`; only `node` when its profile names no machine. */
function neighboursOf({ world }: Scene, node: NodeId): NodeId[] {
  const { machine } = world.host(node).profile;
  return world.nodes.filter((other) => other === node || (machine && world.host(other).profile.machine === machine));
}

/** Faults of whole machines and their processes. */
export const machineFaults = {
  crash: fault('crash', 'a process dies and comes back', (scene) =>
    crash(scene, [scene.random.pick(scene.world.nodes)], 'noticed'),
  ),
  powerLoss: fault('crash', 'a machine loses power, and its connections stay open', (scene) =>
    crash(scene, [scene.random.pick(scene.world.nodes)], 'silent'),
  ),
  blackout: fault(
    'crash',
    'several machines, or all, lose power at once',
    (scene) => crash(scene, some(scene), scene.random.chance(0.5) ? 'noticed' : 'silent'),
    { everyMsMin: 15_000, everyMsMax: 60_000 },
  ),
  machineLoss: fault(
    'crash',
    'a machine loses power with every node on it',
    (scene) => crash(scene, neighboursOf(scene, scene.random.pick(scene.world.nodes)), 'silent'),
    { everyMsMin: 10_000, everyMsMax: 40_000 },
  ),
  restartWave: fault(
    'crash',
    'one machine after the other is restarted',
    (scene) => {
      for (const [i, node] of scene.random.shuffle(scene.world.nodes).entries()) {
        scene.schedule(i * scene.lastsMs, () => {
          scene.world.crash(node);
          scene.schedule(scene.random.between(50, scene.lastsMs), () => restart(scene, node));
        });
      }
    },
    { everyMsMin: 20_000, everyMsMax: 60_000, lastsMsMin: 300, lastsMsMax: 2_000 },
  ),
  pause: fault('pause', 'a process is paused while time continues', (scene) => {
    const node = anyRunning(scene);
    if (node === undefined) return;
    scene.world.pause(node);
    scene.schedule(scene.lastsMs, () => scene.world.resume(node));
  }),
  suspend: fault('pause', 'a machine is suspended and wakes up believing that no time has passed', (scene) => {
    const node = anyRunning(scene);
    if (node === undefined) return;
    scene.world.pause(node, true);
    scene.schedule(scene.lastsMs, () => scene.world.resume(node));
  }),
  slowNode: fault('pause', 'a machine is overloaded: each event takes it 2 to 20 ms', (scene) => {
    const node = anyRunning(scene);
    if (node === undefined) return;
    const host = scene.world.host(node);
    host.serviceMs = scene.random.between(2, 20);
    scene.world.act('fault', node, `overloaded: each event takes ${host.serviceMs.toFixed(1)} ms`);
    scene.schedule(scene.lastsMs, () => {
      scene.world.act('mend', node, 'no longer overloaded');
      host.serviceMs = 0;
    });
  }),
} satisfies Record<string, Fault>;

/** The slowest clock that the cluster has to cope with. */
export const clockRateMin = 0.8;

/** Lets the clock of a node go at another rate for `forMs`. */
export function setClockRate({ world, schedule }: Scene, node: NodeId, rate: number, forMs: number): void {
  const { clock } = world.host(node);
  const before = clock.rate;
  world.act('fault', node, `its clock goes ${rate.toFixed(2)} times as fast`);
  clock.setRate(rate, world.nowMs);
  schedule(forMs, () => {
    world.act('mend', node, 'its clock has its usual rate');
    clock.setRate(before, world.nowMs);
  });
}

/** Faults of clocks. Apart from these, each clock can have its own rate for the whole run. */
export const clockFaults = {
  clockStep: fault('clock', 'a wall clock is set forward or back by up to an hour', ({ world, random }) => {
    const node = random.pick(world.nodes);
    const byMs = Math.round(random.between(-3_600_000, 3_600_000));
    world.act('fault', node, `its wall clock steps by ${byMs} ms`);
    world.host(node).clock.step(byMs);
  }),
  clockRate: fault('clock', 'a clock goes up to a fifth too fast or too slow for a while', (scene) => {
    const { world, random } = scene;
    const node = random.pick(world.nodes);
    setClockRate(scene, node, random.between(clockRateMin, 1.2), scene.lastsMs);
  }),
} satisfies Record<string, Fault>;

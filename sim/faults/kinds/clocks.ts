import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Fault, fault, type Scene } from './fault.ts';

/** The slowest clock that the cluster has to cope with. */
export const clockRateMin = 0.8;

/** Lets the clock of a node go at another rate for `forMs`. */
export function setClockRate({ world, mend }: Scene, node: NodeId, rate: number, forMs: number): void {
  const { clock } = world.host(node);
  const before = clock.rate;
  world.act('fault', node, `its clock goes ${rate.toFixed(2)} times as fast`);
  clock.setRate(rate, world.nowMs);
  mend(forMs, () => {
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

import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Random } from '../../engine/random.ts';
import type { World } from '../../world/world.ts';
import type { Participant } from '../participant.ts';
import type { RegistrantProgram } from '../registrants/program.ts';

/**
 * An operator who drains all nodes in the `via` of a program again and again, so that other nodes replace them during the
 * faults. The last drains stay until everything heals, so a bare majority has to go on with them.
 */
export class ViaDrainer implements Participant {
  readonly #world: World;
  readonly #programs: readonly RegistrantProgram[];
  readonly #random: Random;
  #drained: readonly NodeId[] = [];

  constructor(world: World, programs: readonly RegistrantProgram[]) {
    this.#world = world;
    this.#programs = programs;
    this.#random = world.random.fork('via drainer');
  }

  begin(untilMs: number): void {
    const world = this.#world;
    const random = this.#random;
    world.timeline.after(random.between(500, 4_000), () => {
      if (world.nowMs >= untilMs || this.#programs.length === 0) return;
      const via = random.pick(this.#programs).view?.via ?? [];
      for (const node of this.#drained) if (!via.includes(node)) this.#ask('undrain', node);
      for (const node of via) this.#ask('drain', node);
      this.#drained = via;
      this.begin(untilMs);
    });
  }

  #ask(type: 'drain' | 'undrain', node: NodeId): void {
    const world = this.#world;
    if (world.running.length === 0) return;
    world.act(type === 'drain' ? 'fault' : 'mend', 'world', `an operator ${type}s ${node} for its place in a via`);
    world.request(this.#random.pick(world.running), { type, node });
  }
}

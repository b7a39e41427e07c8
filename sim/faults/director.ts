import type { Operators } from '../world/operators.ts';
import type { Losses } from '../world/oracle/losses.ts';
import type { World } from '../world/world.ts';
import type { Strike } from './catalog.ts';
import { type FaultKind, faults } from './catalog.ts';
import type { Scene } from './fault.ts';
import { Moments } from './fault.ts';

/** Carries out the strikes of a plan, each at its time, and ends each after its duration. */
export class Director {
  readonly #world: World;
  readonly #losses: Losses;
  readonly #operators: Operators;
  readonly #poke: Scene['poke'];
  readonly #moments = new Moments();
  #over = false;
  /** Number of strikes so far, by kind. */
  readonly counts = new Map<FaultKind, number>();

  constructor(world: World, losses: Losses, operators: Operators, poke: Scene['poke'] = () => {}) {
    this.#world = world;
    this.#losses = losses;
    this.#operators = operators;
    this.#poke = poke;
    world.watch(this.#moments);
  }

  /** Schedules the strikes, relative to now. */
  begin(strikes: readonly Strike[]): void {
    for (const strike of strikes) {
      this.#world.timeline.after(strike.atMs, () => {
        if (!this.#over) this.strike(strike);
      });
    }
  }

  /**
   * Stops all further strikes. Faults that still last are no longer ended here: the caller decides what happens to
   * them.
   */
  end(): void {
    this.#over = true;
  }

  /** A strike after `end` needs its own `isOver`, or its fault would never be repaired. */
  strike({ kind, lastsMs, draw, variant }: Strike, isOver = (): boolean => this.#over): void {
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    const world = this.#world;
    faults[kind].strike({
      world,
      losses: this.#losses,
      operators: this.#operators,
      random: world.random.fork(`strike ${draw}`),
      lastsMs,
      variant,
      next: (moment, onMoment) => this.#moments.next(moment, onMoment),
      isOver,
      poke: this.#poke,
      schedule: (afterMs, run) =>
        world.timeline.after(afterMs, () => {
          if (!isOver()) run();
        }),
    });
  }
}

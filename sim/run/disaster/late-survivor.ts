import type { Inspection } from '../../../node/features/backup/host/recover/advice.ts';
import { RecoverRefused, type Survivor } from '../../../node/features/backup/host/recover/survivor.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import type { World } from '../../world/world.ts';
import { inspect, recover } from './command.ts';
import { checker, Promises, type Remains } from './promises.ts';

/** A survivor that the operator finds only when the others are recovered. */
export class LateSurvivor {
  readonly node: NodeId;
  /** What the operator sees without this survivor. */
  readonly inspection: Inspection;
  readonly #world: World;
  readonly #random: Random;
  readonly #late: Survivor;
  /** The survivor from which the others are recovered. */
  readonly #first: Survivor;
  readonly #remains: Remains;
  readonly #ifAdded: Promises;
  readonly #ifLeftOut: Promises;

  private constructor(world: World, random: Random, late: Survivor, inspection: Inspection, all: Remains) {
    this.node = late.node;
    this.inspection = inspection;
    this.#world = world;
    this.#random = random;
    this.#late = late;
    this.#first = inspection.best as Survivor;
    this.#remains = { ...all, best: this.#first.node };
    // Both read the disks, which the recovery changes.
    this.#ifAdded = new Promises(world, this.#remains);
    const early = all.survivors.filter((node) => node !== late.node);
    this.#ifLeftOut = new Promises(world, { ...this.#remains, survivors: early });
  }

  /**
   * Holds a survivor back. Returns undefined if the others cannot be recovered alone, or if there are redeployed agents,
   * which only the first command can delete.
   */
  static choose(world: World, random: Random, which: 'best' | 'any', all: Remains): LateSurvivor | undefined {
    const node = which === 'best' ? all.best : random.pick(all.survivors);
    const early = all.survivors.filter((other) => other !== node);
    const late = inspect(world, [node]).best;
    const inspection = inspect(world, early);
    if (late === undefined || inspection.command === undefined) return undefined;
    const held = new LateSurvivor(world, random, late, inspection, all);
    return held.#ifAdded.redeployed.length === 0 ? held : undefined;
  }

  /** Inspects all survivors in a random order, and runs the advised command. Returns what the new cluster then owes. */
  add(): { isAdded: boolean; promises: Promises } {
    const { survivors, history } = this.#remains;
    const first = this.#first;
    const { best, command, advice } = inspect(this.#world, this.#random.shuffle(survivors));
    if (command === undefined || best?.node !== first.node)
      throw this.#failure(`${this.node} is found after the recovery from ${first.node}, and the advice is: ${advice}`);
    try {
      recover(this.#world, command, false);
    } catch (error) {
      if (!(error instanceof RecoverRefused)) throw error;
      const { lastTerm, lastIndex } = this.#late;
      const isAhead = lastTerm === first.lastTerm ? lastIndex > first.lastIndex : lastTerm > first.lastTerm;
      if (!isAhead) throw this.#failure(`${this.node} has no longer log, and is refused: ${error.message}`);
      this.#world.act('phase', 'world', `the late survivor is refused, and ${this.node} is left out`);
      return { isAdded: false, promises: this.#ifLeftOut };
    }
    const applied = history.applied.get(this.node) ?? 0;
    const end = first.lastIndex + first.skipped;
    if (applied > end)
      throw this.#failure(
        `${this.node} had applied index ${applied}, and gets a log that ended at ${end} without a refusal`,
      );
    this.#world.act('phase', 'world', `the late survivor is added: ${this.node}`);
    return { isAdded: true, promises: this.#ifAdded };
  }

  #failure(what: string): Error {
    return this.#world.failure(what, new Violation(checker, what));
  }
}

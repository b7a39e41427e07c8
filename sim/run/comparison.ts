import type { Simulation } from '../workloads/all.ts';
import type { World } from '../world/world.ts';

/** Number of steps between two recorded hashes. A hash for each step would take too much space. */
const everySteps = 64;

/** Hashes of the trace at regular steps, which show roughly where two runs diverge. */
export class Footprints {
  readonly #words: number[] = [];

  /** Records the hashes of a world. Must be called before the world runs. */
  follow(world: World): void {
    world.trace.onStep = (step, hash) => {
      if (step % everySteps === 0) this.#words.push(hash | 0);
    };
  }

  /** Base64 of 32-bit words, little endian. */
  encode(): string {
    return Buffer.from(Int32Array.from(this.#words).buffer).toString('base64');
  }

  static decode(text: string): number[] {
    const bytes = Buffer.from(text, 'base64');
    return Array.from({ length: Math.floor(bytes.byteLength / 4) }, (_, i) => bytes.readInt32LE(4 * i));
  }

  /**
   * The range of steps that contains the first difference; undefined if there is none in the part that both runs
   * have.
   */
  differs(expected: readonly number[]): { afterStep: number; untilStep: number } | undefined {
    const at = this.#words.findIndex((word, i) => i < expected.length && word !== expected[i]);
    return at < 0 ? undefined : { afterStep: at * everySteps, untilStep: (at + 1) * everySteps };
  }
}

export interface Difference {
  step: number;
  /** The event of each run at this step; undefined if that run had ended before. */
  one: string | undefined;
  other: string | undefined;
}

/**
 * Runs a plan twice and returns the first event that differs, or undefined if all events are equal. `run` runs a
 * simulation to its end and must not throw on a violation.
 */
export function firstDifference(make: () => Simulation, run: (simulation: Simulation) => void): Difference | undefined {
  const hashes: number[] = [];
  const first = make();
  first.world.trace.onStep = (_step, hash) => hashes.push(hash);
  run(first);
  let differing: number | undefined;
  const second = make();
  second.world.trace.onStep = (step, hash) => {
    if (differing === undefined && hashes[step - 1] !== hash) differing = step;
  };
  run(second);
  const steps = second.world.trace.count;
  if (differing === undefined && steps < hashes.length) differing = steps + 1;
  if (differing === undefined) return undefined;
  return { step: differing, one: lineAt(make(), run, differing), other: lineAt(make(), run, differing) };
}

class Reached extends Error {}

/** The line of the trace for one step of a run. */
export function lineAt<S extends { world: World }>(
  simulation: S,
  run: (simulation: S) => void,
  step: number,
): string | undefined {
  let line: string | undefined;
  simulation.world.trace.onStep = (at) => {
    if (at !== step) return;
    line = simulation.world.trace.lineAt(step);
    throw new Reached();
  };
  try {
    run(simulation);
  } catch (error) {
    // The world wraps errors that are thrown during a step.
    if (!(error instanceof Reached || (error as Error).cause instanceof Reached)) throw error;
  }
  return line;
}

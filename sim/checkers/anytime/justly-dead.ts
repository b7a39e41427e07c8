import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation, type WorldAct } from '../../engine/checker.ts';

/** Longer than it takes from the end of a fault until the last suspicion that it caused has no effect any more, ms. */
const aftermathMs = 6_000;

interface Watched {
  nowMs(): number;
  /** When the entry with this index was proposed, ms. */
  proposedMs(index: number): number;
  isRunning(node: NodeId): boolean;
  reaches(from: NodeId, to: NodeId): boolean;
}

interface Details {
  node: NodeId;
  accusers: readonly NodeId[];
}

/**
 * A member is declared dead only for a reason. When nothing has changed for some seconds, a node that runs and that all
 * its accusers reach, is alive.
 */
export class JustlyDead implements Checker {
  readonly name = 'anytime-justly-dead';
  readonly #world: Watched;
  #changedMs = 0;
  #index = 0;

  constructor(world: Watched) {
    this.#world = world;
  }

  started(): void {
    this.#changedMs = this.#world.nowMs();
  }

  ended(): void {
    this.#changedMs = this.#world.nowMs();
  }

  acted({ kind }: WorldAct): void {
    if (kind !== 'phase') this.#changedMs = this.#world.nowMs();
  }

  reported(_node: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    if (kind !== 'memberDead') return;
    const calmMs = this.#world.proposedMs(index) - this.#changedMs;
    if (calmMs < aftermathMs) return;
    const { node, accusers } = details as unknown as Details;
    const { reaches, isRunning } = this.#world;
    if (!isRunning(node) || accusers.some((other) => !reaches(node, other) || !reaches(other, node))) return;
    const text = `${node} runs, and ${accusers.join(', ')} reach it; nothing has changed for ${Math.round(calmMs)} ms`;
    throw new Violation(this.name, `entry ${index} declares a node dead without a reason: ${text}`);
  }
}

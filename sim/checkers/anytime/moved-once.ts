import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import { type Checker, Violation } from '../../engine/checker.ts';

/**
 * Share of the cool-down that must have passed: clocks run up to a fifth too fast, some are wrong besides, and a
 * report may wait for a disk.
 */
const sloppiness = 0.6;

interface Details {
  agent: string;
  agents?: string[];
  migration?: number;
  version?: number;
  rebalances?: true;
  drains?: true;
}

/**
 * An agent that was moved is not moved again for balance before its cool-down is over, unless the first move only
 * took it off a drained node.
 */
export class MovedOnce implements Checker {
  readonly name = 'anytime-moved-once';
  readonly #nowMs: () => number;
  readonly #coolDownMs: number;
  /** When each agent last switched to another node. */
  readonly #movedMs = new Map<string, number>();
  /** Log indexes of current moves off drained nodes, by agent. */
  readonly #drainMoves = new Map<string, number>();
  #index = 0;

  constructor(nowMs: () => number, coolDownMs: number) {
    this.#nowMs = nowMs;
    this.#coolDownMs = coolDownMs;
  }

  reported(_node: string, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    const { agent, agents = [], migration, version, rebalances, drains } = details as unknown as Details;
    // A restore makes a new agent, also under the name of one that has just moved.
    if (kind === 'agentsCreated' || kind === 'agentsRestoring') for (const made of agents) this.#movedMs.delete(made);
    if (kind === 'agentPlaced' && migration !== undefined && version === undefined) {
      if (this.#drainMoves.get(agent) === migration) this.#movedMs.delete(agent);
      else this.#movedMs.set(agent, this.#nowMs());
    }
    if (kind === 'migrationBegun' && drains) this.#drainMoves.set(agent, index);
    if (kind !== 'migrationBegun' || !rebalances) return;
    const agoMs = this.#nowMs() - (this.#movedMs.get(agent) ?? Number.NEGATIVE_INFINITY);
    if (agoMs >= sloppiness * this.#coolDownMs) return;
    const text = `entry ${index} moves ${agent} for the sake of balance ${Math.round(agoMs)} ms after its last move`;
    throw new Violation(this.name, `${text}, and it is to stay for ${this.#coolDownMs} ms`);
  }
}

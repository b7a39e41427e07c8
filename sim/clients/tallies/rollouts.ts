import type { Operation } from '../../../node/kernel/interface/operation.ts';
import type { Random } from '../../engine/random.ts';
import type { World } from '../../world/world.ts';

export interface TallyRolloutSettings {
  /** Mean time between two requests, ms. */
  everyMs: number;
}

/** Draws the operator; undefined in most runs, since a branch of another version is never merged. */
export const drawTallyRollouts = (random: Random): TallyRolloutSettings | undefined =>
  random.chance(0.2) ? { everyMs: random.pick([1_500, 6_000]) } : undefined;

/** Probability that the operator acts when a branch is found, shortly before its merge. */
const atMergeChance = 0.5;
const atMergeMsMax = 1_000;

/**
 * An operator who rolls out new versions of the tallies' code and takes them back. All versions behave alike, so the
 * guarantees of the tallies stay the same. Only the log shows whether a request took effect.
 */
export class TallyRollouts {
  readonly #world: World;
  readonly #random: Random;
  readonly #settings: TallyRolloutSettings;
  /** The types whose deployment was confirmed. */
  readonly #types: readonly string[];
  #untilMs = 0;
  #versions = 0;

  constructor(world: World, settings: TallyRolloutSettings, types: readonly string[]) {
    this.#world = world;
    this.#random = world.random.fork('tally rollouts');
    this.#settings = settings;
    this.#types = types;
  }

  /** Sends requests until `untilMs`. */
  begin(untilMs: number): void {
    this.#untilMs = untilMs;
    let seenIndex = 0;
    this.#world.watch({
      reported: (_node, { kind, index }) => {
        if (kind !== 'branchFound' || index <= seenIndex) return;
        seenIndex = index;
        if (!this.#random.chance(atMergeChance)) return;
        this.#world.timeline.after(this.#random.between(0, atMergeMsMax), () => this.#act());
      },
    });
    this.#next();
  }

  #next(): void {
    this.#world.timeline.after(this.#random.between(0, 2 * this.#settings.everyMs), () => {
      this.#act();
      if (this.#world.nowMs < this.#untilMs) this.#next();
    });
  }

  #act(): void {
    const random = this.#random;
    if (this.#types.length === 0) return;
    const agentType = random.pick(this.#types);
    const upgrade = { type: 'upgrade', agentType, settleMs: random.pick([20, 300, 2_000]) } as const;
    if (this.#versions > 0 && random.chance(0.4))
      return this.#ask({ ...upgrade, previous: true }, `goes back to the previous version of ${agentType}`);
    this.#ask({ ...upgrade, source: `simulated ${++this.#versions}` }, `rolls out a new version of ${agentType}`);
    if (!random.chance(0.4)) return;
    this.#world.timeline.after(random.between(0, upgrade.settleMs), () =>
      this.#ask({ type: 'cancelUpgrade', agentType }, `takes the rollout of ${agentType} back`),
    );
  }

  #ask(operation: Operation, what: string): void {
    const world = this.#world;
    if (world.nowMs >= this.#untilMs || world.running.length === 0) return;
    world.act('fault', 'world', `an operator ${what}`);
    world.request(this.#random.pick(world.running), operation);
  }
}

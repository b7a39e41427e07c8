import type { Operation } from '../../../node/core/interface/operation.ts';
import type { Random } from '../../engine/random.ts';
import { signingKey } from '../../world/keys.ts';
import type { World } from '../../world/world.ts';
import type { Participant } from '../participant.ts';

export interface KeyChangeSettings {
  /** Longest pause between two requests, ms. */
  everyMsMax: number;
}

/** A third of the runs change keys. */
export const drawKeyChanges = (random: Random): KeyChangeSettings | undefined =>
  random.chance(1 / 3) ? { everyMsMax: random.pick([300, 2_000, 6_000]) } : undefined;

/**
 * An operator who rotates both keys and retires signing keys, without waiting for any answer. Network keys are left to
 * retire by themselves, since doing it at once is meant to lock out the nodes that are away.
 */
export class KeyChanges implements Participant {
  readonly #world: World;
  readonly #settings: KeyChangeSettings;
  readonly #random: Random;
  #made = 0;

  constructor(world: World, settings: KeyChangeSettings) {
    this.#world = world;
    this.#settings = settings;
    this.#random = world.random.fork('key changes');
  }

  /** Asks until `untilMs`. */
  begin(untilMs: number): void {
    this.#world.timeline.after(this.#random.between(0, this.#settings.everyMsMax), () => {
      const { running, nowMs } = this.#world;
      if (nowMs >= untilMs) return;
      if (running.length > 0) this.#world.request(this.#random.pick(running), this.#next());
      this.begin(untilMs);
    });
  }

  #next(): Operation {
    if (this.#random.chance(0.6)) return { type: 'rotateKey', kind: 'network' };
    if (this.#random.chance(0.3)) return { type: 'retireKeys', kind: 'signing' };
    return { type: 'rotateKey', kind: 'signing', publicKey: signingKey(++this.#made) };
  }
}

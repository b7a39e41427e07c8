import type { Operation } from '../../../node/kernel/interface/operation.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import type { Random } from '../../engine/random.ts';
import type { Participant } from '../../harness/actor.ts';
import { joinKeys } from '../../world/credentials.ts';
import { signingKey } from '../../world/keys.ts';
import type { World } from '../../world/world.ts';

export interface KeyChangeSettings {
  /** Longest pause between two requests, ms. */
  everyMsMax: number;
  /** Whether the operator also retires network keys, which locks out the members that are away. */
  retiresNetwork?: boolean;
  /** Whether the operator also replaces the join key. */
  replacesJoinKey?: boolean;
}

/** A third of the runs change keys. */
export function drawKeyChanges(random: Random): KeyChangeSettings | undefined {
  if (!random.chance(1 / 3)) return undefined;
  return {
    everyMsMax: random.pick([300, 2_000, 6_000]),
    retiresNetwork: random.chance(1 / 3),
    replacesJoinKey: random.chance(0.5),
  };
}

/**
 * An operator who rotates and retires keys, without waiting for any answer. After a retirement of network keys, it
 * restarts each member that is refused with the newest key file, as the member's log advises.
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
    if (this.#settings.replacesJoinKey && this.#random.chance(0.2) && this.#world.credentials.hasJoinKey)
      return { type: 'rotateKey', kind: 'join', publicKey: joinKeys.second };
    if (this.#settings.retiresNetwork && this.#random.chance(0.3)) {
      this.#world.keys.restartMember = (node) => this.#restart(node);
      return { type: 'retireKeys', kind: 'network' };
    }
    if (this.#random.chance(0.6)) return { type: 'rotateKey', kind: 'network' };
    if (this.#random.chance(0.3)) return { type: 'retireKeys', kind: 'signing' };
    return { type: 'rotateKey', kind: 'signing', publicKey: signingKey(++this.#made) };
  }

  #restart(node: NodeId): void {
    if (this.#world.host(node).state !== 'running') return;
    this.#world.act('mend', node, 'gets the newest key file');
    this.#world.crash(node);
    this.#world.restart(node);
  }
}

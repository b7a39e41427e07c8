import type { EffectOf } from '../../../node/kernel/interface/effect.ts';
import type { Event } from '../../../node/kernel/interface/event.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { type Checker, Violation } from '../../engine/checker.ts';
import { Contacts } from '../../oracle/contacts.ts';

/** Longer than the decision on a dead member takes after the last accusation, ms. */
const contactMsMin = 3_000;

interface Watched {
  nowMs(): number;
  /** When the entry with this index was proposed, ms. */
  proposedMs(index: number): number;
  leader(): NodeId | undefined;
  /** Whether the leader watches every member, as it does in a small cluster. */
  watchesAll(): boolean;
}

/**
 * A member that answers the leader all the time is not declared dead, even if all others accuse it: the leader knows
 * better.
 */
export class HeardAlive implements Checker {
  readonly name = 'anytime-heard-alive';
  readonly #world: Watched;
  readonly #contacts: Contacts;
  #index = 0;

  constructor(world: Watched) {
    this.#world = world;
    // A node that hears nobody sends none of these.
    this.#contacts = new Contacts(world.nowMs, ['probeAck', 'appendReply']);
  }

  happened(node: NodeId, event: Event): void {
    this.#contacts.happened(node, event);
  }

  /** The leader is nearly always the first to apply an entry. */
  reported(leader: NodeId, { index, kind, details }: EffectOf<'report'>['report']): void {
    if (index <= this.#index) return;
    this.#index = index;
    if (kind !== 'memberDead' || leader !== this.#world.leader() || !this.#world.watchesAll()) return;
    const { node } = details as { node: NodeId };
    const sinceMs = this.#contacts.sinceMs(leader, node);
    if (sinceMs === undefined) return;
    const forMs = this.#world.proposedMs(index) - sinceMs;
    if (forMs < contactMsMin) return;
    const text = `entry ${index} declares ${node} dead, which has answered ${leader} for ${Math.round(forMs)} ms`;
    throw new Violation(this.name, text);
  }
}

import type { Report } from '../../node/core/interface/effect.ts';
import type { Results } from '../../node/core/interface/operation.ts';
import type { NodeId } from '../../node/core/wire/message.ts';
import type { Observer } from '../engine/checker.ts';
import type { Random } from '../engine/random.ts';
import type { World } from '../world/world.ts';

/** Pause of a sender after a refusal, ms, as in production. */
const pauseMs = 1_000;
/** Longest time that the receiver takes for a batch, ms. */
const deliveryMsMax = 300;
/** Probability that the receiver accepts only a part of a batch. */
const partChance = 0.3;

/**
 * The senders of the webhook, one in each process. A sender reads the backlog while its node leads, delivers the events
 * and reports its progress. It may end between the two, or learn late that its node no longer leads.
 */
export class WebhookSenders implements Observer {
  readonly #world: World;
  readonly #random: Random;
  readonly #leader: () => NodeId | undefined;
  readonly #deliver: (event: Report) => void;
  /** The senders that are at work. `hasNews`: the backlog may have grown since it was last read. */
  readonly #senders = new Map<NodeId, { hasNews: boolean }>();

  constructor(world: World, leader: () => NodeId | undefined, deliver: (event: Report) => void) {
    this.#world = world;
    this.#random = world.random.fork('webhook');
    this.#leader = leader;
    this.#deliver = deliver;
  }

  reported(node: NodeId, { index, kind }: Report): void {
    if (index === 0 || kind === 'kvChanged' || node !== this.#leader()) return;
    const isIdle = !this.#senders.has(node);
    const sender = this.#senders.get(node) ?? { hasNews: true };
    sender.hasNews = true;
    this.#senders.set(node, sender);
    if (isIdle) this.#next(node, sender, 0);
  }

  ended(node: NodeId): void {
    this.#senders.delete(node);
  }

  /** `through`: index of the last event that was delivered and is not recorded yet; 0: none. */
  #next(node: NodeId, sender: { hasNews: boolean }, through: number): void {
    const world = this.#world;
    if (this.#senders.get(node) !== sender) return;
    if (through === 0 && (!sender.hasNews || node !== this.#leader())) return void this.#senders.delete(node);
    sender.hasNews = false;
    world.request(node, { type: 'webhookNext', through, isGivenUp: false }, ({ outcome }) => {
      if (outcome?.ok !== true) {
        sender.hasNews = true;
        return world.timeline.after(pauseMs, () => this.#next(node, sender, node === this.#leader() ? through : 0));
      }
      const { events } = outcome.result as Results['webhookNext'];
      const isPart = events.length > 0 && this.#random.chance(partChance);
      const accepted = isPart ? events.slice(0, 1 + this.#random.below(events.length)) : events;
      for (const event of accepted) this.#deliver(event);
      const tookMs = accepted.length === 0 ? 0 : this.#random.between(0, deliveryMsMax);
      world.timeline.after(tookMs, () => this.#next(node, sender, accepted.at(-1)?.index ?? 0));
    });
  }
}

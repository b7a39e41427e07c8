import type { Report } from '../../../node/kernel/interface/effect.ts';
import type { Results } from '../../../node/kernel/interface/operation.ts';
import type { EventLevel } from '../../../node/kernel/model/event-codes.ts';
import type { NodeId } from '../../../node/kernel/wire/message.ts';
import { modules } from '../../../node/modules.ts';
import { type Checker, type Observer, Violation } from '../../engine/checker.ts';
import type { Random } from '../../engine/random.ts';
import { settleWithinMs } from '../../harness/run.ts';
import type { Workload } from '../../harness/workload.ts';
import type { World } from '../../world/world.ts';

/** Pause of a sender after a refusal or a failed delivery, ms. */
const pauseMs = 1_000;
/** Longest time that the receiver takes for a batch, ms. */
const deliveryMsMax = 300;
/** Probability that the receiver accepts only a part of a batch. */
const partChance = 0.3;
/** Time for which the receiver is up between two outages, ms. */
const upMs = 5_000;

interface Sender {
  /** Whether the backlog may have grown since it was last read. */
  hasNews: boolean;
}

/**
 * The senders of the webhook, one in each process. A sender reads the backlog while its node believes that it leads,
 * delivers the events and reports its progress. Its process may end between the two.
 */
class WebhookSenders implements Observer {
  readonly #world: World;
  readonly #random: Random;
  readonly #deliver: (event: Report) => void;
  /** Length of the receiver's outages, ms. Without them the backlog is nearly always empty when a snapshot is taken. */
  readonly #outageMs: number;
  /** The senders that are at work. */
  readonly #senders = new Map<NodeId, Sender>();

  constructor(world: World, deliver: (event: Report) => void) {
    this.#world = world;
    this.#random = world.random.fork('webhook');
    this.#deliver = deliver;
    this.#outageMs = this.#random.pick([0, 3_000, 15_000, 15_000]);
  }

  reported(node: NodeId, { index, kind }: Report): void {
    if (index === 0 || kind === 'kvChanged' || !this.#leads(node)) return;
    const isIdle = !this.#senders.has(node);
    const sender = this.#senders.get(node) ?? { hasNews: true };
    sender.hasNews = true;
    this.#senders.set(node, sender);
    if (isIdle) this.#next(node, sender, 0);
  }

  ended(node: NodeId): void {
    this.#senders.delete(node);
  }

  #leads(node: NodeId): boolean {
    return this.#world.host(node).node?.leader?.()?.id === node;
  }

  /** `through`: index of the last event that was delivered and is not recorded yet; 0: none. */
  #next(node: NodeId, sender: Sender, through: number): void {
    const world = this.#world;
    if (this.#senders.get(node) !== sender) return;
    if (!this.#leads(node) || (through === 0 && !sender.hasNews)) return void this.#senders.delete(node);
    sender.hasNews = false;
    const tryAgain = (unrecorded: number): void => {
      sender.hasNews = true;
      world.timeline.after(pauseMs, () => this.#next(node, sender, unrecorded));
    };
    world.request(node, { type: 'webhookNext', through, isGivenUp: false }, ({ outcome }) => {
      if (outcome?.ok !== true) return tryAgain(through);
      const { events } = outcome.result as Results['webhookNext'];
      if (events.length === 0) return this.#next(node, sender, 0);
      const last = this.#post(events);
      if (last === undefined) return tryAgain(0);
      world.timeline.after(this.#random.between(0, deliveryMsMax), () => this.#next(node, sender, last.index));
    });
  }

  /** Returns the last event that the receiver accepted. */
  #post(events: readonly Report[]): Report | undefined {
    if (this.#world.nowMs % (upMs + this.#outageMs) >= upMs) return undefined;
    const accepted = this.#random.chance(partChance) ? events.slice(0, 1 + this.#random.below(events.length)) : events;
    for (const event of accepted) this.#deliver(event);
    return accepted.at(-1);
  }
}

/** The events of the log that the manual says are not sent. */
const neverSent: ReadonlySet<string> = new Set(['kvChanged', 'webhookFailing']);

/**
 * The receiver of the webhook gets every event of its level from the moment when the webhook was turned on: at least
 * once, as the nodes reported it, and for the first time in the order of the log.
 */
export class Notified implements Checker {
  readonly name = 'eventually-notified';
  readonly #level: EventLevel;
  /** By index, the texts of the events that the nodes reported, and of those that the receiver got. */
  readonly #reported = new Map<number, string>();
  readonly #received = new Map<number, string>();
  #turnedOnIndex = Number.POSITIVE_INFINITY;
  #receivedIndex = 0;

  constructor(level: EventLevel) {
    this.#level = level;
  }

  reported(_node: NodeId, { index, kind, text }: Report): void {
    if (kind === 'webhookChanged') this.#turnedOnIndex = Math.min(this.#turnedOnIndex, index);
    if (index > 0 && this.#isWanted(kind)) this.#reported.set(index, text);
  }

  received({ index, kind, text }: Report): void {
    if (!this.#isWanted(kind))
      throw new Violation(this.name, `the receiver got event ${index} (${kind}), which is not for it`);
    if (index < this.#receivedIndex && !this.#received.has(index))
      throw new Violation(this.name, `the receiver got event ${index} first after event ${this.#receivedIndex}`);
    this.#receivedIndex = Math.max(index, this.#receivedIndex);
    this.#received.set(index, text);
  }

  /** Whether the webhook is on, and the receiver has got the last event that a node has reported. */
  get isUpToDate(): boolean {
    const dueIndex = Math.max(0, ...this.#due().map(([index]) => index));
    return Number.isFinite(this.#turnedOnIndex) && this.#receivedIndex >= dueIndex;
  }

  finish(): void {
    for (const [index, text] of this.#due()) {
      const received = this.#received.get(index);
      if (index > this.#receivedIndex || received === text) continue;
      const what = received === undefined ? 'never got' : `got "${received}" for`;
      throw new Violation(this.name, `the receiver ${what} event ${index}: ${text}`);
    }
  }

  #due(): [index: number, text: string][] {
    return [...this.#reported].filter(([index]) => index >= this.#turnedOnIndex);
  }

  #isWanted(kind: string): boolean {
    return !neverSent.has(kind) && modules.isAtLeast(kind, this.#level);
  }
}

export const webhookWorkload: Workload = {
  start({ world, plan }) {
    if (plan.settings?.webhookLevel === undefined) return undefined;
    const notified = new Notified(plan.settings.webhookLevel);
    return {
      checkers: [notified],
      observers: [new WebhookSenders(world, (event) => notified.received(event))],
      judge: () =>
        world.runUntil(() => notified.isUpToDate, settleWithinMs, 'that the webhook has all events', notified.name),
    };
  },
};

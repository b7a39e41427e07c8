import type { HomeFrame, SiteFrame } from '../../node/features/sites/link/frames.ts';
import type { Effect, Report } from '../../node/kernel/interface/effect.ts';
import type { NodeId } from '../../node/kernel/wire/message.ts';
import { fromBytes, fromJson } from '../../node/lib/text.ts';
import { home, onEntry } from '../checkers/anytime/sites/sites-checker.ts';
import type { SitesWorld } from './sites-world.ts';

/** Critical moments between home and a site. Each entry of either log about a move is a `move step`. */
export type Moment =
  | 'intent accepted'
  | 'intent sent'
  | 'intent applied'
  | 'events sent'
  | 'call answered'
  | 'move step'
  | 'move to a site committed';

/** Called with the name of the site concerned, in the middle of a step: what follows is to be scheduled. */
export type OnMoment = (site: string) => void;

/** Tells faults about the next critical moment of a kind. */
export class SitesMoments {
  readonly #all: SitesWorld;
  #watches: { moment: Moment; onMoment: OnMoment }[] = [];

  constructor(all: SitesWorld) {
    this.#all = all;
    for (const { name, world } of all.clusters) {
      world.watch({
        ...onEntry((report) => this.#onEntry(name, report)),
        did: (node, effect) => this.#onEffect(node, effect),
      });
    }
  }

  next(moment: Moment, onMoment: OnMoment): void {
    this.#watches.push({ moment, onMoment });
  }

  #onEntry(cluster: string, { kind, details: { site, intentId, move, direction } }: Report): void {
    const name = cluster === home ? site : cluster;
    if (typeof name !== 'string') return;
    if (move !== undefined) this.#notify('move step', name);
    if (kind === 'siteMoveCommitted' && direction === 'out') this.#notify('move to a site committed', name);
    if (kind === 'intentAccepted') this.#notify('intent accepted', name);
    if (intentId !== undefined && cluster !== home) this.#notify('intent applied', name);
  }

  #onEffect(node: NodeId, effect: Effect): void {
    if (effect.type !== 'sendFrame' || this.#watches.length === 0) return;
    const name = this.#all.lineOf(node, effect.link)?.name;
    if (name === undefined) return;
    const frame = fromJson(fromBytes(effect.bytes)) as HomeFrame | SiteFrame;
    if (frame.type === 'receipt' && frame.receipt.intents.length > 0) this.#notify('intent sent', name);
    if (frame.type === 'account' && frame.account.events.length > 0) this.#notify('events sent', name);
    if (frame.type === 'answer') this.#notify('call answered', name);
  }

  #notify(moment: Moment, site: string): void {
    const due = this.#watches.filter((watch) => watch.moment === moment);
    this.#watches = this.#watches.filter((watch) => watch.moment !== moment);
    for (const { onMoment } of due) onMoment(site);
  }
}

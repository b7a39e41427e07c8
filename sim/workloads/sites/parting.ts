import type { Operation, Outcome } from '../../../node/kernel/interface/operation.ts';
import type { AgentView } from '../../../node/kernel/interface/views.ts';
import { Violation } from '../../engine/checker.ts';
import type { Parted } from './checkers/links.ts';
import { onEntry } from './checkers/sites-checker.ts';
import type { Cluster, SitesWorld } from './sites-world.ts';

/** Repeats a request until its outcome is known. */
type Send = (cluster: Cluster, operation: Operation, done?: (outcome: Outcome) => void) => void;

/**
 * The operators who end the tie between home and a site, and clean up afterwards as `docs/extend/sites.md` tells them to. Only
 * one site parts in a run: with sealed copies at two former sites, no view would say which of them is the later one.
 */
export class Parting {
  readonly #all: SitesWorld;
  readonly #send: Send;
  /** The agents of which home has said that it keeps a sealed copy. No other copy at home may need a decision. */
  readonly #unconfirmed = new Set<string>();
  /** The agents whose sealed copy the site has dropped. */
  readonly #droppedAtSite = new Set<string>();
  #site: Cluster | undefined;

  constructor(all: SitesWorld, send: Send) {
    this.#all = all;
    this.#send = send;
    all.home.world.watch(
      onEntry(({ kind, details }) => kind === 'siteMoveUnconfirmed' && this.#onUnconfirmed(String(details['agent']))),
    );
  }

  /** A cancellation of the move arrives now, too late. It must not run home's copy: the site may be running the agent. */
  #onUnconfirmed(agent: string): void {
    const { home } = this.#all;
    this.#unconfirmed.add(agent);
    const expectRefusal = ({ ok }: Outcome): void => {
      if (ok) throw new Violation('anytime-parted', `home accepted a late cancellation of the move of ${agent}`);
    };
    const cancellation = { type: 'cancelMigration', agent, unseal: false } as const;
    home.world.timeline.after(0, () => this.#send(home, cancellation, expectRefusal));
  }

  /** The site that parts, from the first request on. */
  get site(): Cluster | undefined {
    return this.#site;
  }

  /** An agent that a site has when it parts is no longer home's. */
  ownerOf(agent: string): Cluster {
    return this.#site?.ledger.agents.has(agent) ? this.#site : this.#all.home;
  }

  /** Whether the site that parts has the agent, or has had a sealed copy of it until the clean-up. */
  wasAtSite(agent: string): boolean {
    return this.ownerOf(agent) !== this.#all.home || this.#droppedAtSite.has(agent);
  }

  /** A later request concerns the site of the first one, so a removal and a departure can cross. */
  begin(type: 'siteRemove' | 'homeLeave', wanted: Cluster): void {
    const { home } = this.#all;
    this.#site ??= wanted;
    const { name } = this.#site;
    home.world.act('fault', 'world', type === 'siteRemove' ? `home removes ${name}` : `${name} leaves its home`);
    if (type === 'siteRemove') this.#send(home, { type, site: name });
    else this.#send(this.#site, { type });
  }

  /**
   * Completes the parting after the faults, when every request has its answer. The sealed copies are decided last:
   * until both sides have parted and the moves have ended, a directive that is under way may still unseal one.
   */
  complete(parted: Parted, agents: readonly string[], haveMovesEnded: () => boolean, withinMs: number): void {
    const site = this.#site;
    if (site === undefined) return;
    const { home } = this.#all;
    const { name } = site;
    const awaitThat = (what: string, holds: () => boolean): number =>
      home.world.runUntil(holds, withinMs, what, 'eventually-agreed');
    awaitThat(`${name} without a home`, () => parted.atSites.has(name));
    // The word that a site has left is sent once, and may be lost.
    if (!parted.atHome.has(name)) this.#all.outcomeOf(home, { type: 'siteRemove', site: name });
    awaitThat(`the end of ${name} at home, and of all moves`, () => parted.atHome.has(name) && haveMovesEnded());
    for (const agent of agents) this.#decide(site, agent);
  }

  /** Drops a sealed copy of an agent that runs on the other side, and otherwise runs one of the sealed copies. */
  #decide(site: Cluster, agent: string): void {
    const all = this.#all;
    const copies = [all.home, site].flatMap((cluster) => {
      const outcome = all.outcomeOf(cluster, { type: 'agent', agent, consistency: 'leader' });
      if (!outcome.ok) return [];
      const isOrphaned = (outcome.result as AgentView).sealed?.isOrphaned === true;
      return { cluster, isOrphaned: isOrphaned && (cluster === site || this.#unconfirmed.has(agent)) };
    });
    const orphans = copies.filter(({ isOrphaned }) => isOrphaned);
    if (orphans.length === 0) return;
    const kept = orphans.length === copies.length ? site.world.random.fork(agent).pick(orphans) : undefined;
    for (const copy of orphans) {
      if (copy !== kept && copy.cluster === site) this.#droppedAtSite.add(agent);
      all.home.world.act(
        'mend',
        'world',
        `${copy.cluster.name} ${copy === kept ? 'runs' : 'drops'} its sealed ${agent}`,
      );
      all.outcomeOf(copy.cluster, { type: copy === kept ? 'cancelMigration' : 'delete', agent });
    }
  }
}

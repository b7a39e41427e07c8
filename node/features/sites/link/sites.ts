import type { EventOf } from '../../../kernel/interface/event.ts';
import { HomeLink, type HomeLinkInit } from './home-link.ts';
import { MoveController } from './move-controller.ts';
import { SiteAccounts } from './site-accounts.ts';
import { SiteLinks } from './site-links.ts';

/** The parts of a node that deal with remote sites. A cluster may be a home and a site at once. */
export class Sites {
  readonly home: HomeLink;
  readonly links: SiteLinks;
  readonly accounts: SiteAccounts;
  readonly #moves: MoveController;

  constructor(init: HomeLinkInit) {
    const { context, decisions, ask } = init;
    this.home = new HomeLink(init);
    this.links = new SiteLinks(context, decisions.state, ask);
    this.accounts = new SiteAccounts(context, decisions);
    this.#moves = new MoveController(init);
  }

  /** Called after every event, and again after what it has led to. */
  reconcile(): void {
    this.home.reconcile();
    this.links.reconcile();
    this.#moves.reconcile();
  }

  tick(): void {
    this.links.tick();
    this.accounts.tick();
  }
}

/** Handlers of the events about links. Each part ignores the links that are not its own. */
export const linkEvents = ({ home, links }: Sites) => ({
  linkOpened: ({ link }: EventOf<'linkOpened'>) => home.onOpened(link),
  linkAccepted: ({ link, siteId }: EventOf<'linkAccepted'>) => links.onAccepted(link, siteId),
  linkFrame({ link, bytes }: EventOf<'linkFrame'>) {
    home.onFrame(link, bytes);
    links.onFrame(link, bytes);
  },
  linkClosed({ link, reason }: EventOf<'linkClosed'>) {
    home.onClosed(link, reason);
    links.onClosed(link);
  },
});

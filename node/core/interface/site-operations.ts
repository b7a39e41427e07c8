import type { NamedRequest } from '../model/asked-before.ts';
import type { Account, Receipt, SiteCall } from '../model/sites/account.ts';
import type { Allowance } from '../model/sites/allowance.ts';
import type { HomeContact, HomeView } from '../model/sites/home.ts';
import type { IntentView, Order } from '../model/sites/intent.ts';
import type { OfLink, SiteInvitation, SiteKey, SiteRedemption, SiteView } from '../model/sites/site.ts';
import type { Fields } from '../primitives/plain-json.ts';
import type { NodeId } from '../wire/message.ts';

type Read = { consistency?: 'linearizable' | 'leader' | 'stale' };

export type SiteOperation =
  // At home.
  /** Replaces an unused invitation of the same name. `validMs` is a duration, so that only the leader's clock counts. */
  | { type: 'siteInvite'; invitation: SiteInvitation; validMs: number }
  | { type: 'siteKey'; id: string; consistency: 'leader' }
  /** Pins the site to a key. The same key may repeat this. `checksOnly` changes nothing. */
  | ({ type: 'siteRedeem'; checksOnly?: boolean } & SiteRedemption)
  | ({ type: 'sites' } & Read)
  | ({ type: 'site'; site: string } & Read)
  /** Answered once home's log has the intent, also while the line is cut. */
  | ({ type: 'siteOrder'; site: string; order: Order } & NamedRequest)
  /** Removes a site or its invitation. Home's agents stay at the site, as its owner's. */
  | { type: 'siteRemove'; site: string }
  /**
   * Sends a request to the site's leader, again if it may be lost. `attempt` counts from 1: the entry node wants to be
   * told if this attempt does not leave home. `name`: the agent's name in the request.
   */
  | { type: 'siteCall'; site: string; call: SiteCall; ttlMs: number; attempt?: number; name?: string }
  /**
   * From the node that holds a link to the leader: what the site has sent. `replaces`: the site's `linkVersion`
   * when that node accepted the link.
   */
  | ({ type: 'siteAccount'; node: NodeId; account: Account; replaces: string; ttlMs: number } & OfLink)
  | { type: 'siteLeft'; siteId: string }
  // At a site.
  | { type: 'homeJoin'; home: HomeContact; allow?: Partial<Allowance> }
  /** With `siteId`, it is refused when the site has another home by then. */
  | { type: 'homeAddresses'; addresses: string[]; credentials?: string; siteId?: string }
  | ({ type: 'home' } & Read)
  | { type: 'homeAllow'; allow: Partial<Allowance> }
  /** Home's agents stay, as the owner's. */
  | { type: 'homeLeave' };

export interface SiteResults {
  siteInvite: SiteView;
  siteKey: SiteKey;
  siteRedeem: { site: string; cluster: string };
  sites: SiteView[];
  site: SiteView;
  siteOrder: { intent: IntentView };
  /** `agents`: those that stay at the site, as of its last account. */
  siteRemove: { site: string; agents: string[] };
  /** `value` is as the site sent it: the caller has to check it. */
  siteCall: { value: Fields };
  /** `replaced`: the link is not the site's present one. */
  siteAccount: { receipt: Receipt } | { end: 'replaced' | 'removed' };
  siteLeft: Record<string, never>;
  homeJoin: HomeView;
  homeAddresses: HomeView;
  home: HomeView;
  homeAllow: HomeView;
  homeLeave: { site: string; agents: string[] };
}

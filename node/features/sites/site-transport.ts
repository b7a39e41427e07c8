import type { SiteInvitation } from '../../lib/site-invitation-text.ts';

/** Why a cluster has not become a site. `refused`: home has proved its key, and `reason` is the code of its error. */
export interface JoinFailure {
  kind: 'refused' | 'foreign' | 'proxy' | 'unreachable';
  reason: string;
}

/** What a site keeps of its home, in the form that the core passes back to the transport with each dial. */
export interface Redeemed {
  credentials: string;
  addresses: string[];
}

/** What the HTTP API needs of the transport between home and its sites. */
export interface SiteTransport {
  /** Where sites may reach this cluster; with a relay, the ports of the API are left out. */
  addresses(relay: string | undefined): string[];
  /** Says why this node cannot wait at a relay; undefined if it can. */
  tryRelay(relay: string, cluster: string): Promise<string | undefined>;
  /** Calls home, and has it accept the key with this seed for the invitation. */
  redeem(invitation: SiteInvitation, siteKey: string): Promise<Redeemed | JoinFailure>;
}

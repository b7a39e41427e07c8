import type { NamedRequest } from '../../../agents/model/asked-before.ts';
import type { NodeId } from '../../../kernel/wire/message.ts';
import type { SiteEvent, SiteLoad, SiteStatus } from './account.ts';
import type { IntentView, Order, PendingIntent } from './intent.ts';
import type { NamedAgent } from './move.ts';

/** The keys of a site's link, as home keeps them. The core does not read them, and no view has them. */
export interface LinkKeys {
  /** Home's cluster as the invitation names it. The site goes on calling that id when a restore gives home another one. */
  homeCluster: string;
  /** The secret by which home proves itself to this site. */
  homeKey: string;
  /** Where the site and home meet when neither can reach the other. */
  relay?: string | undefined;
  /** The key that the site is pinned to; undefined until the invitation is used. */
  publicKey?: string | undefined;
}

/** An invitation as an operator asks for it. Home never stores the secret. */
export interface SiteInvitation extends Pick<LinkKeys, 'homeKey' | 'relay'> {
  /** Becomes the id of the site. A later site of the same name has another id. */
  id: string;
  site: string;
  /** SHA-256 of the secret, in hexadecimal. */
  secretHash: string;
  invitedBy: string;
}

/** A site as home's log has it, from its invitation on. Times are the wall clock of home's leader, ms since 1970. */
export interface Site extends Readonly<LinkKeys> {
  readonly name: string;
  readonly id: string;
  readonly secretHash: string;
  readonly invitedBy: string;
  readonly expiresMs: number;
  /** The site's cluster, once it has connected. */
  readonly cluster?: string | undefined;
  /** The present link: the node that holds it, and the account that `status` is from. Undefined while the line is cut. */
  readonly link?: { readonly node: NodeId; readonly id: string; readonly serial: number } | undefined;
  /** When the site was invited, joined, connected, was last heard before a cut, or left. */
  readonly sinceMs: number;
  readonly hasLeft?: boolean | undefined;
  /** Number of the last intent that has its outcome. The pending intents have the numbers that follow. */
  readonly settled: number;
  readonly pending: readonly PendingIntent[];
  /** The latest settled intents, oldest first. */
  readonly history: readonly IntentView[];
  /** Number of the last event of the site that this log has reported, or reported as lost. */
  readonly eventsSettled: number;
  readonly status?: SiteStatus | undefined;
  /** The agents there that have a name of their own at home, and the groups that home has ordered there. */
  readonly named?: readonly NamedAgent[] | undefined;
  readonly ordered?: readonly { group: string; type: string }[] | undefined;
}

/** Changes whenever a link of the site is recorded or cut. */
export const linkVersion = (site: Site | undefined): string => site?.link?.id ?? `none since ${site?.sinceMs ?? 0}`;

/** A removed site keeps its keys, so that home can tell it of the removal on an authenticated link. */
export type RemovedSite = Pick<Site, 'name' | 'id' | 'secretHash' | keyof LinkKeys>;

export const siteStates = ['invited', 'expired', 'connected', 'autonomous', 'left'] as const;
export type SiteState = (typeof siteStates)[number];

export function stateOfSite({ publicKey, expiresMs, hasLeft, link }: Site, atMs: number): SiteState {
  if (publicKey === undefined) return atMs < expiresMs ? 'invited' : 'expired';
  if (hasLeft) return 'left';
  return link === undefined ? 'autonomous' : 'connected';
}

export interface SiteView extends Pick<Site, 'name' | 'id' | 'cluster' | 'invitedBy' | 'expiresMs' | 'sinceMs'> {
  state: SiteState;
  /** Name of the node of home that holds the link. */
  via: string | undefined;
  /** As of the last account. */
  status: SiteStatus | undefined;
  /** Known to the leader, while the site is connected. */
  load: SiteLoad | undefined;
  /** Number of intents without an outcome. */
  pending: number;
  /** The latest intents, oldest first. */
  intents: IntentView[];
}

/** What a node of home needs to answer a site that dials. All of the site is undefined when home does not know it. */
export interface SiteKey extends Partial<Omit<LinkKeys, 'homeCluster'>> {
  /** The cluster that this site calls, or the present one. */
  cluster: string;
  site?: string | undefined;
  /** The leader's clock, ms since 1970. */
  nowMs: number;
}

/** A site's attempt to use its invitation. `secretHash`: of the secret that the site showed. */
export interface SiteRedemption {
  id: string;
  secretHash: string;
  publicKey: string;
}

/** Names the link that a command is derived from: the command is refused when another link has replaced it. */
export interface OfLink {
  siteId: string;
  link: string;
}

/** Commands of home's log. Those that follow from an account take effect once by their numbers. */
export type SiteCommand =
  | { kind: 'siteInvite'; invitation: SiteInvitation; validMs: number; homeCluster: string }
  | ({ kind: 'siteRedeem' } & SiteRedemption)
  | { kind: 'siteRemove'; site: string }
  | { kind: 'siteLeft'; siteId: string }
  /** `origin`: the start of the leader that proposed the command; with the log index it makes the intent's id. */
  | ({ kind: 'intentAccept'; site: string; order: Order; origin: string } & NamedRequest)
  | ({ kind: 'siteLink'; node: NodeId; cluster: string; eventsFrom: number } & OfLink)
  | ({ kind: 'siteCut'; sinceMs: number } & OfLink)
  | ({ kind: 'intentSettle' } & Pick<IntentView, 'id' | 'outcome' | 'reason'> & OfLink)
  /** The site has applied intents that this log has lost: the pending ones get numbers above its cursor. */
  | ({ kind: 'intentsRenumber'; cursor: number } & OfLink)
  | ({ kind: 'siteEvent'; number: number; event: SiteEvent } & OfLink)
  | ({ kind: 'siteEventsLost'; through: number } & OfLink)
  | ({ kind: 'siteStatus'; serial: number; status: SiteStatus } & OfLink);

/** Whether the site has used its invitation, and has not left since. */
export const isJoined = ({ publicKey, hasLeft }: Site): boolean => publicKey !== undefined && hasLeft !== true;

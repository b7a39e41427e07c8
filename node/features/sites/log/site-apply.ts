import { isOtherContent, type NamedRequest } from '../../../agents/model/asked-before.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { type Applied, accepted, refuse, unreported } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import { accessErrors } from '../../access/errors.ts';
import { sitesErrors } from '../codes.ts';
import { type IntentView, type Order, orderText, type PendingIntent } from '../model/intent.ts';
import { siteLimits } from '../model/limits.ts';
import { isJoined, type Site, type SiteCommand, type SiteRedemption, stateOfSite } from '../model/site.ts';
import { sitesOf } from '../state.ts';

export type SiteCommandOf<K extends SiteCommand['kind']> = Extract<SiteCommand, { kind: K }> & { atMs: number };

/** Applies what operators decide about sites, at home. Deterministic, like `apply`. */
export const siteAppliers = {
  siteInvite(state: ClusterState, { invitation, validMs, homeCluster, atMs }: SiteCommandOf<'siteInvite'>): Applied {
    const sites = sitesOf(state);
    const { site: name, id, secretHash, homeKey, relay, invitedBy } = invitation;
    const known = sites.get(name);
    if (sites.withId(id) ?? sites.removedWithId(id)) return refuse(`an invitation with the id ${id} exists already`);
    if (known !== undefined && isJoined(known)) return { ok: false, error: sitesErrors.siteExists({ site: name }) };
    const isFull = sites.size >= siteLimits.sitesMax;
    const replaced = known ?? sites.values().find((site) => isFull && stateOfSite(site, atMs) === 'expired');
    if (replaced !== undefined) sites.remove(replaced);
    else if (isFull) return refuse(`there are ${siteLimits.sitesMax} sites and invitations; remove one`);
    const sinceMs = Math.floor(atMs);
    const expiresMs = sinceMs + validMs;
    const unused = { settled: 0, pending: [], history: [], eventsSettled: 0 };
    sites.set({ name, id, secretHash, homeCluster, homeKey, relay, invitedBy, expiresMs, sinceMs, ...unused });
    return accepted('siteInvited', `${invitedBy} invited the site ${name}`, { site: name, id, expiresMs, invitedBy });
  },

  siteRedeem(state: ClusterState, command: SiteCommandOf<'siteRedeem'>): Applied {
    const { id, publicKey, atMs } = command;
    const site = redeemable(state, command, atMs);
    if ('code' in site) return { ok: false, error: site };
    if (site.publicKey !== undefined) return unreported;
    sitesOf(state).set({ ...site, publicKey, sinceMs: Math.floor(atMs) });
    return accepted('siteJoined', `the site ${site.name} joined, invited by ${site.invitedBy}`, {
      site: site.name,
      id,
    });
  },

  siteRemove(state: ClusterState, { site: name }: SiteCommandOf<'siteRemove'>): Applied {
    const site = sitesOf(state).get(name);
    if (site === undefined) return { ok: false, error: errors.remoteSiteUnknown({ site: name }) };
    sitesOf(state).remove(site);
    state.names.forget();
    const agents = site.status?.agents.length ?? 0;
    const text = `the site ${name} is removed; ${agents} agents stay there, as its owner's`;
    return accepted('siteRemoved', text, { site: name, agents });
  },

  siteLeft(state: ClusterState, { siteId, atMs }: SiteCommandOf<'siteLeft'>): Applied {
    const site = sitesOf(state).withId(siteId);
    if (site === undefined || !isJoined(site)) return unreported;
    const open = site.pending.map((intent) => intentView(intent, 'unknown', 'the site has left'));
    const history = [...site.history, ...open].slice(-siteLimits.historyMax);
    const ended = { hasLeft: true, link: undefined, status: undefined, sinceMs: Math.floor(atMs) };
    sitesOf(state).set({ ...site, ...ended, pending: [], history, named: undefined, ordered: undefined });
    state.names.forget();
    const agents = site.status?.agents.length ?? 0;
    const text = `the site ${site.name} has left; ${agents} agents stay there, as its owner's`;
    return accepted('siteLeft', text, { site: site.name, agents });
  },

  intentAccept(state: ClusterState, command: SiteCommandOf<'intentAccept'>, index: number): Applied {
    const { site: name, request, contentHash } = command;
    const site = sitesOf(state).get(name);
    if (site === undefined) return { ok: false, error: errors.remoteSiteUnknown({ site: name }) };
    if (request === undefined) return queueIntent(state, site, command, index);
    const before = intentsOf(site).find((intent) => intent.request === request);
    if (before === undefined) return queueIntent(state, site, command, index);
    if (!isOtherContent(before.contentHash, contentHash)) return unreported;
    return { ok: false, error: errors.idReused({ id: request, what: 'another intent' }) };
  },
};

/** Gives an order the next number of its site. A site that is only invited gets its intents when it has joined. */
export function queueIntent(
  state: ClusterState,
  site: Site,
  { order, origin, atMs, request, contentHash }: { order: Order; origin: string; atMs: number } & NamedRequest,
  index: number,
): Applied {
  const { name, pending } = site;
  const { pendingMax, pendingLengthMax } = siteLimits;
  const full = (what: string, max: number): Applied => ({ ok: false, error: errors.backlogFull({ what, max }) });
  if (site.hasLeft) return refuse(`the site ${name} has left`);
  if (pending.length >= pendingMax) return full(`intents that wait for the site ${name}`, pendingMax);
  const { length } = JSON.stringify(order);
  const waiting = sitesOf(state)
    .values()
    .flatMap((each) => each.pending);
  if (waiting.reduce((sum, intent) => sum + intent.length, length) > pendingLengthMax)
    return full('characters of intents that wait for sites', pendingLengthMax);
  const id = `${origin}@${index}`;
  const number = site.settled + pending.length + 1;
  const text = orderText(order);
  const note = { id, number, kind: order.kind, text, index, acceptedMs: Math.floor(atMs), request, contentHash };
  sitesOf(state).set({ ...site, pending: [...pending, { ...note, order, length }] });
  return accepted('intentAccepted', `intent ${number} for ${name}: ${text}`, {
    site: name,
    intent: number,
    intentId: id,
  });
}

export const intentView = (
  { order: _order, length: _length, ...note }: PendingIntent,
  outcome: IntentView['outcome'],
  reason?: string,
): IntentView => ({ ...note, outcome, reason });

/** The intents that home remembers of a site, oldest first. */
export const intentsOf = ({ history, pending }: Site): IntentView[] => [
  ...history,
  ...pending.map((intent) => intentView(intent, 'pending')),
];

/** The site whose invitation a key may use, or has used, at this time of the leader's clock; otherwise the reason. */
export function redeemable(
  state: ClusterState,
  { id, secretHash, publicKey }: SiteRedemption,
  atMs: number,
): Site | ConclaveError {
  const sites = sitesOf(state);
  const site = sites.withId(id);
  const command = 'site invite';
  // Without the secret, a caller learns nothing of an invitation.
  if ((site ?? sites.removedWithId(id))?.secretHash !== secretHash)
    return accessErrors.invitationUnknown({ id, command });
  if (site === undefined) return accessErrors.invitationWithdrawn({ id, command });
  if (site.publicKey === publicKey && !site.hasLeft) return site;
  if (site.publicKey !== undefined) return accessErrors.invitationUsedUp({ id, uses: 1, command });
  if (atMs < site.expiresMs) return site;
  return accessErrors.invitationExpired({ id, agoS: Math.ceil((atMs - site.expiresMs) / 1_000), command });
}

import { isOtherContent, type NamedRequest } from '../../../agents/model/duplicate-requests.ts';
import { agentErrors } from '../../../agents/model/errors.ts';
import { type ConclaveError, errors } from '../../../kernel/model/errors.ts';
import { type Applied, accepted, refuse, unreported } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import { nameOf } from '../../../kernel/state/members.ts';
import { accessErrors } from '../../access/errors.ts';
import { sitesErrors } from '../codes.ts';
import { siteLimits } from '../limits.ts';
import {
  type DirectiveView,
  isJoined,
  type NamedAgent,
  type OfLink,
  type Order,
  orderText,
  type PendingDirective,
  type Site,
  type SiteAgent,
  type SiteCommand,
  type SiteRedemption,
  type SiteStatus,
  stateOfSite,
} from '../model.ts';
import { movesOf, sitesOf } from '../state.ts';

type SiteCommandOf<K extends SiteCommand['kind']> = Extract<SiteCommand, { kind: K }> & { atMs: number };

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
    if (site === undefined) return { ok: false, error: sitesErrors.remoteSiteUnknown({ site: name }) };
    sitesOf(state).remove(site);
    state.names.forget();
    const agents = site.status?.agents.length ?? 0;
    const text = `the site ${name} is removed; ${agents} agents stay there, as its owner's`;
    return accepted('siteRemoved', text, { site: name, agents });
  },

  siteLeft(state: ClusterState, { siteId, atMs }: SiteCommandOf<'siteLeft'>): Applied {
    const site = sitesOf(state).withId(siteId);
    if (site === undefined || !isJoined(site)) return unreported;
    const open = site.pending.map((intent) => directiveView(intent, 'unknown', 'the site has left'));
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
    if (site === undefined) return { ok: false, error: sitesErrors.remoteSiteUnknown({ site: name }) };
    if (request === undefined) return queueDirective(state, site, command, index);
    const before = directivesOf(site).find((intent) => intent.request === request);
    if (before === undefined) return queueDirective(state, site, command, index);
    if (!isOtherContent(before.contentHash, contentHash)) return unreported;
    return { ok: false, error: agentErrors.idReused({ id: request, what: 'another intent' }) };
  },
};

/** Gives an order the next number of its site. A site that is only invited gets its directives when it has joined. */
function queueDirective(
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

const directiveView = (
  { order: _order, length: _length, ...note }: PendingDirective,
  outcome: DirectiveView['outcome'],
  reason?: string,
): DirectiveView => ({ ...note, outcome, reason });

/** The directives that home remembers of a site, oldest first. */
export const directivesOf = ({ history, pending }: Site): DirectiveView[] => [
  ...history,
  ...pending.map((intent) => directiveView(intent, 'pending')),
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

/** Runs an applier only while the command's link is the current one of its site. */
const onLink =
  <C extends OfLink>(applier: (state: ClusterState, site: Site, command: C, index: number) => Applied) =>
  (state: ClusterState, command: C, index: number): Applied => {
    const site = sitesOf(state).withId(command.siteId);
    return site?.link?.id === command.link ? applier(state, site, command, index) : refuse('that link has ended');
  };

const outcomeEvents = { applied: 'intentApplied', refused: 'intentRefused' } as const;

/**
 * Applies what follows from the status reports of sites, at home. An entry has at most one event, since events are
 * named by their log index, so each outcome and each event of a site is a command of its own. Deterministic, like
 * `apply`.
 */
export const reportAppliers = {
  siteLink(state: ClusterState, command: SiteCommandOf<'siteLink'>): Applied {
    const { siteId, link: id, node, cluster, eventsFrom, atMs } = command;
    const site = sitesOf(state).withId(siteId);
    if (site === undefined || !isJoined(site)) return refuse('there is no such site');
    if (site.link?.id === id) return unreported;
    // A site that was restored or recovered has another cluster id, and may use the numbers of events again.
    const isRestored = site.cluster !== undefined && site.cluster !== cluster;
    const eventsSettled = isRestored ? Math.min(site.eventsSettled, eventsFrom - 1) : site.eventsSettled;
    const sinceMs = site.link === undefined ? Math.floor(atMs) : site.sinceMs;
    sitesOf(state).set({ ...site, link: { node, id, serial: 0 }, cluster, sinceMs, eventsSettled });
    if (site.link !== undefined && !isRestored) return unreported;
    const restored = isRestored ? '; it was restored, so some of its events may be missing or repeated' : '';
    const text = `the site ${site.name} is connected to ${nameOf(state, node)}${restored}`;
    return accepted('siteConnected', text, { site: site.name, node, ...(isRestored && { restored: true }) });
  },

  siteCut: onLink<SiteCommandOf<'siteCut'>>((state, site, { sinceMs }) => {
    sitesOf(state).set({ ...site, link: undefined, sinceMs });
    const text = `the site ${site.name} is autonomous: its line is cut, and intents wait for it`;
    return accepted('siteAutonomous', text, { site: site.name, sinceMs });
  }),

  intentSettle: onLink<SiteCommandOf<'intentSettle'>>((state, site, { id, outcome, reason }) => {
    const [intent, ...pending] = site.pending;
    if (intent?.id !== id) return refuse('that intent is not the next one');
    const { number, text } = intent;
    const history = [...site.history, directiveView(intent, outcome, reason)].slice(-siteLimits.historyMax);
    sitesOf(state).set({ ...site, settled: number, pending, history });
    const isKnown = outcome === 'applied' || outcome === 'refused';
    const what = isKnown ? `${site.name} ${outcome}` : `it is unknown whether ${site.name} applied`;
    return accepted(
      isKnown ? outcomeEvents[outcome] : 'intentUnknown',
      `${what} intent ${number} (${text})${reason === undefined ? '' : `: ${reason}`}`,
      { site: site.name, intent: number, intentId: id, ...(reason !== undefined && { reason }) },
    );
  }),

  intentsRenumber: onLink<SiteCommandOf<'intentsRenumber'>>((state, site, { cursor }) => {
    if (cursor <= site.settled) return refuse('the numbers are above the cursor already');
    const pending = site.pending.map((intent, at) => ({ ...intent, number: cursor + 1 + at }));
    sitesOf(state).set({ ...site, settled: cursor, pending });
    const lost = cursor - site.settled;
    const text = `${site.name} has had ${lost} intents that this log does not know; numbers go on from ${cursor + 1}`;
    return accepted('intentsRenumbered', text, { site: site.name, cursor, lost });
  }),

  siteEvent: onLink<SiteCommandOf<'siteEvent'>>((state, site, { number, event: { kind, text, agents, atMs } }) => {
    if (number !== site.eventsSettled + 1) return refuse('that event is not the next one');
    sitesOf(state).set({ ...site, eventsSettled: number });
    return accepted('siteEvent', `at ${site.name}: ${text}`, { site: site.name, number, event: kind, agents, atMs });
  }),

  siteEventsLost: onLink<SiteCommandOf<'siteEventsLost'>>((state, site, { through }) => {
    const from = site.eventsSettled + 1;
    if (through < from) return refuse('those events are settled');
    sitesOf(state).set({ ...site, eventsSettled: through });
    const text = `events ${from} to ${through} of ${site.name} are missing: the site no longer has them`;
    return accepted('siteEventsLost', text, { site: site.name, from, through });
  }),

  siteStatus: onLink<SiteCommandOf<'siteStatus'>>((state, site, { serial, status }) => {
    if (site.link === undefined || serial <= site.link.serial) return refuse('a later account came first');
    sitesOf(state).set({ ...site, link: { ...site.link, serial }, status, ...namesAfter(state, site, status) });
    return unreported;
  }),
};

/** Replaces the names of a site's agents. */
export function setNames(state: ClusterState, site: Site, named: readonly NamedAgent[]): void {
  sitesOf(state).set({ ...site, named });
  state.names.forget();
}

/** The names that a site keeps with this status. */
export function namesKept(state: ClusterState, { named = [] }: Site, status: SiteStatus): NamedAgent[] {
  const there = new Set(status.agents.map(({ id }) => id));
  return named.filter(({ id }) => there.has(id) || movesOf(state).openOf(id).length > 0);
}

/**
 * The names after a site's new status. An agent of a group that home has ordered there gets its name if that is free,
 * so a site can take no other names. A name is released when the agent is gone, but not during a move: the status may be
 * older than the agent's arrival.
 */
function namesAfter(state: ClusterState, site: Site, status: SiteStatus): Pick<Site, 'named' | 'ordered'> {
  const deployed = site.pending.flatMap(({ order }) =>
    order.kind === 'deploy' ? [{ group: order.group, type: order.agentType }] : [],
  );
  const reported = new Set(status.groups.map(({ group, type }) => `${group} ${type}`));
  const wanted = [...(site.ordered ?? []), ...deployed].filter(({ group, type }) => reported.has(`${group} ${type}`));
  const types = new Map(wanted.map(({ group, type }) => [group, type]));
  const kept = namesKept(state, site, status);
  const isNew = ({ id, type, group = '' }: SiteAgent): boolean =>
    types.get(group) === type && /^(.*)-\d+$/.exec(id)?.[1] === group && !state.isNameTaken(id);
  const added = new Map(status.agents.filter(isNew).map(({ id, type }) => [id, { id, type }]));
  if (kept.length < (site.named?.length ?? 0)) state.names.forget();
  return { named: [...kept, ...added.values()], ordered: [...types].map(([group, type]) => ({ group, type })) };
}

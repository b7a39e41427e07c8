import { type Applied, accepted, refuse, unreported } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import { nameOf } from '../../../kernel/state/member-name.ts';
import type { SiteAgent, SiteStatus } from '../model/account.ts';
import { siteLimits } from '../model/limits.ts';
import type { NamedAgent } from '../model/move.ts';
import type { OfLink, Site } from '../model/site.ts';
import { isJoined } from '../model/site.ts';
import { movesOf, sitesOf } from '../state.ts';
import { intentView, type SiteCommandOf } from './site-apply.ts';

/** Runs an applier only while the command's link is the present one of its site. */
const onLink =
  <C extends OfLink>(applier: (state: ClusterState, site: Site, command: C, index: number) => Applied) =>
  (state: ClusterState, command: C, index: number): Applied => {
    const site = sitesOf(state).withId(command.siteId);
    return site?.link?.id === command.link ? applier(state, site, command, index) : refuse('that link has ended');
  };

const outcomeEvents = { applied: 'intentApplied', refused: 'intentRefused' } as const;

/**
 * Applies what follows from the accounts of sites, at home. An entry has at most one event, since events are named by
 * their log index, so each outcome and each event of a site is a command of its own. Deterministic, like `apply`.
 */
export const siteAccountAppliers = {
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
    const history = [...site.history, intentView(intent, outcome, reason)].slice(-siteLimits.historyMax);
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
export function namesAfter(state: ClusterState, site: Site, status: SiteStatus): Pick<Site, 'named' | 'ordered'> {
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

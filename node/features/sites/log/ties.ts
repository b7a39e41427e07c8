import { whyClusterPaused } from '../../../agents/registry/availability.ts';
import { errors } from '../../../kernel/model/errors.ts';
import { type Applied, accepted } from '../../../kernel/state/applied.ts';
import type { ClusterState } from '../../../kernel/state/cluster-state.ts';
import { type BackupIndex, inBatches } from '../../backup/restore/restore-plan.ts';
import { backupOf } from '../../backup/state.ts';
import { siteLimits } from '../limits.ts';
import type { Home, PendingDirective, RemovedSite, Site } from '../model.ts';
import { HomeState, hasKeys, homeOf, SiteTable, sitesOf } from '../state.ts';

/** A piece of what a backup has about its cluster's sites, or about its home. */
export type RestoredTie =
  | { kind: 'site'; site: Omit<Site, 'link' | 'pending'> }
  | { kind: 'intent'; siteId: string; intent: PendingDirective }
  | { kind: 'removedSite'; site: RemovedSite }
  | { kind: 'home'; record: Home; agents: string[]; groups: string[]; types: string[]; eventsFrom: number };

export type TiesCommand = { kind: 'restoreTies'; id: string; ties: RestoredTie[] };

/** What connects a cluster with others. Only one cluster may have it, so a restore brings it back only on request. */
function* tiesOf(state: ClusterState): Generator<RestoredTie> {
  const home = homeOf(state);
  const stored = sitesOf(state).encode();
  for (const site of stored?.removed ?? []) yield { kind: 'removedSite', site };
  for (const { link: _, pending, ...site } of stored?.sites.filter(hasKeys) ?? []) {
    yield { kind: 'site', site };
    for (const intent of pending) yield { kind: 'intent', siteId: site.id, intent };
  }
  const { record, agents = [], groups = [], types = [] } = home.encode() ?? {};
  // Home reports the events that it had not acknowledged as lost, by the gap in their numbers.
  if (record !== undefined && hasKeys(record))
    yield { kind: 'home', record, agents, groups, types, eventsFrom: home.lastEvent + 1 };
}

export const tieBatches = ({ state }: BackupIndex): RestoredTie[][] => inBatches(tiesOf(state));

/**
 * Why these ties must not be taken over; undefined if they may. The name of an agent at a site would hide an agent that
 * has got the same name here since the restore.
 */
export function whyNotTakeOver(state: ClusterState, ties: readonly RestoredTie[]): string | undefined {
  const sites = sitesOf(state);
  for (const tie of ties) {
    if (tie.kind !== 'site' || (sites.withId(tie.site.id) ?? sites.removedWithId(tie.site.id))) continue;
    const taken = tie.site.named?.find(({ id }) => state.isNameTaken(id));
    if (taken !== undefined)
      return `the site ${tie.site.name} has an agent ${taken.id}, so the one of this cluster must be deleted first`;
  }
  return whyRefused(state, ties);
}

/** Tries the ties on a copy, because the command keeps those before the one that it refuses. */
function whyRefused(state: ClusterState, ties: readonly RestoredTie[]): string | undefined {
  const copy = { sites: new SiteTable(), home: new HomeState(), agents: state.agents };
  copy.sites.load(sitesOf(state).encode());
  copy.home.load(homeOf(state).encode());
  for (const tie of ties) {
    const reason = restoreTie(copy, tie, 0);
    if (reason !== undefined) return reason;
  }
  return undefined;
}

/**
 * The tie without the groups and types that the owner has deleted, or given other requirements or code, since the
 * restore. An earlier take-over would have released them, and home must not reach what is the owner's.
 */
export function withoutOwners(state: ClusterState, tie: RestoredTie): RestoredTie {
  const { history, agents } = state;
  const { restore } = backupOf(state);
  if (tie.kind !== 'home' || restore === undefined) return tie;
  // A restored group keeps its index from the backup. A restored type is defined by an entry of the restore.
  const endIndex = history.reports.findLast(({ kind }) => kind === 'clusterRestored')?.index ?? state.index;
  const isUpTo = (last: number, index: number | undefined): boolean => index !== undefined && index <= last;
  const groups = tie.groups.filter((name) => isUpTo(restore.index, state.groups.get(name)?.since));
  const types = tie.types.filter((name) => isUpTo(endIndex, state.types.get(name)?.defined));
  const released = new Set(tie.groups.filter((name) => !groups.includes(name)));
  return { ...tie, groups, types, agents: tie.agents.filter((id) => !released.has(agents.get(id)?.group?.name ?? '')) };
}

type Tied = { sites: SiteTable; home: HomeState; agents: ClusterState['agents'] };

/** Each may be repeated. Returns why it is not possible. */
function restoreTie({ sites, home, agents }: Tied, tie: RestoredTie, atMs: number): string | undefined {
  if (tie.kind === 'home') {
    if (home.record?.siteId === tie.record.siteId) return undefined;
    if (home.record !== undefined) return `this cluster is the site ${home.record.site} already`;
    const record = { ...tie.record, isConnected: false, sinceMs: Math.floor(atMs) };
    // Home must not reach an agent that the owner has deployed under the same name since.
    const restored = tie.agents.filter((agent) => agents.get(agent)?.origin !== undefined);
    return void home.load({ ...tie, record, agents: restored, events: [] });
  }
  if (tie.kind === 'intent') {
    const site = sites.withId(tie.siteId);
    const isNext = site !== undefined && tie.intent.number === site.settled + site.pending.length + 1;
    return isNext ? void sites.set({ ...site, pending: [...site.pending, tie.intent] }) : undefined;
  }
  const { id, name } = tie.site;
  if (sites.withId(id) ?? sites.removedWithId(id)) return undefined;
  if (tie.kind === 'removedSite') return void sites.noteRemoved(tie.site);
  if (sites.get(name) !== undefined) return `this cluster has another site ${name}`;
  if (sites.size >= siteLimits.sitesMax) return 'there is no room for more sites';
  return void sites.set({ ...tie.site, link: undefined, pending: [] });
}

/** Applies the command by which a restored cluster takes the place of the old one. Deterministic, like `apply`. */
export function applyRestoreTies(state: ClusterState, { id, ties, atMs }: TiesCommand & { atMs: number }): Applied {
  const refuse = (reason: string): Applied => ({ ok: false, error: errors.restoreRefused({ reason }) });
  const { restore } = backupOf(state);
  if (restore?.id !== id || !restore.isDone) return refuse(`the cluster is not restored from ${id}`);
  // A link carries orders and tasks, which a paused cluster would refuse for good.
  const paused = whyClusterPaused(state);
  if (paused !== undefined) return refuse(paused);
  for (const tie of ties) {
    const reason = restoreTie({ sites: sitesOf(state), home: homeOf(state), agents: state.agents }, tie, atMs);
    if (reason !== undefined) return refuse(reason);
  }
  for (const group of homeOf(state).groups)
    for (const { id } of state.agents.ofGroup(group)) homeOf(state).agents.add(id);
  const sites = ties.flatMap((tie) => (tie.kind === 'site' ? [tie.site.name] : []));
  const home = ties.some(({ kind }) => kind === 'home');
  const what = [...sites.map((site) => `the site ${site}`), ...(home ? ['the link to home'] : [])].join(', ');
  return accepted('sitesRestored', `taken over from ${id}: ${what || 'records about sites'}`, { id, sites, home });
}

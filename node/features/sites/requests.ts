import type { Serial } from '../../../consensus/sessions.ts';
import { hasCode, runtimeOf } from '../../agents/model/agent-type.ts';
import { needsBlobs } from '../../agents/model/blob-references.ts';
import { agentErrors } from '../../agents/model/errors.ts';
import type { Context } from '../../kernel/interface/context.ts';
import type { EventOf } from '../../kernel/interface/event.ts';
import type { Done, OperationOf, OperationType } from '../../kernel/interface/operation.ts';
import type { ReplicatedLog } from '../../kernel/log/replicated-log.ts';
import { errors, refusal, toErrorBody } from '../../kernel/model/errors.ts';
import { conclude, refuseInLog } from '../../kernel/rpc/conclusion.ts';
import type { Result } from '../../kernel/state/applied.ts';
import type { ClusterState } from '../../kernel/state/cluster-state.ts';
import type { Draft } from '../../kernel/state/command.ts';
import { nameOf } from '../../kernel/state/members.ts';
import { afterProposed, restoreStatusOf } from '../backup/restore/restores.ts';
import { sitesErrors } from './codes.ts';
import { HomeLink, type HomeLinkInit } from './link/home-link.ts';
import { MoveController } from './link/move-controller.ts';
import { ReportRecorder, SiteLinks } from './link/site-links.ts';
import { directivesOf, redeemable } from './log/site-apply.ts';
import { whyNotTakeOver, withoutOwners } from './log/ties.ts';
import { type HomeView, isJoined, type Order, type Site, type SiteKey, type SiteView, stateOfSite } from './model.ts';
import { withNotice } from './site-route.ts';
import { atSite, homeOf, movesOf, sitesOf } from './state.ts';
import { homeLine } from './views.ts';

/** The parts of a node that deal with remote sites. A cluster may be a home and a site at once. */
export class Sites {
  readonly home: HomeLink;
  readonly links: SiteLinks;
  readonly accounts: ReportRecorder;
  readonly #moves: MoveController;

  constructor(init: HomeLinkInit) {
    const { context, log, ask } = init;
    this.home = new HomeLink(init);
    this.links = new SiteLinks(context, log.state, ask);
    this.accounts = new ReportRecorder(context, log);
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

type Input<T extends OperationType> = Omit<OperationOf<T>, 'type'>;

/** The parts of a node that the operations about sites need. */
export interface SiteParts {
  context: Context;
  log: ReplicatedLog;
  sites: Sites;
}

function siteView({ context, log, sites }: SiteParts, site: Site): SiteView {
  const { name, id, cluster, invitedBy, expiresMs, sinceMs, link, status, pending } = site;
  return {
    name,
    id,
    cluster,
    invitedBy,
    expiresMs,
    state: stateOfSite(site, context.wallMs),
    sinceMs,
    via: link && nameOf(log.state, link.node),
    status,
    load: link && sites.accounts.loadOf(site),
    pending: pending.length,
    intents: directivesOf(site),
  };
}

/** The sites by name. Only the view of a single site has its directives. */
export const siteViews = (at: SiteParts): SiteView[] =>
  [...sitesOf(at.log.state).values()]
    .map((site) => ({ ...siteView(at, site), intents: [] }))
    .sort((a, b) => (a.name < b.name ? -1 : 1));

export function readSite(at: SiteParts, name: string): SiteView | undefined {
  const site = sitesOf(at.log.state).get(name);
  return site && siteView(at, site);
}

export function siteKey({ context, log }: SiteParts, id: string): SiteKey {
  const sites = sitesOf(log.state);
  const site = sites.withId(id) ?? sites.removedWithId(id);
  const keys = site && { site: site.name, homeKey: site.homeKey, relay: site.relay, publicKey: site.publicKey };
  return { cluster: site?.homeCluster ?? context.out.cluster, nowMs: context.wallMs, ...keys };
}

/** Anybody who reaches a node can cause this, so only a valid first use writes to the log. */
export function redeemSiteInvitation(
  { context, log }: SiteParts,
  { id, secretHash, publicKey, checksOnly }: Input<'siteRedeem'>,
  by: Serial,
  done: Done<'siteRedeem'>,
): void {
  const redemption = { id, secretHash, publicKey };
  log.read((leads) => {
    if (!leads) return done(refusal(errors.notLeader({ leader: '' })));
    const site = redeemable(log.state, redemption, context.wallMs);
    if ('code' in site) return done(refusal(site));
    const joined = { ok: true as const, result: { site: site.name, cluster: context.out.cluster } };
    if (checksOnly || site.publicKey !== undefined) return done(joined);
    log.propose({ kind: 'siteRedeem', ...redemption, by }, (result) => done(result.ok ? joined : result));
  });
}

/** An order that names a type without code gets home's code of it, if home has the type. */
function withCode({ types }: ClusterState, order: Order): Order {
  if ((order.kind !== 'deploy' && order.kind !== 'upgrade') || hasCode(order)) return order;
  const type = types.get(order.agentType);
  if (type === undefined) return order;
  const code = { ...(type.source !== '' && { source: type.source }), ...runtimeOf(type) };
  return { ...order, ...code, ...(order.kind === 'deploy' && { isFallback: true }) };
}

/**
 * The moving agent that a new directive would delete. The site would drop its own copy alone: the agent would live on
 * at home, or be left there sealed.
 */
function movingAgentOf(state: ClusterState, { site: name, order, request }: Input<'siteOrder'>) {
  const site = sitesOf(state).get(name);
  if (site === undefined || order.kind !== 'delete') return undefined;
  const isRepeated = request !== undefined && directivesOf(site).some((intent) => intent.request === request);
  const isGroup = order.isAgent !== true && site.status?.groups.some(({ group }) => group === order.name) === true;
  return isRepeated || isGroup
    ? undefined
    : movesOf(state)
        .openOf(order.name)
        .find(({ siteId }) => siteId === site.id)?.agent;
}

export function orderAtSite(
  { context, log }: SiteParts,
  operation: Input<'siteOrder'>,
  by: Serial,
  done: Done<'siteOrder'>,
): void {
  const { site, order: asked, request, contentHash } = operation;
  const { state } = log;
  const order = withCode(state, asked);
  if ('source' in order && needsBlobs(order.source ?? '')) {
    const reason =
      'flows, and code above 256 KiB, are kept as blobs, which a site cannot read; deploy them at the site itself';
    return refuseInLog(log, errors.commandInvalid({ reason }), by, done);
  }
  const agent = movingAgentOf(state, operation);
  // The refusal is logged, so that a repeated command gets the outcome of its first copy.
  const draft: Draft =
    agent === undefined
      ? { kind: 'intentAccept', site, order, origin: context.start, request, contentHash, by }
      : { kind: 'outcome', error: toErrorBody(agentErrors.agentSealed({ agent })), by };
  log.propose(draft, (result) => {
    if (!result.ok) return done(result);
    const known = sitesOf(state).get(site);
    const intent = (known ? directivesOf(known) : []).find((each) =>
      request === undefined ? each.index === result.index : each.request === request,
    );
    done(intent ? { ok: true, result: { intent } } : refusal(errors.outcomeUnknown({ what: 'intent' })));
  });
}

/** A site that has left or was removed can still open links, and must not write to the log by them. */
export function noteSiteLeft({ log }: SiteParts, siteId: string, done: Done<'siteLeft'>): void {
  const site = sitesOf(log.state).withId(siteId);
  if (site === undefined || !isJoined(site)) return done({ ok: true, result: {} });
  log.propose({ kind: 'siteLeft', siteId }, (result) => done(result.ok ? { ok: true, result: {} } : result));
}

export function callSite(at: SiteParts, operation: OperationOf<'siteCall'>, request: string, done: Done<'siteCall'>) {
  const { name, attempt } = operation;
  // An entry node that lags behind the log may not know that the name means another agent now.
  if (name !== undefined && attempt !== undefined && atSite(at.log.state, name)?.site.name !== operation.site)
    return done(withNotice({ is: 'unlinked', attempt }));
  const site = sitesOf(at.log.state).get(operation.site);
  // Only the entry node knows that no earlier attempt has reached the site.
  const isEntryNode = request.startsWith(`${at.context.start}-`);
  if (!isEntryNode || site?.link !== undefined) return at.sites.links.call(request, operation, done);
  if (site === undefined) return done(refusal(sitesErrors.remoteSiteUnknown({ site: operation.site })));
  done(refusal(sitesErrors.siteUnreachable({ site: site.name, sinceMs: site.sinceMs })));
}

/** Undefined in a cluster that is no site. */
export function readHome({ log, sites }: SiteParts): HomeView | undefined {
  const { record, agents, lastEvent, eventsFrom } = homeOf(log.state);
  const line = homeLine(log);
  if (record === undefined || line === undefined) return undefined;
  const { siteId, addresses, allow, cursor } = record;
  const eventsWaiting = lastEvent + 1 - eventsFrom;
  return {
    ...line,
    siteId,
    addresses,
    allow,
    cursor,
    agents: [...agents],
    eventsWaiting,
    lastError: sites.home.lastError,
  };
}

/** The commands that may take a name which a tie needs. */
const takingNames: ReadonlySet<Draft['kind']> = new Set(['agentsCreate', 'agentsRestore', 'groupSet', 'siteInvite']);

export function takeOverTies(
  { context, log }: SiteParts,
  { id, ties }: Input<'restoreTies'>,
  by: Serial,
  done: Done<'restoreTies'>,
): void {
  const onResult = (result: Result): void =>
    done(result.ok ? { ok: true, result: restoreStatusOf(context.out.cluster, log.state) } : result);
  const interferes = ({ kind }: Draft): boolean => takingNames.has(kind);
  afterProposed(log, interferes, by, onResult, () => {
    const reason = whyNotTakeOver(log.state, ties);
    if (reason !== undefined) return conclude(log, errors.restoreRefused({ reason }), by, onResult);
    const left = ties.map((tie) => withoutOwners(log.state, tie));
    log.propose({ kind: 'restoreTies', id, ties: left, by }, onResult);
  });
}
